/**
 * The size of each bucket in a store: its records, with tombstones, and the bytes of their keys and values.
 *
 * The whole store is read for it, even while a node uses the store. A running count would make every write slower.
 */

import type { BucketSize } from "../core/replica/diagnostics/size-sampler.js";
import { ALL_RECORDS, bucketIn, SPACE } from "../core/replica/storage-keys.js";
import { cacheFile } from "../machine/storage/cache-file.js";
import { hasLargeTable, tableFormatOf } from "../machine/storage/format.js";
import { type Connection, connectReader } from "../machine/storage/open.js";
import { openSnapshot } from "../machine/storage/redo/snapshot.js";
import { JOINED, Table } from "../machine/storage/table.js";

type Sizes = Map<string, { bucket: string; rows: number; bytes: number }>;

/** Returns the sizes in the order of the buckets' names. Throws if the file cannot be read. */
export function bucketSizesIn(store: string): BucketSize[] {
  cacheFile(store);
  using reader = connectReader(store);
  const { writes } = openSnapshot(reader);
  const sizes = sizesInTables(reader);

  const table = new Table(reader);
  for (const { key, value } of writes) {
    if (key[0] !== SPACE.records) continue;
    const replaced = table.get(key);
    if (replaced !== undefined) count(sizes, key, replaced.length, -1);
    if (value !== undefined) count(sizes, key, value.length, 1);
  }
  return [...sizes.values()].filter(({ rows }) => rows > 0).sort((a, b) => (a.bucket < b.bucket ? -1 : 1));
}

function sizesInTables(reader: Connection): Sizes {
  if (!hasLargeTable(tableFormatOf(reader))) return sizesOf(reader, "rows");
  try {
    return sizesOf(
      reader,
      "(SELECT key, value FROM rows WHERE typeof(value) = 'blob' UNION ALL SELECT key, value FROM large)",
    );
  } catch {
    // A damaged page stays in `large` after its records were repaired. The slower way through the keys does not meet
    // it.
    return sizesOf(reader, JOINED);
  }
}

function sizesOf(reader: Connection, source: string): Sizes {
  // The sums are made here: for GROUP BY, SQLite would sort a copy of all values in a temporary file.
  const rows = reader.prepare<[Uint8Array, Uint8Array], [Uint8Array, number]>(
    `SELECT key, length(value) FROM ${source} WHERE key >= ? AND key < ?`,
  );
  const sizes: Sizes = new Map();
  for (const [key, valueBytes] of rows.raw().iterate(ALL_RECORDS.from, ALL_RECORDS.to))
    count(sizes, key, valueBytes, 1);
  return sizes;
}

function count(sizes: Sizes, key: Uint8Array, valueBytes: number, sign: 1 | -1): void {
  const bucket = bucketIn(key);
  const size = sizes.getOrInsertComputed(bucket, () => ({ bucket, rows: 0, bytes: 0 }));
  size.rows += sign;
  size.bytes += sign * (key.length + valueBytes);
}
