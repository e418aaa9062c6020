/**
 * Commands that write a stored value anew keep its expiry, or its lack of one. A write without a `ttl` would get that of
 * its bucket.
 */

/** The milliseconds that a value has left. One that has expired meanwhile expires at once. */
export function msUntil(expiresAt: string): number {
  return Math.max(1, Date.parse(expiresAt) - Date.now());
}
