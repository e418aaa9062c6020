/**
 * Lets the edits of one set or map share writes (core/coordinator/batching/shared-changes.ts), in front of a node's other
 * stages of writes. They wait outside turns, and a shared write enters the core as one request.
 */

import { isSharable, SharedChanges } from "../coordinator/batching/shared-changes.js";
import { keyNameOf } from "../coordinator/diagnostics/hot-keys.js";
import type { WriteOutcome, WriteRequest } from "../coordinator/requests.js";
import type { Requester } from "../queue/request-queue.js";
import type { Turn } from "../turn.js";
import type { ClientRequests } from "./client-requests.js";
import { withStoredName } from "./stored-names.js";
import type { NodeDeps } from "./wiring.js";

export class SharedEdits {
  private readonly shared: SharedChanges;

  constructor(
    turn: Turn,
    private readonly deps: Pick<NodeDeps, "buckets" | "coordinators">,
    private readonly clients: Pick<ClientRequests, "write">,
  ) {
    const { single, hotKeys } = deps.coordinators;
    const { clock } = turn.world;
    this.shared = new SharedChanges({
      deps: single,
      clock: { nowMs: clock.nowMs, after: (delayMs, fn) => clock.after(delayMs, () => turn.afterwards(fn)) },
      write(request, done, requester) {
        // The report of hot keys counts what clients ask for.
        if (request.further !== undefined) {
          const name = keyNameOf(request.bucket, request.key);
          for (const _ of request.further) hotKeys.record(name, "write");
        }
        clients.write(request, done, requester);
      },
    });
  }

  /** Makes any write, and calls `done` exactly once. */
  write(request: WriteRequest, done: (outcome: WriteOutcome) => void, requester: Requester | undefined): void {
    const { kind } = request.op;
    // A background request may wait for seconds, and must not take others along.
    const isNormalEdit = (kind === "edit-set" || kind === "edit-map") && requester?.background === undefined;
    if (!isNormalEdit) return this.clients.write(request, done, requester);

    const { buckets, coordinators } = this.deps;
    const stored = withStoredName(coordinators.single.ring.topology.drops, request);
    // An edit that will be refused must not take others along either.
    const isValid =
      buckets.lateWriteRefusal(request) === undefined && coordinators.single.latticeOf(stored.bucket).accepts(kind);
    if (isValid && isSharable(stored)) this.shared.add({ request, stored, requester, done });
    else this.clients.write(request, done, requester);
  }

  beginAll(): void {
    this.shared.beginAll();
  }
}
