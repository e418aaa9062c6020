/**
 * A write with an idempotency key counts once only while the nodes remember that key. So from the first attempt that
 * may have been applied, a call has a *retry window*. It sends nothing afterwards, and the nodes refuse an attempt
 * that reaches them afterwards (core/node/late-writes.ts).
 */

/** A busy key of an agreed bucket remembers an idempotency key for this time, unless the nodes have a lower limit. */
export const REMEMBERED_MS = 30_000;

/**
 * A silent node is waited for no longer than this, so that a call with a long timeout can still ask another. A large body
 * may still be on a slow link, which its copy would have to share, so it gets nearly the whole window.
 */
export function silenceMsMax(hasLargeBody: boolean): number {
  return REMEMBERED_MS * (hasLargeBody ? 0.9 : 0.5);
}

/**
 * How much older than it is an attempt must say it is, if it is sent after `usedMs` of a window. Nodes allow each
 * attempt half a window for its way, which must not reach beyond the end.
 */
export function backdatingMs(usedMs: number, windowMs: number): number {
  return Math.max(0, usedMs - windowMs / 2);
}
