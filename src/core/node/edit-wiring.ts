/**
 * Puts the shared edits of sets and maps (core/queue/shared-edits.ts) in front of a node's other stages of writes.
 */

import { keyNameOf } from "../coordinator/diagnostics/hot-keys.js";
import { SharedEdits } from "../queue/shared-edits.js";
import type { Turn } from "../turn.js";
import type { ClientRequests } from "./client-requests.js";
import { withStoredName } from "./stored-names.js";
import type { NodeDeps } from "./wiring.js";

export function sharedEditsOf(
  turn: Turn,
  { buckets, coordinators }: Pick<NodeDeps, "buckets" | "coordinators">,
  clients: Pick<ClientRequests, "write">,
): SharedEdits {
  const { single, hotKeys } = coordinators;
  const { clock } = turn.world;
  return new SharedEdits({
    deps: single,
    clock: { nowMs: clock.nowMs, after: (delayMs, fn) => clock.after(delayMs, () => turn.afterwards(fn)) },
    stored: (request) =>
      buckets.lateWriteRefusal(request) === undefined ? withStoredName(single.ring.topology.drops, request) : undefined,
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
