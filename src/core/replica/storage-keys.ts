/**
 * Records: how a cell is stored.
 *
 *     storage key | 1 | placement | token | length, bucket | length, key | sort key |
 *     bytes         1   1           8       1 + n            2 + n         the rest
 *
 *     record      | digest | encoded state |
 *     bytes         16       the rest
 *
 * A placement is a keyspace: all buckets with the same replication setting. The token comes before the bucket, so the
 * records of a partition are neighbours, and so are those of a token range. With the lengths, two addresses never have
 * the same bytes.
 *
 * The digest is a hash over the storage key and the state. It is the record's checksum, its part of the hash tree, and
 * what replicas compare. (Separate hashes of key and state would be wrong: in a xor, two counters with equal changes
 * would cancel out.)
 */

import { assert } from "../../util/assert.js";
import { asBuffer, compareBytes, equalBytes, isTextAt, NO_BYTES, newBytes, Writer, wordAt } from "../../util/bytes.js";
import { DIGEST_BYTES, hashPairInto } from "../../util/hash.js";
import { type Storage, StorageDamage, type Write } from "../ports.js";
import { unlessDamaged } from "./damage.js";

/**
 * The first byte of every storage key: the node's own records, the records of keys and cells, hints for other nodes,
 * hash trees, what it has promised and accepted in agreements, its votes in the cluster log, the entries of feeds and
 * of indexes, the schedule of tombstone collection, and the key directory.
 */
export const SPACE = {
  self: 0,
  records: 1,
  hints: 2,
  trees: 3,
  agreements: 4,
  log: 5,
  journals: 6,
  indexes: 7,
  schedule: 8,
  treeChanges: 9,
  directory: 10,
} as const;

/** The storage keys of all records; `to` is the first key behind them. */
export const ALL_RECORDS = { from: Uint8Array.of(SPACE.records), to: Uint8Array.of(SPACE.records + 1) };

const DIGEST_SEED = 0x6d75726d;
/** The buffer of `recordDigest`, which is reused for each record. */
const expectedDigest = new Uint8Array(DIGEST_BYTES);
export const TOKEN_OFFSET = 2;
export const TOKEN_BITS = 64;
const BUCKET_OFFSET = TOKEN_OFFSET + 8;
const SIGN = 1n << 63n;
export const TOKEN_MAX = (1n << 64n) - 1n;

/** A cell's address. The sort key is empty for plain keys. */
export interface StorageKeyParts {
  readonly placement: number;
  /** The token in storage order: the signed token plus 2^63. */
  readonly token: bigint;
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
}

/** A signed token as it is in a storage key: tokens in storage order are not negative. */
export function orderedToken(token: bigint): bigint {
  return token + SIGN;
}

export function encodeStorageKey(address: StorageKeyParts): Uint8Array {
  const { bucket } = address;
  const writer = new Writer(BUCKET_OFFSET + 3 + bucket.length + address.key.length + address.sort.length);
  writer.u8(SPACE.records).u8(address.placement).u64(address.token).shortText(bucket);
  return writer.u16(address.key.length).raw(address.key).raw(address.sort).finish();
}

/**
 * The last result of `bucketIn`. Most records have the bucket of the one before. The same string again is found in
 * maps without being hashed.
 */
let lastBucket = "";

/** The bucket of a record. A damaged key, whose lengths may be wrong, gives only a part of a name. */
export function bucketIn(storageKey: Uint8Array): string {
  const start = Math.min(BUCKET_OFFSET + 1, storageKey.length);
  const end = Math.min(start + (storageKey[BUCKET_OFFSET] ?? 0), storageKey.length);
  if (!isTextAt(storageKey, start, end, lastBucket)) lastBucket = asBuffer(storageKey).latin1Slice(start, end);
  return lastBucket;
}

/** The key of a record, or of a position behind it; empty for a position where a token begins. */
export function keyIn(storageKey: Uint8Array): Uint8Array {
  const bucketEnd = BUCKET_OFFSET + 1 + (storageKey[BUCKET_OFFSET] ?? 0);
  if (storageKey.length < bucketEnd + 2) return NO_BYTES;
  const start = bucketEnd + 2;
  return storageKey.subarray(start, start + asBuffer(storageKey).readUInt16BE(bucketEnd));
}

export function hasKeyPrefix(storageKey: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.length === 0 || equalBytes(keyIn(storageKey).subarray(0, prefix.length), prefix);
}

/** The sort key of a record, or of a position behind it. */
export function sortIn(storageKey: Uint8Array): Uint8Array {
  return storageKey.subarray(keyEndOf(storageKey));
}

export function hasSortKey(storageKey: Uint8Array): boolean {
  return keyEndOf(storageKey) < storageKey.length;
}

/** The storage key of another cell of the same key. */
export function withSortKey(storageKey: Uint8Array, sort: Uint8Array): Uint8Array {
  return Buffer.concat([storageKey.subarray(0, keyEndOf(storageKey)), sort]);
}

/** The position behind all records of the same key. Sort keys are UTF-8, which never has the byte 0xff. */
export function positionBehindKey(storageKey: Uint8Array): Uint8Array {
  return withSortKey(storageKey, Uint8Array.of(0xff));
}

/** Whether two untrusted byte strings are positions among the records of one key, in this order. */
export function isSpan(from: Uint8Array, to: Uint8Array): boolean {
  if (!isStorageKey(from) || !isStorageKey(to) || compareBytes(from, to) > 0) return false;
  const keyEnd = keyEndOf(from);
  return keyEnd === keyEndOf(to) && equalBytes(from.subarray(0, keyEnd), to.subarray(0, keyEnd));
}

function keyEndOf(storageKey: Uint8Array): number {
  const bucketEnd = BUCKET_OFFSET + 1 + (storageKey[BUCKET_OFFSET] ?? 0);
  if (storageKey.length < bucketEnd + 2) throw new RangeError("a row ends before the length of its key");
  return bucketEnd + 2 + (((storageKey[bucketEnd] as number) << 8) | (storageKey[bucketEnd + 1] as number));
}

/** The token of a record, in storage order. */
export function tokenIn(storageKey: Uint8Array): bigint {
  return asBuffer(storageKey).readBigUInt64BE(TOKEN_OFFSET);
}

/**
 * The position where the records of `bucket` with this token begin. Positions and storage keys have one common order.
 */
export function positionAt(placement: number, token: bigint, bucket: string): Uint8Array {
  const writer = new Writer(BUCKET_OFFSET + 1 + bucket.length).u8(SPACE.records).u8(placement).u64(token);
  return writer.shortText(bucket).finish();
}

/** The position just behind a record. */
export function positionAfter(storageKey: Uint8Array): Uint8Array {
  return Buffer.concat([storageKey, Uint8Array.of(0)]);
}

/** Whether an untrusted byte string is a position. */
export function isPosition(bytes: Uint8Array): boolean {
  return bytes[0] === SPACE.records && bytes.length > BUCKET_OFFSET + (bytes[BUCKET_OFFSET] ?? 0);
}

export function placementIn(storageKey: Uint8Array): number {
  return storageKey[1] as number;
}

/** The tokens of one partition. */
export function partitionTokens(partitions: number, partition: number): { from: bigint; to: bigint } {
  const size = (TOKEN_MAX + 1n) / BigInt(partitions);
  const from = BigInt(partition) * size;
  return { from, to: from + size - 1n };
}

/** The partition of a record among `partitions`, a power of two: the top bits of its token. */
export function partitionIn(storageKey: Uint8Array, partitions: number): number {
  const bits = 31 - Math.clz32(partitions);
  return bits === 0 ? 0 : wordAt(storageKey, TOKEN_OFFSET) >>> (32 - bits);
}

/** Storage bounds of the records of one placement with tokens `from` to `to`, both included. */
export function recordBounds(placement: number, from: bigint, to: bigint): { from: Uint8Array; to: Uint8Array } {
  assert(from >= 0n && from <= to && to <= TOKEN_MAX, "a range of ordered tokens");
  const end =
    to === TOKEN_MAX
      ? new Writer(2).u8(SPACE.records).u8(placement + 1)
      : new Writer(BUCKET_OFFSET)
          .u8(SPACE.records)
          .u8(placement)
          .u64(to + 1n);
  return { from: new Writer(BUCKET_OFFSET).u8(SPACE.records).u8(placement).u64(from).finish(), to: end.finish() };
}

/** Storage bounds of the records of one partition. */
export function partitionBounds(
  placement: number,
  partitions: number,
  partition: number,
): ReturnType<typeof recordBounds> {
  const { from, to } = partitionTokens(partitions, partition);
  return recordBounds(placement, from, to);
}

/** Encodes a record: its digest, then its state. */
export function encodeRecord(storageKey: Uint8Array, state: Uint8Array): Uint8Array {
  const record = newBytes(DIGEST_BYTES + state.length);
  hashPairInto(record, DIGEST_SEED, storageKey, state);
  record.set(state, DIGEST_BYTES);
  return record;
}

/** The stored digest, not verified. A damaged record may be too short for one: zeros fill it up. */
export function digestOfRecord(record: Uint8Array): Uint8Array {
  return record.length < DIGEST_BYTES ? Buffer.concat([record], DIGEST_BYTES) : record.subarray(0, DIGEST_BYTES);
}

/** The state in a record. Throws StorageDamage if the record is not the one that was written under this storage key. */
export function stateOfRecord(storageKey: Uint8Array, record: Uint8Array): Uint8Array {
  const state = record.subarray(DIGEST_BYTES);
  if (record.length <= DIGEST_BYTES || !beginsWith(record, recordDigest(storageKey, state))) {
    throw new StorageDamage("a stored row does not match its checksum");
  }
  return state;
}

/** Whether a record is the one that was written under this storage key. */
export function isSoundRecord(storageKey: Uint8Array, record: Uint8Array): boolean {
  try {
    stateOfRecord(storageKey, record);
    return true;
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return false;
  }
}

/** Whether any record is stored, readable or not. */
export function holdsRecords(storage: Storage): boolean {
  return unlessDamaged(() => storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, 1).length > 0, true);
}

/** The storage key of one of the node's own records. */
export function ownKey(name: string): Uint8Array {
  return new Writer(8).u8(SPACE.self).text(name).finish();
}

/** One of the node's own records, with a checksum like any other. */
export function ownRecord(key: Uint8Array, bytes: Uint8Array): Write {
  return { key, value: encodeRecord(key, bytes) };
}

/** Reads one of the node's own records. Undefined if there is none, or if it is damaged. */
export function readOwnRecord(storage: Pick<Storage, "durable">, key: Uint8Array): Uint8Array | undefined {
  try {
    const record = storage.durable(key);
    return record === undefined ? undefined : stateOfRecord(key, record);
  } catch (error) {
    if (error instanceof StorageDamage) return undefined;
    throw error;
  }
}

/** Whether an untrusted byte string is a storage key, so that its parts can be read. */
export function isStorageKey(storageKey: Uint8Array): boolean {
  const bucketEnd = BUCKET_OFFSET + 1 + (storageKey[BUCKET_OFFSET] ?? 0);
  if (storageKey[0] !== SPACE.records || storageKey.length < bucketEnd + 2) return false;
  return storageKey.length >= keyEndOf(storageKey);
}

function beginsWith(record: Uint8Array, digest: Uint8Array): boolean {
  for (let index = 0; index < DIGEST_BYTES; index++) if (record[index] !== digest[index]) return false;
  return true;
}

/** The digest that a record must have. The result is valid until the next call. */
export function recordDigest(storageKey: Uint8Array, state: Uint8Array): Uint8Array {
  hashPairInto(expectedDigest, DIGEST_SEED, storageKey, state);
  return expectedDigest;
}
