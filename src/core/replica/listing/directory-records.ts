/**
 * The key directory (directory.ts) lists the tokens at which each bucket has records, to speed up listings. This file
 * encodes its entries and its *coverage*, which names the buckets that may lack entries.
 *
 *     storage key of an entry | 10 | length, bucket | placement | token |
 *     bytes                     1    1 + n            1           8
 *
 * An entry stands for all records of its bucket with that token, so a key has one however long it is and however many
 * cells it has. Its value has only the format and a checksum.
 */

import { NO_BYTES, newBytes, Reader, Writer } from "../../../util/bytes.js";
import type { Storage, Write } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { unlessUnusable } from "../damage.js";
import { ALL_RECORDS, encodeRecord, ownRecord, readOwnRecord, SPACE } from "../storage-keys.js";

/** The bytes of a placement and a token. */
const PLACE_BYTES = 9;
const BUCKET_OFFSET = 1 + PLACE_BYTES;
/** A suffix for upper bounds: it sorts after any placement and token, and after any encoded length of a key. */
const HIGHEST = new Uint8Array(PLACE_BYTES + 1).fill(0xff);
const FORMAT = 1;
const ENTRY_CONTENT = Uint8Array.of(FORMAT);
const COVERAGE_KEY = Uint8Array.of(SPACE.directory);

export const ALL_ENTRIES: Span = { from: Uint8Array.of(SPACE.directory, 0), to: Uint8Array.of(SPACE.directory + 1) };

/** The storage key of the entry for a storage key or a position. */
export function entryOf(storageKey: Uint8Array): Uint8Array {
  const nameBytes = 1 + (storageKey[BUCKET_OFFSET] ?? 0);
  const entry = newBytes(1 + nameBytes + PLACE_BYTES);
  entry[0] = SPACE.directory;
  for (let index = 0; index < nameBytes; index++) entry[1 + index] = storageKey[BUCKET_OFFSET + index] ?? 0;
  for (let index = 0; index < PLACE_BYTES; index++) entry[1 + nameBytes + index] = storageKey[1 + index] ?? 0;
  return entry;
}

export function putEntry(entry: Uint8Array): Write {
  const value = encodeRecord(entry, ENTRY_CONTENT);
  return { key: entry, value, replacesBytesMax: value.length };
}

/** The bounds of the records for which an entry stands. */
export function recordsOfEntry(entry: Uint8Array): Span {
  const from = Buffer.concat([ALL_RECORDS.from, entry.subarray(-PLACE_BYTES), entry.subarray(1, -PLACE_BYTES)]);
  return { from, to: Buffer.concat([from, HIGHEST]) };
}

/** The bounds of all entries of a bucket. */
export function entriesOfBucket(bucket: string): Span {
  const from = new Writer().u8(SPACE.directory).shortText(bucket).finish();
  return { from, to: Buffer.concat([from, HIGHEST]) };
}

/** The bounds of the entries of a position's bucket, from there to the end of a partition. */
export function entriesBetween(position: Uint8Array, end: Uint8Array): Span {
  const from = entryOf(position);
  return { from, to: Buffer.concat([from.subarray(0, -PLACE_BYTES), end.subarray(1)]) };
}

/** Each record has its entry, with the exceptions that are named here. */
export interface Coverage {
  /** The store's identity and upgrade time. If they change, entries may be missing: see `DirectoryUpkeep.origin`. */
  readonly origin: string;
  /** The buckets that get no entries, in the order in which they were found large. */
  readonly large: readonly string[];
  /** The walk that adds missing entries, if one is under way. */
  readonly build: Build | undefined;
}

export interface Build {
  /** The buckets that may lack entries. */
  readonly buckets: readonly string[] | "all";
  /** A position among the records. A build of all buckets begins among the entries, and deletes them. */
  readonly position: Uint8Array;
}

export function isBeingBuilt({ build }: Coverage, bucket: string): boolean {
  return build !== undefined && (build.buckets === "all" || build.buckets.includes(bucket));
}

export function putCoverage({ origin, large, build }: Coverage): Write {
  const writer = new Writer().u8(FORMAT).text(origin);
  // A build has at least one bucket, so an empty list can stand for all.
  for (const buckets of [large, build === undefined || build.buckets === "all" ? [] : build.buckets]) {
    writer.u32(buckets.length);
    for (const bucket of buckets) writer.text(bucket);
  }
  return ownRecord(COVERAGE_KEY, writer.long(build?.position ?? NO_BYTES).finish());
}

/** The stored coverage. If there is none that can be read, the result has an origin that no store has. */
export function readCoverage(storage: Pick<Storage, "durable">): Coverage {
  const unknown: Coverage = { origin: "", large: [], build: undefined };
  return unlessUnusable((): Coverage => {
    const reader = new Reader(readOwnRecord(storage, COVERAGE_KEY) ?? NO_BYTES);
    if (reader.u8() !== FORMAT) return unknown;
    const readNames = () => Array.from({ length: reader.u32() }, () => reader.text());
    const origin = reader.text();
    const large = readNames();
    const named = readNames();
    const position = reader.long();
    const buckets = named.length === 0 ? "all" : named;
    return { origin, large, build: position.length === 0 ? undefined : { buckets, position } };
  }, unknown);
}
