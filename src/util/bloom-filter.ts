/**
 * A Bloom filter (Bloom 1970): a few bits for each key of a set. It passes all keys of the set, and few others.
 *
 * A client tells the nodes in this form which keys it watches. Both sides must find the same bits, in every release.
 */

import { wordAt } from "./bytes.js";
import { hash128 } from "./hash.js";

/** A filter travels in a header. Beyond 1,024 keys it stays at this size, and passes ever more other keys. */
export const BLOOM_BYTES_MAX = 2048;
/** With 16 bits for a key, of which it sets three, one in 200 other keys passes. */
const BYTES_PER_KEY = 2;
const BITS_SET_PER_KEY = 3;
const BYTES_MIN = 16;
const SEED = 0x626c6f6d;

export function bloomFilterOf(keys: readonly Uint8Array[]): Uint8Array {
  const filter = new Uint8Array(Math.min(BLOOM_BYTES_MAX, Math.max(BYTES_MIN, BYTES_PER_KEY * keys.length)));
  for (const key of keys) {
    for (const bit of bitsOf(key, filter)) filter[bit >> 3] = (filter[bit >> 3] as number) | (1 << (bit & 7));
  }
  return filter;
}

/** False only if the key is not in the set. A filter without bytes passes no key. */
export function mayContain(filter: Uint8Array, key: Uint8Array): boolean {
  return bitsOf(key, filter).every((bit) => ((filter[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0);
}

function bitsOf(key: Uint8Array, filter: Uint8Array): number[] {
  const digest = hash128(SEED, key);
  const bits: number[] = [];
  for (let word = 0; word < BITS_SET_PER_KEY; word++) bits.push(wordAt(digest, 4 * word) % (8 * filter.length));
  return bits;
}
