/**
 * The parts of a client that all its calls share: those of every request, and the state of the features above requests.
 */

import type { CallQueue } from "./conditional/call-queue.js";
import type { CallWindow } from "./conditional/call-window.js";
import type { Locks } from "./conditional/locks.js";
import type { Watches } from "./feed/watches.js";
import type { Admission } from "./requests/deps.js";
import type { KeyDeps } from "./requests/key-request.js";
import type { PlainGets } from "./requests/plain-gets.js";
import type { ContendedKeys } from "./transactions/contended-keys.js";

export interface ClientDeps extends KeyDeps {
  readonly plainGets: PlainGets;
  readonly locks: Locks;
  readonly callQueue: CallQueue;
  readonly callWindow: CallWindow;
  readonly contendedKeys: ContendedKeys;
  readonly watches: Watches;
  /** Locks are admitted apart, so that other calls crowd out no renewal, and a closing client can release them. */
  readonly lockAdmission: Admission;
  /** Set for the buckets of a session that raises the write level of a bucket to a quorum. */
  readonly writesAtQuorum?: boolean;
}
