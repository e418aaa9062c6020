/**
 * Walks through backups and the listing of a live bucket side by side. All are in the order of storage keys, so the
 * walk needs only a page of each in memory.
 */

import { pagesFrom } from "../../client/buckets/pages.js";
import { encodeStorageKey, orderedToken } from "../../core/replica/storage-keys.js";
import { compareBytes, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import type { Write } from "../export/exported.js";
import type { Address, BucketReader } from "../export/from-cluster.js";
import type { ExportSource } from "../export/source.js";

/** A key or cell, with what the backup has there: nothing, a value, or several siblings. */
export interface PastRecord {
  readonly address: Address;
  readonly past: Write["content"][];
  /** With `--until`, what the mistake has left there. The record is corrected only while it still has this content. */
  readonly damaged?: Write["content"][] | undefined;
}

export type OrderedRecords = AsyncGenerator<PastRecord & { readonly storageKey: Uint8Array }>;

const BATCH_BYTES = 1024 * 1024;
/** About the memory of a record besides its texts and values. */
const RECORD_BYTES = 500;

/** The records of a backup, addressed to `bucket`. */
export async function* backedUpRecords(source: ExportSource, bucket: string, prefix = ""): OrderedRecords {
  const start = Buffer.from(prefix);
  let record: ReturnType<typeof emptyRecord> | undefined;
  for await (const item of source.read(undefined)) {
    if ("share" in item) continue;
    const { key, key64, sort, content } = item;
    const address = { bucket, ...(key64 === undefined ? { key } : { key64 }), ...(sort && { sort }) };
    if (!start.equals(keyOf(address).subarray(0, start.length))) continue;

    const next = emptyRecord(address);
    if (record === undefined || compareBytes(record.storageKey, next.storageKey) !== 0) {
      if (record !== undefined) yield record;
      record = next;
    }
    record.past.push(content);
  }
  if (record !== undefined) yield record;
}

export async function* listedRecords(reader: BucketReader, prefix?: string): OrderedRecords {
  for await (const { keys, keys64 = [] } of pagesFrom(undefined, (after) => reader.keys(after, prefix))) {
    for await (const addresses of reader.addresses(keys, keys64, undefined)) {
      // A page has its binary keys in a list of their own.
      if (Array.isArray(addresses))
        yield* addresses.map(emptyRecord).sort((a, b) => compareBytes(a.storageKey, b.storageKey));
    }
  }
}

/** Each address that any of the walks has, once, with its content in each of them. */
export async function* sideBySide(
  walks: readonly OrderedRecords[],
): AsyncGenerator<{ readonly address: Address; readonly contents: PastRecord["past"][] }> {
  const heads: (ReturnType<typeof emptyRecord> | undefined)[] = [];
  for (const walk of walks) heads.push((await walk.next()).value);
  for (;;) {
    const first = heads.reduce((a, b) =>
      a === undefined || (b && compareBytes(b.storageKey, a.storageKey) < 0) ? b : a,
    );
    if (first === undefined) return;

    const contents: PastRecord["past"][] = [];
    for (const [index, head] of heads.entries()) {
      const isHere = head !== undefined && compareBytes(head.storageKey, first.storageKey) === 0;
      contents.push(isHere ? head.past : []);
      if (isHere) heads[index] = (await walks[index]?.next())?.value;
    }
    yield { address: first.address, contents };
  }
}

/** The records of a backup, and those that only the live bucket has. */
export async function* union(
  backedUp: OrderedRecords,
  listed: OrderedRecords,
  bucket: string,
): AsyncGenerator<PastRecord> {
  for await (const { address, contents } of sideBySide([backedUp, listed]))
    yield { address: { ...address, bucket }, past: contents[0] ?? [] };
}

export async function* inBatches(
  records: AsyncIterable<PastRecord> | PastRecord[],
  sizeMax: number,
): AsyncGenerator<PastRecord[]> {
  const batch: PastRecord[] = [];
  let bytes = 0;
  for await (const record of records) {
    bytes += bytesOfRecord(record);
    if (batch.push(record) < sizeMax && bytes < BATCH_BYTES) continue;
    yield batch.splice(0);
    bytes = 0;
  }
  yield batch;
}

export function bytesOfRecord({ address, past, damaged = [] }: PastRecord): number {
  const { key = "", key64 = "", sort = "" } = address;
  const values = [...past, ...damaged].map((content) => ("op" in content ? content.op : content.value));
  return [key, key64, sort, ...values].reduce((bytes, { length }) => bytes + length, RECORD_BYTES);
}

function emptyRecord(address: Address): PastRecord & { readonly storageKey: Uint8Array } {
  const key = keyOf(address);
  const sort = utf8(address.sort ?? "");
  const storageKey = encodeStorageKey({ placement: 0, token: orderedToken(tokenOf(key)), bucket: "", key, sort });
  return { address, past: [], storageKey };
}

function keyOf({ key, key64 = "" }: Address): Uint8Array {
  return key === undefined ? Buffer.from(key64, "base64url") : utf8(key);
}
