/**
 * The touch of an agreed value, which moves its expiry and keeps its version. Pure.
 *
 * A version so names a content, but not its expiry. A put that keeps the expiry therefore takes it from the cell when it
 * is judged: one that had read the expiry before would undo a touch in between.
 */

import type { Agreed } from "../crdt/agreement/agreed.js";
import { dueAtMs } from "../crdt/agreement/agreed-expiry.js";
import { type ChangeId, type Expiry, NEVER_MS, type OpRefusal } from "../crdt/operation.js";
import { VALUE_JSON } from "../crdt/redis/redis-value.js";
import type { AgreedRequest } from "../rpc/agreement-messages.js";

/** Whether a touch has nothing to extend, and no id to leave in the cell that keeps its replay from extending more. */
export function isNeedlessTouch(cell: Agreed, { atMs }: Expiry, id: ChangeId | undefined): boolean {
  if (cell.expiresAtMs === undefined || cell.contentType === VALUE_JSON) return true;
  return atMs <= cell.expiresAtMs && id === undefined;
}

/** When a value that expires does so after a touch. */
export function expiryAfterTouch({ expiresAtMs = NEVER_MS }: Agreed, { atMs }: Expiry): number | undefined {
  const laterMs = Math.max(expiresAtMs, atMs);
  return laterMs === NEVER_MS ? undefined : laterMs;
}

/** Why a touch has not done what its caller has asked for, by the state that it has left. */
export function touchRefusal(state: Agreed | undefined, { atMs, isDefault }: Expiry): OpRefusal | undefined {
  if (state === undefined || state.tombstone) return undefined;
  if (state.contentType === VALUE_JSON) {
    const detail = "this key of Redis' clients has its expiry inside its value: extend it with EXPIRE";
    return { kind: "type-mismatch", detail };
  }
  if (state.expiresAtMs !== undefined || isDefault || atMs === NEVER_MS) return undefined;
  const detail = "this key never expires, and a touch never shortens a life: put its value with a ttl to let it expire";
  return { kind: "permanent-key", detail };
}

/** The request, whose put has the expiry of the cell if it asks to keep that, or at least that. */
export function withKeptExpiry<Request extends AgreedRequest>(request: Request, cell: Agreed): Request {
  const { op, condition } = request;
  if ((condition.kind !== "keeping" && condition.kind !== "renewing") || op?.kind !== "put") return request;
  const keptMs = dueAtMs(cell);
  const isRenewed = condition.kind === "renewing" && keptMs !== undefined && (op.expiresAtMs ?? 0) > keptMs;
  return isRenewed ? request : { ...request, op: { ...op, expiresAtMs: keptMs } };
}
