/**
 * The entries of a store in SQLite's tables. In this file, a row is a row of such a table.
 *
 * `rows` is a tree in the order of the keys, and so of their hashes: a new row may fall on any page. A full page is
 * split, which writes its neighbours too. With few rows on a page that happens all the time, so format 3 keeps large
 * values in a second table, where new ones are appended and old ones are changed in their place:
 *
 *     rows    a = "small"   b = 2   c = 1
 *     large   1 = (c, "long …")   2 = (b, "long …")
 *
 * Small values stay in `rows`, where a scan finds many of them on one page.
 *
 * An id counts only if its row in `large` has the same key. So a flipped bit in an id or a key cannot show, change or
 * delete the value of another key. The row then reads as empty, which fails its checksum, and is repaired like any other.
 */
import { type ScanOrder, StorageDamage, type StorageError, type StoreEntry, type Write } from "../../core/ports.js";
import { compareBytes } from "../../util/bytes.js";
import { commitErrorOf, damageOf, errorCode } from "./errors.js";
import { hasLargeTable, raiseFormat, tableFormatOf } from "./format.js";
import type { Connection } from "./open.js";
import { type Got, KEYS_MAX, LEFT_OUT, PackedGets } from "./packed-gets.js";
import { PackedScan } from "./packed-scan.js";

/**
 * The largest value that stays in `rows`. At this size a new row writes twice as much in `rows` as in `large`, and a
 * page still has about ten rows.
 */
const SMALL_BYTES_MAX = 256;

/** Small rows share a statement, because each run of one costs more than a row. */
const STATEMENT_ROWS_MAX = 16;

/** Within a snapshot, SQLite does not wait for another process's lock, and refuses all writes once a read has met damage. */
const UNFIT_SNAPSHOT = /^SQLITE_(BUSY|CORRUPT)/;

/** An SQL expression that shows the tables `rows` and `large` as one. */
export const JOINED = `(SELECT key, CASE typeof(value)
  WHEN 'integer' THEN coalesce((SELECT value FROM large WHERE id = rows.value AND key = rows.key), x'')
  ELSE value END AS value FROM rows)`;

/** SQLite takes the length of a column from the head of its row. For an expression like `JOINED` it would read the value. */
const JOINED_SIZE = `CASE typeof(value)
  WHEN 'integer' THEN (SELECT length(value) FROM large WHERE id = rows.value) ELSE length(value) END`;

/** Entries that can be read: see `Table.get` and `Table.scan`. */
export type Entries = Pick<Table, "get" | "scan">;

/**
 * The rows in a file of any format, through one connection.
 *
 * The connection mostly has a transaction open, because a new snapshot costs several file locks, and a read within one
 * costs none. `open` moves it to the newest state. A read that SQLite cannot complete is `StorageDamage`, never
 * "absent".
 */
export class Table {
  private readonly getValue;
  private readonly getSize;
  private readonly getRange;
  private readonly getReverseRange;
  private readonly packed: PackedScan | undefined;
  private readonly packedGets: PackedGets;
  private readonly large: LargeValues | undefined;
  /** The statements for one row, for two rows, and so on. Each is prepared when it is first needed. */
  private readonly replacements: Array<{ run(...keysAndValues: Uint8Array[]): unknown }> = [];
  private readonly remove;
  private readonly touch;
  private readonly begin;
  private readonly beginWrite;
  private readonly commit;
  private readonly rollback;
  private readonly walState;
  private readonly pageCount;
  private readonly freePageCount;

  /** `scanned` is the SQL expression that a scan returns as the value of a row. */
  constructor(
    readonly connection: Connection,
    scanned = "value",
  ) {
    this.large = hasLargeTable(tableFormatOf(connection)) ? new LargeValues(connection) : undefined;
    const rows = this.large === undefined ? "rows" : JOINED;
    this.getValue = connection.prepare<[Uint8Array], Uint8Array>(`SELECT value FROM ${rows} WHERE key = ?`).pluck();
    const size = this.large === undefined ? "length(value)" : JOINED_SIZE;
    this.getSize = connection.prepare<[Uint8Array], number | null>(`SELECT ${size} FROM rows WHERE key = ?`).pluck();
    const range = `SELECT key, ${scanned} AS value FROM ${rows} WHERE key >= ? AND key < ? ORDER BY key`;
    // With a bare parameter as its limit, SQLite compiles the statement again for each scan. That takes about 40 us.
    this.getRange = connection.prepare<[Uint8Array, Uint8Array, number], StoreEntry>(`${range} LIMIT +?`);
    this.getReverseRange = connection.prepare<[Uint8Array, Uint8Array, number], StoreEntry>(`${range} DESC LIMIT +?`);
    this.packed = scanned === "value" ? new PackedScan(connection, (key) => this.get(key)) : undefined;
    this.packedGets = new PackedGets(connection);
    this.remove = connection.prepare<[Uint8Array]>("DELETE FROM rows WHERE key = ?");
    this.touch = connection.prepare<[]>("SELECT 1 FROM sqlite_schema");
    this.begin = connection.prepare<[]>("BEGIN");
    this.beginWrite = connection.prepare<[]>("BEGIN IMMEDIATE");
    this.commit = connection.prepare<[]>("COMMIT");
    this.rollback = connection.prepare<[]>("ROLLBACK");
    this.walState = connection.prepare<[], [number, number, number]>("PRAGMA wal_checkpoint(NOOP)").raw();
    this.pageCount = connection.prepare<[], number>("PRAGMA page_count").pluck();
    this.freePageCount = connection.prepare<[], number>("PRAGMA freelist_count").pluck();
  }

  /** A copy of the value, or undefined when there is no such row. Throws `StorageDamage`, as `scan` does. */
  get(key: Uint8Array): Uint8Array | undefined {
    try {
      return soundBytes(this.getValue.get(key));
    } catch (error) {
      throw damageOf(error);
    }
  }

  /** The small values of several keys, as views. Whatever else there is, or cannot be read, is left to `get`. */
  getSmall(keys: readonly Uint8Array[]): Got[] {
    if (keys.length > KEYS_MAX)
      return this.getSmall(keys.slice(0, KEYS_MAX)).concat(this.getSmall(keys.slice(KEYS_MAX)));
    try {
      return this.packedGets.read(keys);
    } catch (error) {
      // The gets that follow meet the same damage, and report it for the right key.
      if (damageOf(error) instanceof StorageDamage) return keys.map(() => LEFT_OUT);
      throw error;
    }
  }

  /** See `Storage.sizeOf`. */
  sizeOf(key: Uint8Array): number {
    try {
      return this.getSize.get(key) ?? 0;
    } catch (error) {
      // The read that follows meets the same damage, and reports it.
      if (damageOf(error) instanceof StorageDamage) return 0;
      throw error;
    }
  }

  /** The rows with `from` <= key < `to` in the order of unsigned bytes; see `Storage.scan`. */
  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[] {
    const isDescending = order === "descending";
    try {
      const rows: StoreEntry[] = [];
      let bytes = 0;
      const packed = this.packed?.read(from, to, rowsMax, bytesMax, order);
      for (const row of packed ?? (isDescending ? this.getReverseRange : this.getRange).iterate(from, to, rowsMax)) {
        soundBytes(row.key);
        soundBytes(row.value);
        // SQLite compares keys only to find the first row and the end. In a damaged tree any key may be between them.
        const last = rows.at(-1)?.key;
        const isInOrder = isDescending ? compareBytes(row.key, last ?? to) < 0 : follows(row.key, last, from);
        if (!isInOrder) throw new StorageDamage("the keys of the store are out of order", true);
        rows.push(row);
        bytes += row.value.length;
        if (bytes >= bytesMax) break;
      }
      this.packed?.onScanned(from, rows);
      return rows;
    } catch (error) {
      throw damageOf(error);
    }
  }

  /** See `Storage.scanDigests`. */
  scanDigests(from: Uint8Array, to: Uint8Array, rowsMax: number, order?: ScanOrder): Uint8Array | undefined {
    try {
      return this.packed?.digests(from, to, rowsMax, order);
    } catch (error) {
      // The scan that follows meets the same damage, and reports it.
      if (damageOf(error) instanceof StorageDamage) return undefined;
      throw error;
    }
  }

  /** Takes a snapshot of the newest state; all reads are of it until `close` or the next `open`. */
  open(): void {
    this.close();
    this.begin.run();
    this.touch.get();
  }

  /** As `open`, but the snapshot is taken by the next statement. */
  openLazily(): void {
    this.close();
    this.begin.run();
  }

  /** Ends the snapshot, so that checkpoints can pass it. Rolls back writes that are not committed. */
  close(): void {
    // COMMIT is not used here, because it would fail again if a read has met damage.
    if (this.connection.inTransaction) this.rollback.run();
  }

  /**
   * Writes the rows in one transaction, together with what `alsoWrite` writes. The operating system then has the bytes;
   * the disk only after a sync. A key with `replacesBytesMax` must come only once, because such rows are not written in
   * order.
   */
  apply(writes: readonly Write[], alsoWrite?: () => void): StorageError | undefined {
    const writeWith = (large: LargeValues | undefined) => () => {
      this.putAll(writes, large);
      alsoWrite?.();
    };
    const error = this.transact(writeWith(this.large));
    if (this.large === undefined || error?.isDamage !== true) return error;
    // A repair must not fail because the old value cannot be read. So the rows are written once more, as in format 1.
    // The large values that they had stay in the file until a rebuild.
    return this.transact(writeWith(undefined));
  }

  /** As `apply`, but leaves the transaction open. An error rolls it back, with all that was staged before. */
  stage(writes: readonly Write[]): StorageError | undefined {
    try {
      if (!this.connection.inTransaction) this.beginWrite.run();
      this.putAll(writes, this.large);
      return undefined;
    } catch (error) {
      return this.rollBackAfter(error);
    }
  }

  /** Commits what was staged, together with what `alsoWrite` writes. An error rolls it all back. */
  commitStaged(alsoWrite: () => void): StorageError | undefined {
    try {
      alsoWrite();
      this.commit.run();
      return undefined;
    } catch (error) {
      return this.rollBackAfter(error);
    }
  }

  /** Writes one row, or deletes it, within the caller's transaction. */
  put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.putWith(this.large, key, value);
  }

  private putAll(writes: readonly Write[], large: LargeValues | undefined): void {
    let keysAndValues: Uint8Array[] = [];
    for (const write of writes) {
      const { key, value, format } = write;
      if (format !== undefined) raiseFormat(this.connection, format);
      if (isSmallReplacement(write)) keysAndValues.push(key, write.value);
      else this.putWith(large, key, value);

      if (keysAndValues.length < 2 * STATEMENT_ROWS_MAX) continue;
      this.replaceRows(keysAndValues);
      keysAndValues = [];
    }
    if (keysAndValues.length > 0) this.replaceRows(keysAndValues);
  }

  /** REPLACE searches for each key once, where an upsert or an UPDATE does so twice or more. */
  private replaceRows(keysAndValues: readonly Uint8Array[]): void {
    const further = keysAndValues.length / 2 - 1;
    this.replacements[further] ??= this.connection.prepare<Uint8Array[]>(
      `REPLACE INTO rows (key, value) VALUES (?, ?)${", (?, ?)".repeat(further)}`,
    );
    this.replacements[further].run(...keysAndValues);
  }

  private putWith(large: LargeValues | undefined, key: Uint8Array, value: Uint8Array | undefined): void {
    if (large?.take(key, value)) return;
    if (value === undefined) this.remove.run(key);
    else this.replaceRows([key, value]);
  }

  /**
   * Moves pages from the end of the file to free places, and truncates it. This works only in files with auto-vacuum.
   */
  vacuum(pages: number): StorageError | undefined {
    return this.transact(() => this.connection.exec(`PRAGMA incremental_vacuum(${pages})`));
  }

  /** The number of pages, and how many of them are free. */
  pages(): { readonly all: number; readonly free: number } {
    return { all: this.pageCount.get() ?? 0, free: this.freePageCount.get() ?? 0 };
  }

  /** Writes within the open snapshot if there is one, because ending it and taking another costs file locks. */
  private transact(change: () => void): StorageError | undefined {
    const hasSnapshot = this.connection.inTransaction;
    try {
      if (!hasSnapshot) this.beginWrite.run();
      change();
      this.commit.run();
      return undefined;
    } catch (error) {
      const failure = this.rollBackAfter(error);
      return hasSnapshot && UNFIT_SNAPSHOT.test(errorCode(error)) ? this.transact(change) : failure;
    }
  }

  private rollBackAfter(error: unknown): StorageError {
    this.close();
    return commitErrorOf(this.connection.name, error);
  }

  /** The number of frames in the WAL. Only to be called without an open snapshot. */
  walFrames(): number {
    return this.walState.get()?.[1] ?? 0;
  }
}

/** Whether both the new value and the old one are known to lie in `rows`, and nothing else has to change. */
function isSmallReplacement(write: Write): write is Write & { readonly value: Uint8Array } {
  const { value, replacesBytesMax, format } = write;
  if (value === undefined || replacesBytesMax === undefined || format !== undefined) return false;
  return value.length <= SMALL_BYTES_MAX && replacesBytesMax <= SMALL_BYTES_MAX;
}

/** Whether a key may come next in an ascending scan. `last` is undefined for its first key. */
function follows(key: Uint8Array, last: Uint8Array | undefined, from: Uint8Array): boolean {
  return last === undefined ? compareBytes(from, key) <= 0 : compareBytes(last, key) < 0;
}

/** A flipped bit in a row's header can turn its bytes into text or a number. */
function soundBytes<Bytes extends Uint8Array | undefined>(found: Bytes): Bytes {
  if (found !== undefined && !(found instanceof Uint8Array))
    throw new StorageDamage("a stored record has a wrong type");
  return found;
}

/** The changes of the table `large`. OR FAIL spares SQLite a journal for each statement: an error ends the transaction. */
class LargeValues {
  private readonly putUnlessLarge;
  private readonly deleteUnlessLarge;
  private readonly update;
  private readonly insert;
  private readonly refer;
  private readonly delete;

  constructor(connection: Connection) {
    const ofKey = "id = (SELECT value FROM rows WHERE key = ?) AND key = ?";
    this.putUnlessLarge = connection.prepare<[Uint8Array, Uint8Array]>(
      `INSERT OR FAIL INTO rows (key, value) VALUES (?, ?)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value WHERE typeof(value) <> 'integer'`,
    );
    this.deleteUnlessLarge = connection.prepare<[Uint8Array]>(
      "DELETE FROM rows WHERE key = ? AND typeof(value) <> 'integer'",
    );
    this.update = connection.prepare<[Uint8Array, Uint8Array, Uint8Array]>(
      `UPDATE OR FAIL large SET value = ? WHERE ${ofKey}`,
    );
    this.insert = connection.prepare<[Uint8Array, Uint8Array]>("INSERT OR FAIL INTO large (key, value) VALUES (?, ?)");
    this.refer = connection.prepare<[Uint8Array]>("REPLACE INTO rows (key, value) VALUES (?, last_insert_rowid())");
    this.delete = connection.prepare<[Uint8Array, Uint8Array]>(`DELETE FROM large WHERE ${ofKey}`);
  }

  /**
   * Writes or deletes a row, or returns false if the caller has yet to do that in `rows`. Its large value is gone then.
   */
  take(key: Uint8Array, value: Uint8Array | undefined): boolean {
    if (value !== undefined && value.length > SMALL_BYTES_MAX) {
      if (this.update.run(value, key, key).changes > 0) return true;
      this.insert.run(key, value);
      this.refer.run(key);
      return true;
    }
    const { changes } = value === undefined ? this.deleteUnlessLarge.run(key) : this.putUnlessLarge.run(key, value);
    if (changes > 0) return true;
    this.delete.run(key, key);
    return false;
  }
}
