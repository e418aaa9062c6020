/**
 * The size of each bucket in a store: its rows, with tombstones, and the bytes of their keys and values.
 *
 * The whole store is read for it, even while a node uses the store. A running count would make every write slower.
 */
import { closeSync, openSync, readSync, statSync } from "node:fs";
import { freemem } from "node:os";
import { ALL_ROWS, bucketOfRow } from "../../replica/rows.js";
import { formatOf, hasLargeTable } from "./format.js";
import { connectReader } from "./open.js";

export interface BucketSize {
  readonly bucket: string;
  readonly rows: number;
  readonly bytes: number;
}

const PIECE_BYTES = 1024 * 1024;
/** A larger file would push its own beginning out of the page cache, and the pages that the nodes need. */
const MEMORY_SHARE = 0.5;

/**
 * Reads the file from its beginning to its end, so that SQLite finds its pages cached. SQLite follows the order of the
 * keys, and would wait for the disk at each page. No connection may be open: closing a file releases its locks.
 */
function cacheFile(file: string): void {
  const bytes = statSync(file, { throwIfNoEntry: false })?.size;
  const roomBytes = Math.min(freemem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  if (bytes === undefined || bytes > MEMORY_SHARE * roomBytes) return;
  const [descriptor, piece] = [openSync(file, "r"), Buffer.allocUnsafe(PIECE_BYTES)];
  try {
    for (let at = 0; at < bytes; at += PIECE_BYTES) readSync(descriptor, piece, 0, PIECE_BYTES, at);
  } finally {
    closeSync(descriptor);
  }
}

/** Throws if the file cannot be read. */
export function bucketSizesIn(store: string): BucketSize[] {
  cacheFile(store);
  const reader = connectReader(store);
  try {
    const source = hasLargeTable(formatOf(reader))
      ? "SELECT key, value FROM rows WHERE typeof(value) = 'blob' UNION ALL SELECT key, value FROM large"
      : "SELECT key, value FROM rows";
    // The sums are made here: for GROUP BY, SQLite would sort a copy of all values in a temporary file.
    const rows = reader.prepare<[Uint8Array, Uint8Array], [Uint8Array, number]>(
      `SELECT key, length(value) FROM (${source}) WHERE key >= ? AND key < ?`,
    );
    const sizes = new Map<string, { bucket: string; rows: number; bytes: number }>();
    for (const [key, valueBytes] of rows.raw().iterate(ALL_ROWS.from, ALL_ROWS.to)) {
      const bucket = bucketOfRow(key);
      const size = sizes.get(bucket) ?? { bucket, rows: 0, bytes: 0 };
      size.rows++;
      size.bytes += key.length + valueBytes;
      sizes.set(bucket, size);
    }
    return [...sizes.values()].sort((a, b) => (a.bucket < b.bucket ? -1 : 1));
  } finally {
    reader.close();
  }
}
