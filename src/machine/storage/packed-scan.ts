/**
 * Reads a page of small rows as views of one Buffer, because to allocate a Buffer costs more than to read a row.
 *
 * This only saves time, and judges no damage. Whenever a page is not as expected, the table reads it row by row.
 */
import { type ScanOrder, StorageDamage, type StoreEntry } from "../../core/ports.js";
import { NO_BYTES } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { damageOf } from "./errors.js";
import type { Connection } from "./open.js";

/** A shorter scan says too little about the values of its space. */
const ROWS_MIN = 16;
/** A view of a longer scan would keep too much memory alive. */
const ROWS_MAX = 1024;
/** A longer value gets a read and a Buffer of its own. */
const VALUE_BYTES_MAX = 256;
const LONG_SHARE_MAX = 1 / 4;
/** SQLite cannot stop at a number of bytes. With less room for each row, it would read many rows in vain. */
const ROOM_PER_ROW_MIN = VALUE_BYTES_MAX / 2;

/** The size of a row has the length of its key in the high bits, and that of its value, or `LEFT_OUT`, in the low ones. */
const VALUE_BITS = 9;
const LEFT_OUT = 2 ** VALUE_BITS - 1;

const IS_SHORT = `typeof(value) = 'blob' AND length(value) <= ${VALUE_BYTES_MAX}`;
const pageIn = (order: "ASC" | "DESC") => `SELECT CAST(group_concat(bytes, '') AS BLOB), json_group_array(size) FROM (
  SELECT iif(${IS_SHORT}, key || value, key) AS bytes,
    iif(typeof(key) = 'blob', (length(key) << ${VALUE_BITS}) + iif(${IS_SHORT}, length(value), ${LEFT_OUT}), NULL) AS size
  FROM rows WHERE key >= ? AND key < ? ORDER BY key ${order} LIMIT +?)`;

const digestsIn = (order: "ASC" | "DESC") => `SELECT CAST(group_concat(digest, '') AS BLOB), count(*) FROM (
  SELECT iif(${IS_SHORT}, substr(value, 1, ${DIGEST_BYTES}), NULL) AS digest
  FROM rows WHERE key >= ? AND key < ? ORDER BY key ${order} LIMIT +?)`;

export class PackedScan {
  private readonly getPage;
  private readonly getDigests;
  /** The storage spaces, by the first byte of their keys, in which scans have lately found mostly short values. */
  private readonly shortSpaces = new Set<number | undefined>();

  constructor(
    connection: Connection,
    private readonly getValue: (key: Uint8Array) => Uint8Array | undefined,
  ) {
    const inBothOrders = <Second>(sqlIn: typeof pageIn) => {
      const prepare = (sql: string) =>
        connection.prepare<[Uint8Array, Uint8Array, number], [Buffer | null, Second]>(sql).raw();
      return { ascending: prepare(sqlIn("ASC")), descending: prepare(sqlIn("DESC")) };
    };
    this.getPage = inBothOrders<string>(pageIn);
    this.getDigests = inBothOrders<number>(digestsIn);
  }

  /** The digests with which the values of a scan begin, if all these values are short. See `Storage.scanDigests`. */
  digests(from: Uint8Array, to: Uint8Array, rowsMax: number, order: ScanOrder = "ascending"): Uint8Array | undefined {
    const [digests, rows] = this.getDigests[order].get(from, to, rowsMax) as [Buffer | null, number];
    return digests?.length === rows * DIGEST_BYTES ? digests : undefined;
  }

  /** The rows of a scan, whose order is not checked yet. Undefined means that the caller must read them. */
  read(
    from: Uint8Array,
    to: Uint8Array,
    rowsMax: number,
    bytesMax: number,
    order: ScanOrder = "ascending",
  ): StoreEntry[] | undefined {
    const fitsLimits = rowsMax <= ROWS_MAX && bytesMax >= rowsMax * ROOM_PER_ROW_MIN;
    if (!fitsLimits || !this.shortSpaces.has(from[0])) return undefined;
    try {
      const [page, sizes] = this.getPage[order].get(from, to, rowsMax) as [Buffer | null, string];
      return this.unpack(page ?? NO_BYTES, JSON.parse(sizes), bytesMax);
    } catch (error) {
      // The damage may lie behind the row at which `bytesMax` ends the scan.
      if (damageOf(error) instanceof StorageDamage) return undefined;
      throw error;
    }
  }

  /** Learns from the result of a scan whether the next one in its space is worth packing. */
  onScanned(from: Uint8Array, rows: readonly StoreEntry[]): void {
    let long = 0;
    for (const { value } of rows) if (value.length > VALUE_BYTES_MAX) long++;
    if (long > rows.length * LONG_SHARE_MAX) this.shortSpaces.delete(from[0]);
    else if (rows.length >= ROWS_MIN) this.shortSpaces.add(from[0]);
  }

  private unpack(page: Uint8Array, sizes: readonly (number | null)[], bytesMax: number): StoreEntry[] | undefined {
    const rows: StoreEntry[] = [];
    let start = 0;
    let bytes = 0;
    for (const size of sizes) {
      if (size === null) return undefined;
      const valueBytes = size & LEFT_OUT;
      const keyEnd = start + (size >>> VALUE_BITS);
      const key = page.subarray(start, keyEnd);
      start = valueBytes === LEFT_OUT ? keyEnd : keyEnd + valueBytes;
      const value = valueBytes === LEFT_OUT ? this.getValue(key) : page.subarray(keyEnd, start);
      if (value === undefined) return undefined;

      rows.push({ key, value });
      bytes += value.length;
      if (bytes >= bytesMax) break;
    }
    return rows;
  }
}
