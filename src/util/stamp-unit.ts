/**
 * Finds a client's timestamp that counts milliseconds where microseconds are meant. Such a write would be acknowledged,
 * and lose to every value with a proper timestamp.
 */

/** As milliseconds, these are the years 2001 to 2286. As microseconds, they are the first months of 1970. */
const PRESENT_MS = { least: 1e12, most: 1e13 };

export function looksLikeMilliseconds(stamp: number): boolean {
  return stamp >= PRESENT_MS.least && stamp < PRESENT_MS.most;
}

export const STAMP_UNIT_REFUSAL =
  "stamp counts microseconds, and this one looks like milliseconds: it means 1970, so the write would lose to any value of today; multiply it by 1000";
