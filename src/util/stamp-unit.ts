/**
 * Finds a client's timestamp that counts milliseconds where microseconds are meant. It is only warned of, because it
 * works if all writers of the bucket do the same.
 */

/** As milliseconds, these are the years 2001 to 2286. As microseconds, they are the first months of 1970. */
const PRESENT_MS = { least: 1e12, most: 1e13 };

export function looksLikeMilliseconds(stamp: number): boolean {
  return stamp >= PRESENT_MS.least && stamp < PRESENT_MS.most;
}

export const STAMP_UNIT_WARNING =
  "stamp counts microseconds, and this one looks like milliseconds: it means 1970, so the write loses to any value of today; multiply it by 1000";
