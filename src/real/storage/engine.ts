/**
 * The storage engine: SQLite writes on the event loop, and the thread pool syncs its log.
 *
 * A group is one transaction at synchronous=NORMAL, which only hands the bytes to the operating system. Then the log is
 * synced in the thread pool, and after that the group is durable. Meanwhile a second connection keeps the state before
 * the group open: this is the durable view, without a copy of any row. Keys that are not in the group are read through
 * the writing connection, whose page cache stays valid. With durability `os` only checkpoints sync, and a group counts
 * as durable when it is written.
 *
 * The alternative is a thread that commits at synchronous=FULL. It is slower and needs more CPU, because each group
 * goes to the thread and back, and all reads use a connection whose cache is emptied by every group. Thread compared
 * with this engine (rows of 100 B, 2 cores, Node 20): rows per second 0.71 (0.66 - 0.78) for one writer, 0.84 for 16,
 * 0.82 (0.72 - 0.85) for 64, 0.85 for 256; CPU per row 1.48, 1.25, 1.27, 1.16. Its event loop lags less with 256
 * writers: p99 5.1 ms instead of 7.5 ms.
 */

import { closeSync, fdatasync, fstatSync } from "node:fs";
import type { Durability } from "../../config/cluster.js";
import type { Limits } from "../../config/limits.js";
import { type Log, type Row, StorageDamage, type StorageError, type Write } from "../../ports.js";
import { compareBytes } from "../../util/bytes.js";
import { Folding, HELD_AT_LIMITS } from "./checkpoint.js";
import type { Space } from "./disk-room.js";
import { commitErrorOf, damageOf, diskBroken } from "./errors.js";
import { type Connection, closeLast, connect, openFiles, PAGE_BYTES, type StoreFiles } from "./open.js";

/**
 * The table `rows`, through one connection.
 *
 * The connection always has a transaction open, because a new snapshot costs several file locks, and a read within one
 * costs none. `open` moves it to the newest state. A read that SQLite cannot answer is `StorageDamage`, never "absent".
 */
export class Table {
  private readonly getValue;
  private readonly getRange;
  private readonly put;
  private readonly remove;
  private readonly touch;
  private readonly begin;
  private readonly beginWrite;
  private readonly commit;
  private readonly rollback;
  private readonly logState;
  private readonly pageCount;
  private readonly freePageCount;

  /** `scanned`: the SQL expression that a scan returns as the value of a row. */
  constructor(
    readonly connection: Connection,
    scanned = "value",
  ) {
    this.getValue = connection.prepare<[Uint8Array], Uint8Array>("SELECT value FROM rows WHERE key = ?").pluck();
    this.getRange = connection.prepare<[Uint8Array, Uint8Array, number], Row>(
      `SELECT key, ${scanned} AS value FROM rows WHERE key >= ? AND key < ? ORDER BY key LIMIT ?`,
    );
    this.put = connection.prepare<[Uint8Array, Uint8Array]>("REPLACE INTO rows (key, value) VALUES (?, ?)");
    this.remove = connection.prepare<[Uint8Array]>("DELETE FROM rows WHERE key = ?");
    this.touch = connection.prepare<[]>("SELECT 1 FROM sqlite_schema");
    this.begin = connection.prepare<[]>("BEGIN");
    this.beginWrite = connection.prepare<[]>("BEGIN IMMEDIATE");
    this.commit = connection.prepare<[]>("COMMIT");
    this.rollback = connection.prepare<[]>("ROLLBACK");
    this.logState = connection.prepare<[], [number, number, number]>("PRAGMA wal_checkpoint(NOOP)").raw();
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

  /** The rows with `from` <= key < `to` in the order of unsigned bytes; see `Storage.scan`. */
  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number): Row[] {
    try {
      const rows: Row[] = [];
      let bytes = 0;
      for (const row of this.getRange.iterate(from, to, rowsMax)) {
        soundBytes(row.key);
        soundBytes(row.value);
        // SQLite compares keys only to find the first row and the end. In a damaged tree any key may be between them.
        const last = rows.at(-1)?.key;
        const isInOrder = last === undefined ? compareBytes(from, row.key) <= 0 : compareBytes(last, row.key) < 0;
        if (!isInOrder) throw new StorageDamage("the keys of the store are out of order", true);
        rows.push(row);
        bytes += row.value.length;
        if (bytes >= bytesMax) break;
      }
      return rows;
    } catch (error) {
      throw damageOf(error);
    }
  }

  /** Takes a snapshot of the newest state; all reads are of it until `close` or the next `open`. */
  open(): void {
    this.close();
    this.begin.run();
    this.touch.get();
  }

  /** Ends the snapshot, so that checkpoints can pass it. Rolls back writes that are not committed. */
  close(): void {
    // Not COMMIT: that would fail again if a read has met damage.
    if (this.connection.inTransaction) this.rollback.run();
  }

  /** Writes the rows in one transaction. The operating system then has the bytes; the disk only after a sync. */
  apply(rows: Iterable<Write>): StorageError | undefined {
    return this.transact(() => {
      for (const { key, value, format } of rows) {
        if (format !== undefined) this.connection.pragma(`user_version = ${format}`);
        if (value === undefined) this.remove.run(key);
        else this.put.run(key, value);
      }
    });
  }

  /** Moves pages from the end of the file to free places, and cuts it. Only in files with auto-vacuum. */
  giveBack(pages: number): StorageError | undefined {
    return this.transact(() => this.connection.exec(`PRAGMA incremental_vacuum(${pages})`));
  }

  /** The number of pages, and how many of them are free. */
  pages(): { readonly all: number; readonly free: number } {
    return { all: this.pageCount.get() ?? 0, free: this.freePageCount.get() ?? 0 };
  }

  private transact(change: () => void): StorageError | undefined {
    this.close();
    try {
      this.beginWrite.run();
      change();
      this.commit.run();
      return undefined;
    } catch (error) {
      this.close();
      return commitErrorOf(this.connection.name, error);
    }
  }

  /** The number of frames in the log. Only to be called without an open snapshot. */
  logFrames(): number {
    return this.logState.get()?.[1] ?? 0;
  }
}

/** A flipped bit in a row's header can turn its bytes into text or a number. */
function soundBytes<Bytes extends Uint8Array | undefined>(found: Bytes): Bytes {
  if (found !== undefined && !(found instanceof Uint8Array)) throw new StorageDamage("a stored row has a wrong type");
  return found;
}

/** Stores the rows, one group at a time. The queue, its order and the latest view are in storage.ts. */
export interface StorageEngine {
  /** The durable value. `isPending`: the group that is being written may contain this key. */
  read(key: Uint8Array, isPending: boolean): Uint8Array | undefined;
  /** Durable rows; see `Storage.scan`. */
  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number): Row[];
  /** Makes the rows durable, all or none; one group at a time, keys distinct. `mustSync`: see `Write`. */
  write(rows: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync?: boolean): void;
  /** See `Storage.identity`. */
  identity(): string;
  /** Bytes in the log. */
  logBytes(): number;
  space(): Space;
  /** Whether `shrink` has something to do. */
  canShrink(): boolean;
  /** Gives some free pages back to the file system. No group may be running. */
  shrink(onDone: () => void): void;
  /** For tests: with `true` the file cannot grow, as on a full disk. */
  setFull(isFull: boolean): void;
  /** Runs a checkpoint and closes the files. No group may be running. */
  close(onClosed: () => void): void;
}

const PAGES_MAX = 0xfffffffe;
/** SQLite's number of this kind of auto-vacuum. */
const INCREMENTAL = 2;
/** Small: this connection serves few reads, and its cache is emptied by every group. */
const BEFORE_CACHE_KIB = 1024;
/** The store keeps this share of its pages free: later writes need them, and giving them back costs writes. */
const FREE_PART_KEPT = 1 / 8;
/** Pages that are given back in one step: less than a millisecond on the event loop. */
const SHRINK_PAGES = 16;

export class SyncedLogEngine implements StorageEngine {
  private readonly files: StoreFiles;
  /** For writes, and for reads of keys that are not in the group being synced: its page cache stays warm. */
  private readonly written: Table;
  /** The state before the group that is being synced. */
  private readonly before: Table;
  private readonly checkpoints: Folding;
  private readonly logFileBytes: number;
  /** False in files of earlier versions: there free pages are only used again. */
  private givesBack: boolean;
  private isSyncing = false;
  private isFull = false;

  constructor(
    dir: string,
    private readonly durability: Durability,
    limits: Limits,
    log?: Log,
  ) {
    this.logFileBytes = HELD_AT_LIMITS * limits.walBytesMax;
    this.files = openFiles(dir, this.logFileBytes, log);
    this.givesBack = this.files.writer.pragma("auto_vacuum", { simple: true }) === INCREMENTAL;
    this.written = new Table(this.files.writer);
    const reader = connect(this.files.file);
    reader.pragma(`cache_size = -${BEFORE_CACHE_KIB}`);
    this.before = new Table(reader);
    this.checkpoints = new Folding(this.files, limits.walBytesMax);
    // A killed process may have left a long log; it was synced at opening.
    this.checkpoints.afterGroup(this.written.logFrames());
    this.written.open();
  }

  read(key: Uint8Array, isPending: boolean): Uint8Array | undefined {
    return (isPending && this.isSyncing ? this.before : this.written).get(key);
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number): Row[] {
    return (this.isSyncing ? this.before : this.written).scan(from, to, rowsMax, bytesMax);
  }

  write(rows: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync = false): void {
    this.checkpoints.beforeGroup(() => this.writeGroup(rows, onDone, mustSync || this.durability === "group"));
  }

  identity(): string {
    return this.files.identity;
  }

  logBytes(): number {
    return this.checkpoints.logBytes();
  }

  space(): Space {
    const { all, free } = this.written.pages();
    const databaseBytes = fstatSync(this.files.databaseFile).size;
    const logBytes = fstatSync(this.files.logFile).size;
    if (this.isFull) return { databaseBytes, logBytes, freeBytes: 0, growthBytes: Number.POSITIVE_INFINITY };
    const growthBytes = Math.max(0, all * PAGE_BYTES - databaseBytes) + Math.max(0, this.logFileBytes - logBytes);
    return { databaseBytes, logBytes, freeBytes: free * PAGE_BYTES, growthBytes };
  }

  canShrink(): boolean {
    return this.givesBack && (this.sparePages() > 0 || this.isCutDue());
  }

  shrink(onDone: () => void): void {
    this.checkpoints.beforeGroup(() => {
      const spare = this.sparePages();
      // Not synced: the next sync of the log includes it.
      const error = spare > 0 ? this.written.giveBack(Math.min(spare, SHRINK_PAGES)) : undefined;
      // A damaged page would fail each step. Nothing has changed, and the free pages are still used again.
      if (error?.kind === "io") this.givesBack = false;
      if (spare <= 0) this.checkpoints.passSoon();
      this.written.close();
      const frames = this.written.logFrames();
      this.written.open();
      this.checkpoints.afterGroup(frames);
      onDone();
    });
  }

  setFull(isFull: boolean): void {
    this.isFull = isFull;
    this.files.writer.pragma(`max_page_count = ${isFull ? 1 : PAGES_MAX}`);
  }

  close(onClosed: () => void): void {
    this.checkpoints.close(() => {
      this.before.connection.close();
      this.written.close();
      // Closing the last connection removes the log.
      closeLast(this.files.writer);
      closeSync(this.files.logFile);
      closeSync(this.files.databaseFile);
      closeSync(this.files.indexFile);
      this.files.lock.close();
      onClosed();
    });
  }

  /** Free pages beyond those that the store keeps. */
  private sparePages(): number {
    const { all, free } = this.written.pages();
    return Math.floor(free - all * FREE_PART_KEPT);
  }

  /** Whether the file is longer than its pages: a checkpoint cuts it. */
  private isCutDue(): boolean {
    return fstatSync(this.files.databaseFile).size > this.written.pages().all * PAGE_BYTES;
  }

  private writeGroup(rows: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync: boolean): void {
    if (mustSync) this.before.open();
    const error = this.written.apply(rows);
    const frames = this.written.logFrames();
    this.written.open();
    const end = () => {
      this.before.close();
      this.isSyncing = false;
      this.checkpoints.afterGroup(frames);
      onDone(error);
    };
    if (error !== undefined || !mustSync) {
      end();
    } else {
      this.isSyncing = true;
      fdatasync(this.files.logFile, (failure) => {
        if (failure !== null) throw diskBroken(this.files.file, failure);
        end();
      });
    }
  }
}
