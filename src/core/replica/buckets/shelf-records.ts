/**
 * How the records of the shelf (core/repair/buckets/shelf.ts) are stored.
 *
 *     storage key | prefix | public name | key | sort key | stored name | type | digest of the state |
 *     record      | digest | encoded state |
 *
 * They lie among the node's own records, so backups have them. With
 * the digest in the key, a later state of a cell never replaces an earlier one. An export merges such neighbours.
 */

import { Reader, Writer } from "../../../util/bytes.js";
import { hash128 } from "../../../util/hash.js";
import type { StoreEntry, Write } from "../../ports.js";
import { publicNameOf } from "../../ring/generations.js";
import type { Span } from "../../rpc/messages.js";
import { unlessUnusable } from "../damage.js";
import { bucketIn, keyIn, ownKey, ownRecord, sortIn, stateOfRecord } from "../storage-keys.js";

export interface ShelvedRecord {
  /** The public name of the bucket. */
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
  readonly storedName: string;
  /** The type of the state, as in a `Definition`. */
  readonly type: string;
  readonly state: Uint8Array;
}

/** `to` is `from` with its last letter raised. */
export const WHOLE_SHELF: Span = { from: ownKey("shelf"), to: ownKey("shelg") };
const DIGEST_SEED = 0x7368656c;

export function shelfWrite(storageKey: Uint8Array, type: string, state: Uint8Array): Write {
  const storedName = bucketIn(storageKey);
  const { from } = shelfSpan(publicNameOf(storedName), keyIn(storageKey));
  const key = new Writer().raw(from).long(sortIn(storageKey)).text(storedName).text(type);
  return ownRecord(key.raw(hash128(DIGEST_SEED, state)).finish(), state);
}

/** The storage keys of the shelved records of a bucket, or of one of its keys. */
export function shelfSpan(bucket: string, key?: Uint8Array): Span {
  const writer = new Writer().raw(WHOLE_SHELF.from).text(bucket);
  const from = (key === undefined ? writer : writer.long(key)).finish();
  // A length of four bytes follows, and no key is so long that it would begin with 0xff.
  return { from, to: Buffer.concat([from, Uint8Array.of(0xff)]) };
}

/** Returns undefined if the record is damaged. */
export function shelvedRecordIn({ key, value }: StoreEntry): ShelvedRecord | undefined {
  return unlessUnusable(() => {
    const state = stateOfRecord(key, value);
    const reader = new Reader(key.subarray(WHOLE_SHELF.from.length));
    const cell = { bucket: reader.text(), key: reader.long(), sort: reader.long() };
    return { ...cell, storedName: reader.text(), type: reader.text(), state };
  }, undefined);
}
