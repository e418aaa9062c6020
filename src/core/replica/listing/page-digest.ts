/**
 * The digest of a page of cells: the XOR of its records' digests, as in a leaf of a Merkle tree. Each of these covers a
 * record's key and state, so replicas with equal digests have the same cells.
 */

import { putWord, wordAt } from "../../../util/bytes.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import type { StoreEntry } from "../../ports.js";

const WORD_BYTES = 4;

/** The digest of a page of sound records, each of which begins with its own digest. */
export function digestOfPage(records: readonly StoreEntry[]): Uint8Array {
  const digest = new Uint8Array(DIGEST_BYTES);
  for (let at = 0; at < DIGEST_BYTES; at += WORD_BYTES) {
    let word = 0;
    for (const { value } of records) word ^= wordAt(value, at);
    putWord(digest, at, word);
  }
  return digest;
}

/** Whether the records whose digests follow each other in `digests` make a page with this digest. */
export function addsUpTo(digests: Uint8Array, pageDigest: Uint8Array): boolean {
  for (let at = 0; at < DIGEST_BYTES; at += WORD_BYTES) {
    let word = wordAt(pageDigest, at);
    for (let next = at; next < digests.length; next += DIGEST_BYTES) word ^= wordAt(digests, next);
    if (word !== 0) return false;
  }
  return true;
}
