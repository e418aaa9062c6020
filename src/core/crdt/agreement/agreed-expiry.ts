/**
 * When the value of an agreed register is *due*: its time is over by some clock. It has *expired* only when the
 * replicas have agreed on that: see core/agreement/expire.ts.
 */
import { bytesToMapKey } from "../../../util/bytes.js";
import type { Content } from "../lattice.js";
import { VALUE_JSON } from "../redis/redis-value.js";

/** The end of a value of Redis' clients that has an expiry. Only the end is read, because the value may be large. */
const REDIS_TAIL = /\],"expiresAtMs":([1-9][0-9]{0,14})\}$/;
const REDIS_TAIL_BYTES_MAX = 32;

/**
 * When an agreed value is due, in milliseconds since 1970, or undefined if it never is. Redis' keys have that time inside
 * their value, where all releases look for it. If such a value was written with a `ttl` too, the earlier time counts.
 */
export function dueAtMs({ contentType, value, expiresAtMs }: Content): number | undefined {
  if (contentType !== VALUE_JSON) return expiresAtMs;
  const inside = REDIS_TAIL.exec(bytesToMapKey(value.subarray(-REDIS_TAIL_BYTES_MAX)))?.[1];
  return inside === undefined ? expiresAtMs : Math.min(Number(inside), expiresAtMs ?? Number.POSITIVE_INFINITY);
}

/** Whether an agreed state has a value whose time is over at `nowMs`. At the time 0 none is due. */
export function isDue(state: Content | undefined, nowMs: number): boolean {
  const dueMs = state === undefined ? undefined : dueAtMs(state);
  return dueMs !== undefined && dueMs <= nowMs && nowMs > 0;
}
