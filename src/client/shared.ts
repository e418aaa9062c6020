/**
 * The parts of a client that all its calls share.
 */

import type { TokenBucket } from "../util/token-bucket.js";
import type { TransientSet } from "../util/transient-map.js";
import type { Address, Contexts } from "./buckets/contexts.js";
import type { Levels } from "./checks/arguments.js";
import type { ClusterClock } from "./cluster/cluster-clock.js";
import type { NodeLimits } from "./cluster/node-limits.js";
import type { KnownNodes } from "./cluster/nodes.js";
import type { RingLearner } from "./cluster/ring-learner.js";
import type { CallQueue } from "./conditional/call-turns.js";
import type { Locks } from "./conditional/locks.js";
import type { ReceivedResponse } from "./connection/messages.js";
import type { Watches } from "./feed/shared-reader.js";
import type { ClientLimits } from "./limits.js";
import type { Drain } from "./requests/drain.js";
import type { KeyRequest } from "./requests/key-request.js";
import type { CallBounds } from "./requests/operation.js";
import type { PlainGets } from "./requests/plain-gets.js";
import type { ClientWorld } from "./time/world.js";
import type { ContendedKeys } from "./transactions/contended-keys.js";
import type { ClientStats, Consistency } from "./types/options.js";

/** A call under way that ends when the client is closed. */
export interface Closable {
  close(): void;
}

/** Counts the calls under way, and lets new ones in. */
export interface Admission {
  /** Throws when the client is closed or has too many calls under way. */
  admit(): void;
  readonly underWay: TransientSet<Closable>;
}

/** The part that a session has in one call. */
export interface InSession {
  /** What the session has seen, for a plain get. Undefined if only `send` can make the call. */
  readonly seen: string | undefined;
  /** Takes the response to a plain get. */
  onResponse(response: ReceivedResponse): void;
  send(shared: ClientDeps, request: KeyRequest, bounds: CallBounds): void;
}

export interface ClientDeps extends Admission {
  readonly knownNodes: KnownNodes;
  /** By the origin of a node, the path that its address had. */
  readonly droppedPaths: ReadonlyMap<string, string>;
  readonly learner: RingLearner;
  readonly limits: ClientLimits;
  readonly nodeLimits: NodeLimits;
  readonly world: ClientWorld;
  readonly retries: TokenBucket;
  readonly hedges: TokenBucket;
  readonly stats: Record<keyof ClientStats, number>;
  readonly contexts: Contexts;
  readonly plainGets: PlainGets;
  readonly clock: ClusterClock;
  /** The timeout of calls that have none. */
  readonly timeoutMs: number;
  /** The levels of calls that have none. */
  readonly levels: Levels;
  readonly mayHedge: boolean;
  /** For the buckets of a session: begins a call on a key. */
  readonly session?: (address: Address, isWrite: boolean, level: Consistency | undefined) => InSession;
  /** The calls are made for many callers at once, so a trace counts them to none. */
  readonly isBackground?: boolean;
  readonly drain: Drain;
  /** The requests belong to a call that has begun, so a client that drains still sends them. */
  readonly isBegun?: boolean;
  readonly locks: Locks;
  readonly callQueue: CallQueue;
  readonly contendedKeys: ContendedKeys;
  readonly watches: Watches;
  /** Feeds and watches wait and retry without end, so they use up neither the places nor the retries of other calls. */
  readonly feedAdmission: Admission & Pick<ClientDeps, "retries">;
  /** Locks have an admission of their own, so other calls do not crowd out a renewal, and a client that closes can give locks back. */
  readonly lockAdmission: Admission;
}
