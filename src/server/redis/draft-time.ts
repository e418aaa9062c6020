/**
 * The time at which commands see a key.
 */
import { dueAtMs } from "../../core/crdt/agreement/agreed-expiry.js";
import type { Content } from "../../core/crdt/lattice.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { Target } from "./keyspace.js";

interface DraftTimeDeps {
  readonly wallMs: () => number;
  readonly node: Pick<NodeApi, "expiryRefusal">;
}

/**
 * An agreed key that a read has found has not expired, whatever this node's clock says, so the time stays before its
 * expiry. While a member of an earlier release may be the key's proposer, only the clock can tell.
 */
export function timeOfDraft(edge: DraftTimeDeps, kind: Target["kind"], content: Content | undefined): number {
  const nowMs = Math.floor(edge.wallMs());
  const dueMs = kind === "agreed" && content !== undefined ? dueAtMs(content) : undefined;
  return dueMs !== undefined && dueMs <= nowMs && edge.node.expiryRefusal() === undefined ? dueMs - 1 : nowMs;
}
