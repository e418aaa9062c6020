/**
 * The bound on expired lifetimes, for counters, sets and maps (with-lives.ts) and for merged Redis keys (redis-lives.ts).
 * While a replica is down none is ended by a vote, so a key that is used again and again would gather them.
 */

/**
 * So many of the first hidden lifetimes stay, beside the latest one. They are the ones that an absent replica knows and
 * may have extended.
 */
const FIRST_KEPT = 7;
/** No further lifetime stays once the hidden ones have so many bytes. */
const ENOUGH_BYTES = 256 * 1024;
/** A key of the default size stays whole, and the largest key still fits into a frame beside what it hides. */
const HIDDEN_BYTES_MAX = 5 * 1024 * 1024;

/** The hidden lifetimes that a replica gives up. `bytesIn` gives the size of one. */
export function surplusAmong<Lifetime>(
  hidden: readonly Lifetime[],
  bytesIn: (lifetime: Lifetime) => number,
): Lifetime[] {
  let keptBytes = 0;
  return hidden.filter((lifetime, index) => {
    if ((index >= FIRST_KEPT && index < hidden.length - 1) || keptBytes >= ENOUGH_BYTES) return true;
    const bytes = bytesIn(lifetime);
    if (keptBytes + bytes > HIDDEN_BYTES_MAX) return true;
    keptBytes += bytes;
    return false;
  });
}
