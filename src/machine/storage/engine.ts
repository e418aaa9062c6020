/**
 * The storage engine: a group is one append to the redo log, and then goes into a transaction of SQLite that stays open
 * for many groups (redo/open-transaction.ts). So SQLite's page cache is the memtable, and a page that many groups change
 * is written once.
 *
 * With durability `group`, the thread pool syncs the log between these two steps. With `os`, a group counts as durable
 * when it is appended.
 *
 * Some groups skip the log, and are written through: see `skipsLog`. While the WAL is synced for such a group, a second
 * connection keeps the state before it open. That is the durable view, without a copy of any entry.
 */

import { fdatasync, fstatSync } from "node:fs";
import { dirname } from "node:path";
import type { Durability } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import type { Log, ScanOrder, StorageError, StoreEntry, Write } from "../../core/ports.js";
import { ownKey } from "../../core/replica/storage-keys.js";
import { Checkpointer, HELD_AT_LIMITS } from "./checkpoint.js";
import type { StoreSizes } from "./disk-room.js";
import { diskBroken, openErrorOf } from "./errors.js";
import type { MissingFile } from "./file-places.js";
import { identityOf } from "./files.js";
import { formatOf } from "./format.js";
import { closeFiles, connect, openFiles, type StoreFiles } from "./open.js";
import { type Got, LEFT_OUT } from "./packed-gets.js";
import { OpenTransaction } from "./redo/open-transaction.js";
import { type Entries, Table } from "./table.js";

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
   * Makes the entries durable, all or none. One group is written at a time, and its keys are distinct. A group with
   * `mustSync` (see `Write`) skips the log, because the sync of the WAL covers all earlier groups too.
   */
  write(writes: readonly Write[], onDone: (error?: StorageError) => void, mustSync?: boolean): void;
  /** Lets SQLite commit all durable groups. Returns the writes that store.db lacks all the same. */
  commit(): readonly Write[];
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

/** A larger value fills pages of its own, which no other group shares. In the log it would only be written twice. */
const LOGGED_VALUE_BYTES_MAX = 8 * 1024;

const UNFOLDED_LOG =
  "the store still needs its redo log, as if this node had been killed: keep store.db-redo, which the next start replays";

export interface EngineOptions {
  readonly durability: Durability;
  readonly limits: Limits;
  /** Keeps the threads that read ahead out of the last pass of a checkpoint: see read-ahead/gate.ts. */
  readonly gate: Int32Array;
  /** See `World.bootId`. Without it, every hole in the redo log counts as damage. */
  readonly bootId?: string | undefined;
  readonly log?: Log | undefined;
}

type OnDone = (error?: StorageError) => void;

export class WalEngine implements StorageEngine {
  private readonly files: StoreFiles;
  private readonly durability: Durability;
  private readonly log: Log | undefined;
  private readonly transaction: OpenTransaction;
  /** The connection that writes. Its page cache stays warm. */
  private readonly written: Table;
  /** The state before the group that was written through, while the WAL is synced. */
  private readonly before: Table;
  private readonly checkpoints: Checkpointer;
  private readonly walFileBytes: number;
  private readonly ownIdentity: string;
  /** Whether free pages can be given back to the file system. In files of earlier releases they are only used again. */
  private hasAutoVacuum: boolean;
  private syncing: "redo" | "wal" | undefined;
  private isFull = false;

  constructor(dir: string, { durability, limits, gate, bootId, log }: EngineOptions) {
    const { walBytesMax } = limits;
    this.durability = durability;
    this.log = log;
    this.walFileBytes = HELD_AT_LIMITS * walBytesMax;
    this.files = openFiles(dir, this.walFileBytes, log);
    this.hasAutoVacuum = this.files.writer.pragma("auto_vacuum", { simple: true }) === INCREMENTAL;
    try {
      this.transaction = new OpenTransaction(this.files, {
        walBytesMax,
        isSynced: durability === "group",
        bootId,
        log,
      });
      this.ownIdentity = identityOf(this.files.file);
    } catch (error) {
      this.closeFiles();
      throw openErrorOf(dirname(this.files.file), error);
    }
    this.written = this.transaction.table;
    const reader = connect(this.files.file);
    reader.pragma(`cache_size = -${BEFORE_CACHE_KIB}`);
    this.before = new Table(reader);
    this.checkpoints = new Checkpointer(this.files, walBytesMax, gate, log, this.transaction);
    this.transaction.onCommit = () => {
      if (this.transaction.needsCheckpoint()) this.checkpoints.passSoon();
      this.checkpoints.onCommit(this.transaction.frames);
    };
    // A killed process may have left a long WAL; it was synced at opening.
    this.transaction.onCommit();
  }

  get isSyncing(): boolean {
    return this.syncing !== undefined;
  }

  /** Starts the thread of checkpoints now, while its files are still those of this release. */
  startThread(): void {
    this.checkpoints.startThread();
  }

  read(key: Uint8Array, isPending: boolean): Uint8Array | undefined {
    return (isPending ? this.durableEntries : this.transaction.entries).get(key);
  }

  readSmall(keys: readonly Uint8Array[]): Got[] {
    const values = this.written.getSmall(keys);
    // This is asked afterwards, because the read goes on after an error that may have rolled the transaction back.
    return this.transaction.entries === this.written ? values : keys.map(() => LEFT_OUT);
  }

  sizeOf(key: Uint8Array): number {
    return this.written.sizeOf(key);
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[] {
    const entries = this.durableEntries;
    const rows = entries.scan(from, to, rowsMax, bytesMax, order);
    // A scan goes on after some errors, and one of them may have rolled the transaction back.
    return entries === this.durableEntries ? rows : this.scan(from, to, rowsMax, bytesMax, order);
  }

  scanDigests(from: Uint8Array, to: Uint8Array, rowsMax: number, order?: ScanOrder): Uint8Array | undefined {
    const entries = this.durableEntries;
    return entries instanceof Table ? entries.scanDigests(from, to, rowsMax, order) : undefined;
  }

  write(writes: readonly Write[], onDone: OnDone, mustSync = false): void {
    this.asGroup(onDone, (end) => {
      const isLogged = !mustSync && !writes.some(skipsLog) && this.transaction.append(writes);
      if (!isLogged) this.writeThrough(writes, end, mustSync);
      else if (this.durability === "os") this.stage(writes, end);
      else this.syncLog(() => this.stage(writes, end));
    });
  }

  commit(): readonly Write[] {
    this.transaction.commitUnlessFailing();
    return this.transaction.unapplied;
  }

  tryWrite(bytes: number, onDone: OnDone): void {
    const { transaction } = this;
    const writes = [Buffer.alloc(bytes), undefined].map((value) => ({ key: TRIAL_KEY, value }));
    this.asGroup(onDone, (end) =>
      end(transaction.commit() ?? transaction.commitAlone(() => this.written.apply(writes))),
    );
  }

  missingFile(): MissingFile | undefined {
    return this.files.places.missing();
  }

  identity(): string {
    return this.ownIdentity;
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
    const logBytes = walBytes + this.transaction.logBytes();
    if (this.isFull) return { databaseBytes, logBytes, freeBytes: 0, growthBytes: Number.POSITIVE_INFINITY };
    const { pageBytes } = this.files;
    const growthBytes =
      Math.max(0, all * pageBytes - databaseBytes) +
      Math.max(0, this.walFileBytes - walBytes) +
      this.transaction.growthBytes();
    return { databaseBytes, logBytes, freeBytes: free * pageBytes, growthBytes };
  }

  canShrink(): boolean {
    return this.hasAutoVacuum && (this.sparePages() > 0 || this.isCutDue());
  }

  shrink(onDone: () => void): void {
    this.asGroup(onDone, (end) => {
      if (this.transaction.commitUnlessFailing() !== undefined) return end();
      const spare = this.sparePages();
      const stepBytes = Math.min(SHRINK_BYTES, this.walFileBytes * SHRINK_SHARE_OF_WAL);
      const pages = Math.min(spare, Math.ceil(stepBytes / this.files.pageBytes));
      if (spare <= 0) this.checkpoints.passSoon();
      // This change is not synced: the next sync of the WAL includes it.
      const error = this.transaction.commitAlone(() => (spare > 0 ? this.written.vacuum(pages) : undefined));
      // A damaged page would fail each step. Nothing has changed, and the free pages are still used again.
      if (error?.kind === "io") this.hasAutoVacuum = false;
      end();
    });
  }

  setFull(isFull: boolean): void {
    this.isFull = isFull;
    this.files.writer.pragma(`max_page_count = ${isFull ? 1 : PAGES_MAX}`);
  }

  close(onClosed: () => void): void {
    this.checkpoints.close(() =>
      this.transaction.walSyncs.whenIdle(() => {
        this.before.connection.close();
        const error = this.transaction.close();
        // Damage has its own report, and this may be the close for its rebuild.
        if (error !== undefined && !error.isDamage) this.log?.warn(UNFOLDED_LOG, { error: error.detail });
        this.closeFiles();
        onClosed();
      }),
    );
  }

  private get durableEntries(): Entries {
    return this.syncing === "wal" ? this.before : this.transaction.entries;
  }

  private closeFiles(): void {
    closeFiles(this.files);
    this.files.lock.close();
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

  /** Runs `work` when no checkpoint holds it back. It calls `end` once. */
  private asGroup(onDone: OnDone, work: (end: OnDone) => void): void {
    this.checkpoints.beforeGroup(() =>
      work((error) => {
        this.checkpoints.afterGroup();
        onDone(error);
      }),
    );
  }

  private stage(writes: readonly Write[], end: OnDone): void {
    if (this.transaction.stage(writes)) end();
    // In a transaction of its own, the group can pass some damage. If it fails there too, no replay must find it.
    else this.syncLog(() => this.writeThrough(writes, end, false));
  }

  private syncLog(onSynced: () => void): void {
    this.syncing = "redo";
    fdatasync(this.files.redoFile, (failure) => {
      if (failure !== null) throw diskBroken(this.files.file, failure);
      this.syncing = undefined;
      onSynced();
    });
  }

  private writeThrough(writes: readonly Write[], end: OnDone, mustSync: boolean): void {
    const { transaction, before } = this;
    const earlierError = transaction.commitUnlessFailing();
    if (earlierError !== undefined) return end(earlierError);
    if (!mustSync && this.durability === "os") return end(transaction.writeThrough(writes));

    before.open();
    const error = transaction.writeThrough(writes);
    const finish = () => {
      before.close();
      this.syncing = undefined;
      end(error);
    };
    if (error !== undefined) return finish();
    this.syncing = "wal";
    transaction.walSyncs.sync(finish);
  }
}

/** The log has no place for a format, which other programs read from store.db. */
function skipsLog({ value, format }: Write): boolean {
  return format !== undefined || (value !== undefined && value.length > LOGGED_VALUE_BYTES_MAX);
}
