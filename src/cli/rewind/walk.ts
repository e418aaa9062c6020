/**
 * Walks through a backup and the listing of a live bucket side by side. Both are in the order of rows, so the walk
 * needs only a page of each in memory.
 */
import { encodeRow, orderedToken } from "../../core/replica/rows.js";
import { compareBytes, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { pagesFrom } from "../connection/paging.js";
import type { Write } from "../export/exported.js";
import type { Address, BucketReader } from "../export/from-cluster.js";
import type { ExportSource } from "../export/source.js";

/** A key or cell, with what the backup has there: nothing, a value, or several siblings. */
export interface PastRecord {
  readonly address: Address;
  readonly past: Write["content"][];
}

type OrderedRecords = AsyncGenerator<PastRecord & { readonly row: Uint8Array }>;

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
    if (record === undefined || compareBytes(record.row, next.row) !== 0) {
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
      if (Array.isArray(addresses)) yield* addresses.map(emptyRecord).sort((a, b) => compareBytes(a.row, b.row));
    }
  }
}

/** Each address that the backup or the bucket has, once. */
export async function* union(backedUp: OrderedRecords, listed: OrderedRecords): AsyncGenerator<PastRecord> {
  let next = await listed.next();
  for await (const record of backedUp) {
    for (; !next.done && compareBytes(next.value.row, record.row) <= 0; next = await listed.next()) {
      if (compareBytes(next.value.row, record.row) < 0) yield next.value;
    }
    yield record;
  }
  if (!next.done) yield next.value;
  yield* listed;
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

export function bytesOfRecord({ address: { key = "", key64 = "", sort = "" }, past }: PastRecord): number {
  const parts = [key, key64, sort, ...past.map((content) => ("op" in content ? content.op : content.value))];
  return parts.reduce((bytes, { length }) => bytes + length, RECORD_BYTES);
}

function emptyRecord(address: Address): PastRecord & { readonly row: Uint8Array } {
  const key = keyOf(address);
  const sort = utf8(address.sort ?? "");
  const row = encodeRow({ placement: 0, token: orderedToken(tokenOf(key)), bucket: "", key, sort });
  return { address, past: [], row };
}

function keyOf({ key, key64 = "" }: Address): Uint8Array {
  return key === undefined ? Buffer.from(key64, "base64url") : utf8(key);
}
