/**
 * The storage engine: SQLite writes on the event loop, and the thread pool syncs its WAL.
 *
 * A group is one transaction at synchronous=NORMAL, which only hands the bytes to the operating system. Then the WAL is
 * synced in the thread pool, and after that the group is durable. Meanwhile a second connection keeps the state before
 * the group open: this is the durable view, without a copy of any entry. Keys that are not in the group are read
 * through the writing connection, whose page cache stays valid. With durability `os` only checkpoints sync, and a group
 * counts as durable when it is written.
 *
 * The alternative is a thread that commits at synchronous=FULL. It is slower and needs more CPU, because each group
 * goes to the thread and back, and all reads use a connection whose cache is emptied by every group. Thread compared
 * with this engine (entries of 100 B, 2 cores, Node 20): entries per second 0.71 (0.66 - 0.78) for one writer, 0.84 for
 * 16, 0.82 (0.72 - 0.85) for 64, 0.85 for 256; CPU per entry 1.48, 1.25, 1.27, 1.16. Its event loop lags less with 256
 * writers: p99 5.1 ms instead of 7.5 ms.
 */

import { fdatasync, fstatSync } from "node:fs";
import type { Durability } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import type { Log, ScanOrder, StorageError, StoreEntry, Write } from "../../core/ports.js";
import { ownKey } from "../../core/replica/storage-keys.js";
import { Checkpointer, HELD_AT_LIMITS } from "./checkpoint.js";
import type { StoreSizes } from "./disk-room.js";
import { diskBroken } from "./errors.js";
import type { MissingFile } from "./file-places.js";
import { formatOf } from "./format.js";
import { closeFiles, connect, openFiles, type StoreFiles } from "./open.js";
import type { Got } from "./packed-gets.js";
import { Table } from "./table.js";

/** Stores the entries, one group at a time. The queue, its order and the latest view are in storage.ts. */
export interface StorageEngine {
  /** Returns the durable value. `isPending` says that the group that is being written may contain this key. */
  read(key: Uint8Array, isPending: boolean): Uint8Array | undefined;
  /** Reads the small values of several keys, none of which is pending. It leaves out what it cannot read. */
  readSmall?(keys: readonly Uint8Array[]): Got[];
  /** See `Storage.scanDigests`. */
  scanDigests?(from: Uint8Array, to: Uint8Array, rowsMax: number, order?: ScanOrder): Uint8Array | undefined;
  /** See `Storage.sizeOf`. */
  sizeOf?(key: Uint8Array): number;
  /** Returns durable entries, as `Storage.scan` describes. */
  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[];
  /**
   * Makes the entries durable, all or none. One group is written at a time, and its keys are distinct. For `mustSync`,
   * see `Write`.
   */
  write(entries: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync?: boolean): void;
  /** Writes so many bytes as a group would, and changes no entry. No group may be running. */
  tryWrite(bytes: number, onDone: (error?: StorageError) => void): void;
  /** Whether a group is written, and waits for its sync. */
  readonly isSyncing: boolean;
  /** A file of the store that was deleted, moved or replaced. */
  missingFile(): MissingFile | undefined;
  /** See `Storage.identity`. */
  identity(): string;
  /** The format of the file: see format.ts. */
  format(): number;
  /** The number of bytes of the WAL that are in use. */
  walBytes(): number;
  sizes(): StoreSizes;
  /** Whether `shrink` has something to do. */
  canShrink(): boolean;
  /** Gives some free pages back to the file system. No group may be running. */
  shrink(onDone: () => void): void;
  /** For tests: with `true` the file cannot grow, as on a full disk. */
  setFull(isFull: boolean): void;
  /** Runs a checkpoint and closes the files. No group may be running. */
  close(onClosed: () => void): void;
}

/** A trial write stores this key, and deletes it in the same transaction. */
const TRIAL_KEY = ownKey("trial");
const PAGES_MAX = 0xfffffffe;
/** SQLite's number of this kind of auto-vacuum. */
const INCREMENTAL = 2;
/** The page cache of the connection `before` is small: it serves few reads, and its cache is emptied by every group. */
const BEFORE_CACHE_KIB = 1024;
/** The store keeps this share of its pages free: later writes need them, and giving them back costs writes. */
const FREE_SHARE_KEPT = 1 / 8;
/** The bytes that one step gives back to the file system. That takes less than a millisecond on the event loop. */
const SHRINK_BYTES = 128 * 1024;
/** The pages that a step moves go through the WAL, which on a small and full disk has no room to grow. */
const SHRINK_SHARE_OF_WAL = 1 / 8;

/** The length of the WAL is asked for again after about so many pages, or this share of a small WAL. */
const UNASKED_PAGES_MAX = 64;
const UNASKED_SHARE = 1 / 256;

export class WalEngine implements StorageEngine {
  private readonly files: StoreFiles;
  /**
   * The connection for writes, and for reads of keys that are not in the group being synced. Its page cache stays warm.
   */
  private readonly written: Table;
  /** The state before the group that is being synced. */
  private readonly before: Table;
  private readonly checkpoints: Checkpointer;
  private readonly walFileBytes: number;
  /** Whether free pages can be given back to the file system. In files of earlier releases they are only used again. */
  private hasAutoVacuum: boolean;
  isSyncing = false;
  private isFull = false;
  private frames = 0;
  private pagesUntilAsked = 0;

  constructor(
    dir: string,
    private readonly durability: Durability,
    limits: Limits,
    /** Keeps the threads that read ahead out of the last pass of a checkpoint: see read-ahead/gate.ts. */
    gate: Int32Array,
    log?: Log,
  ) {
    this.walFileBytes = HELD_AT_LIMITS * limits.walBytesMax;
    this.files = openFiles(dir, this.walFileBytes, log);
    this.hasAutoVacuum = this.files.writer.pragma("auto_vacuum", { simple: true }) === INCREMENTAL;
    this.written = new Table(this.files.writer);
    const reader = connect(this.files.file);
    reader.pragma(`cache_size = -${BEFORE_CACHE_KIB}`);
    this.before = new Table(reader);
    // SQLite begins the WAL again only for a writer whose snapshot is from after the checkpoint.
    this.checkpoints = new Checkpointer(this.files, limits.walBytesMax, gate, log, () => {
      this.pagesUntilAsked = 0;
      this.written.openLazily();
    });
    // A killed process may have left a long WAL; it was synced at opening.
    this.checkpoints.afterGroup(this.written.walFrames());
    this.written.openLazily();
  }

  /** Starts the thread of checkpoints now, while its files are still those of this release. */
  startThread(): void {
    this.checkpoints.startThread();
  }

  read(key: Uint8Array, isPending: boolean): Uint8Array | undefined {
    return (isPending && this.isSyncing ? this.before : this.written).get(key);
  }

  readSmall(keys: readonly Uint8Array[]): Got[] {
    return this.written.getSmall(keys);
  }

  sizeOf(key: Uint8Array): number {
    return this.written.sizeOf(key);
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[] {
    return (this.isSyncing ? this.before : this.written).scan(from, to, rowsMax, bytesMax, order);
  }

  scanDigests(from: Uint8Array, to: Uint8Array, rowsMax: number, order?: ScanOrder): Uint8Array | undefined {
    return (this.isSyncing ? this.before : this.written).scanDigests(from, to, rowsMax, order);
  }

  write(entries: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync = false): void {
    this.checkpoints.beforeGroup(() => this.writeGroup(entries, onDone, mustSync || this.durability === "group"));
  }

  tryWrite(bytes: number, onDone: (error?: StorageError) => void): void {
    const writes = [Buffer.alloc(bytes), undefined].map((value) => ({ key: TRIAL_KEY, value }));
    this.checkpoints.beforeGroup(() => this.writeGroup(writes, onDone, false));
  }

  missingFile(): MissingFile | undefined {
    return this.files.places.missing();
  }

  identity(): string {
    return this.files.identity;
  }

  format(): number {
    return formatOf(this.files.writer);
  }

  walBytes(): number {
    return this.checkpoints.walBytes();
  }

  sizes(): StoreSizes {
    const { all, free } = this.written.pages();
    const databaseBytes = fstatSync(this.files.databaseFile).size;
    const walBytes = fstatSync(this.files.walFile).size;
    if (this.isFull) return { databaseBytes, walBytes, freeBytes: 0, growthBytes: Number.POSITIVE_INFINITY };
    const { pageBytes } = this.files;
    const growthBytes = Math.max(0, all * pageBytes - databaseBytes) + Math.max(0, this.walFileBytes - walBytes);
    return { databaseBytes, walBytes, freeBytes: free * pageBytes, growthBytes };
  }

  canShrink(): boolean {
    return this.hasAutoVacuum && (this.sparePages() > 0 || this.isCutDue());
  }

  shrink(onDone: () => void): void {
    this.checkpoints.beforeGroup(() => {
      const spare = this.sparePages();
      const stepBytes = Math.min(SHRINK_BYTES, this.walFileBytes * SHRINK_SHARE_OF_WAL);
      const pages = Math.min(spare, Math.ceil(stepBytes / this.files.pageBytes));
      // This change is not synced: the next sync of the WAL includes it.
      const error = spare > 0 ? this.written.vacuum(pages) : undefined;
      // A damaged page would fail each step. Nothing has changed, and the free pages are still used again.
      if (error?.kind === "io") this.hasAutoVacuum = false;
      if (spare <= 0) this.checkpoints.passSoon();
      this.written.close();
      this.pagesUntilAsked = 0;
      const frames = this.written.walFrames();
      this.written.openLazily();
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
      closeFiles(this.files);
      this.files.lock.close();
      onClosed();
    });
  }

  /** The number of free pages beyond those that the store keeps. */
  private sparePages(): number {
    const { all, free } = this.written.pages();
    return Math.floor(free - all * FREE_SHARE_KEPT);
  }

  /** Whether the file is longer than its pages: a checkpoint cuts it. */
  private isCutDue(): boolean {
    return fstatSync(this.files.databaseFile).size > this.written.pages().all * this.files.pageBytes;
  }

  /** The length of the WAL, which may lack some of the last groups. To ask for it costs a lone write several percent. */
  private framesAfter(writes: readonly Write[], error: StorageError | undefined): number {
    for (const { value } of writes) this.pagesUntilAsked -= 1 + Math.floor((value?.length ?? 0) / this.files.pageBytes);
    if (this.pagesUntilAsked <= 0 || error !== undefined) {
      this.frames = this.written.walFrames();
      this.pagesUntilAsked = Math.min(
        UNASKED_PAGES_MAX,
        Math.floor((this.walFileBytes * UNASKED_SHARE) / this.files.pageBytes),
      );
    }
    return this.frames;
  }

  private writeGroup(entries: Iterable<Write>, onDone: (error?: StorageError) => void, mustSync: boolean): void {
    if (mustSync) this.before.open();
    const writes = [...entries];
    const error = this.written.apply(writes);
    const frames = this.framesAfter(writes, error);
    this.written.openLazily();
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
      fdatasync(this.files.walFile, (failure) => {
        if (failure !== null) throw diskBroken(this.files.file, failure);
        end();
      });
    }
  }
}
