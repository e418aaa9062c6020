/**
 * The time at which commands see a key.
 */
import { dueAtMs } from "../../core/crdt/agreement/agreed-expiry.js";
import type { Content } from "../../core/crdt/lattice.js";
import type { Target } from "./keyspace.js";

/**
 * An agreed key that a read has found has not expired, whatever this node's clock says, so the time stays before its
 * expiry.
 */
export function timeOfDraft(wallMs: number, kind: Target["kind"], content: Content | undefined): number {
  const nowMs = Math.floor(wallMs);
  const dueMs = kind === "agreed" && content !== undefined ? dueAtMs(content) : undefined;
  return dueMs !== undefined && dueMs <= nowMs ? dueMs - 1 : nowMs;
}
