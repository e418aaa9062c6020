/**
 * The port Storage on SQLite, with group commit.
 *
 * Commits that come while the disk is busy are collected in the next group: one append and one sync for all of
 * them. The more writers there are, the more share the cost of a sync. Of several writes to one key in a group only the
 * last is kept: a group is atomic, so the others are never visible.
 *
 * - `latest` looks through the groups, the newest first, and then reads the engine.
 * - `durable` and `scan` read only the engine. They change a whole group at a time, just before its first callback.
 * - When a group fails, all later ones fail too, and `latest` returns to the durable state.
 */

import { join } from "node:path";
import type { FailingDisk, SlowDisk } from "../../api/reports/reports.js";
import type { Durability } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import type { Log, Meter, Read, ScanOrder, Storage, StorageError, StoreEntry, Write } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import { atEndOfPass } from "../system/end-of-pass.js";
import { HELD_AT_LIMITS } from "./checkpoint.js";
import { CommitTimer, type OnTimed } from "./commit-timer.js";
import { DiskRoom, type DiskState, limitsOnDisk, type StoreSizes } from "./disk-room.js";
import { type StorageEngine, WalEngine } from "./engine.js";
import { realDirectory } from "./files.js";
import { KnownValues } from "./known-values.js";
import { LEFT_OUT } from "./packed-gets.js";
import { PoolProbe } from "./pool-probe.js";
import { newGate } from "./read-ahead/gate.js";
import { ReadAhead } from "./read-ahead/read-ahead.js";
import { ReadTimer } from "./read-ahead/read-timer.js";
import { copyInThread, replaceWithCopy } from "./rebuild.js";
import { redoBytesMax } from "./redo/open-transaction.js";
import { SAMPLE_MS, SyncWatch } from "./sync-watch.js";
import { WriteTable } from "./write-table.js";
import { WriteWatch } from "./write-watch.js";

/**
 * The largest group, as a share of the WAL: so that one group can neither fill the WAL nor block the event loop for
 * long.
 */
const GROUP_SHARE_OF_WAL = 1 / 8;
/** How often the store measures the free room of its disk, and looks for its files. */
const DISK_POLL_MS = 500;
/** The pause between two steps of giving free pages back, which take less than a millisecond each. */
const SHRINK_PAUSE_MS = 25;
/** Beside its own bytes, an entry writes about one page into the WAL. */
const ENTRY_PAGE_BYTES = 4096;

interface OpenOptions {
  readonly dir: string;
  readonly durability: Durability;
  readonly limits: Limits;
  /** The logger for lines about a full or slow disk, and about steps that take long. */
  readonly log?: Log;
  readonly meter?: Meter;
  /** See `World.bootId`. */
  readonly bootId?: string;
  /** How many stores share the disk, this one included. Default 1. */
  readonly stores?: number;
  /**
   * Whether the store stays open for long. If so, its thread for checkpoints starts at once, not with the first
   * checkpoint.
   */
  readonly isLongLived?: boolean;
  /** Whether an application uses the thread pool of this process too. */
  readonly sharesThreads?: boolean;
}

/** Opens or creates the store in `dir`, and locks it. Throws `StorageOpenError`. */
export function openStorage(options: OpenOptions): SqliteStorage {
  const { durability, bootId, log, meter, stores = 1 } = options;
  const dir = realDirectory(options.dir);
  const limits = limitsOnDisk(dir, options.limits, stores);
  const file = join(dir, "store.db");
  const gate = newGate();
  const open = () => {
    const engine = new WalEngine(dir, { durability, limits, gate, bootId, log });
    if (options.isLongLived) engine.startThread();
    return engine;
  };
  const ahead = new ReadAhead({ file, gate, threadsMax: limits.readThreadsMax, log, meter });
  const logsBytesMax = HELD_AT_LIMITS * limits.walBytesMax + redoBytesMax(limits.walBytesMax);
  const room = new DiskRoom(dir, limits, (stores - 1) * logsBytesMax, log, meter);
  const syncs = new SyncWatch(log, meter, options.sharesThreads ? new PoolProbe(log) : undefined);
  const writes = new WriteWatch(dir, log, meter);
  return new SqliteStorage(open(), ahead, limits, { file, open, room, syncs, writes, log });
}

/** The file of the engine, the way to open it again, and the free room, the pace and the failures of its disk. */
interface StoreOnDisk {
  readonly file: string;
  readonly open: () => StorageEngine;
  readonly room: DiskRoom;
  readonly syncs: SyncWatch;
  readonly writes: WriteWatch;
  readonly log?: Log | undefined;
}

/** Commits that go to the disk together. */
class Group {
  readonly entries = new WriteTable();
  readonly callbacks: Array<(error?: StorageError) => void> = [];
  bytes = 0;
  mustSync = false;
  /** Only a group with writes of `timeCommits` is timed. */
  timer: CommitTimer | undefined;

  add(write: Write): void {
    if (write.mustSync) this.mustSync = true;
    this.bytes += bytesOf(write);
    const replaced = this.entries.put(write);
    if (replaced === undefined) return;
    this.bytes -= bytesOf(replaced);
    // The disk still has the value that the group's first write of the key replaces.
    const { replacesBytesMax } = replaced;
    if (replacesBytesMax !== write.replacesBytesMax) this.entries.put({ ...write, replacesBytesMax });
  }
}

export class SqliteStorage implements Storage {
  /** Gets the last write of each key in each group that has become durable, before any of them is acknowledged. */
  onDurable: ((writes: readonly Write[]) => void) | undefined;
  /** The groups that wait for the disk, the oldest first. Only the first one may be in the engine's hands. */
  private groups: Group[] = [];
  /** In the phase `due`, the engine gets the first group when the inputs that are ready now have run. */
  private phase: "idle" | "due" | "writing" | "rebuilding" | "closed" = "idle";
  private onClosed: (() => void) | undefined;
  private onRebuilt: ((entries: number | undefined) => void) | undefined;
  /** Whether a step of giving free pages back comes before the next group. */
  private isShrinkDue = false;
  /** Whether a trial write comes before the next group. */
  private isTrialDue = false;
  private diskPollTimer: NodeJS.Timeout | undefined;
  private readonly syncSampler: NodeJS.Timeout | undefined;
  /** Set while the work of `timeCommits` runs. */
  private onTimed: OnTimed | undefined;
  /** See `keepFileCurrent`. */
  private isFileWanted: (() => boolean) | undefined;
  private readonly known = new KnownValues();
  private readonly getTimer = new ReadTimer();
  private readonly scanTimer = new ReadTimer();

  /** Without a `store`, a rebuild does nothing, and the free room is not measured. */
  constructor(
    private engine: StorageEngine,
    /** The read-ahead is public for tests, which tell it of slow reads. */
    readonly ahead: ReadAhead,
    private readonly limits: Limits,
    private readonly store?: StoreOnDisk,
  ) {
    if (store === undefined) return;
    this.watchDisk(store);
    const sample = () => store.syncs.sample(performance.now(), !this.engine.isSyncing);
    this.syncSampler = setInterval(sample, SAMPLE_MS).unref();
  }

  latest(key: Uint8Array, isPopular = false): Uint8Array | undefined {
    const { groups, known } = this;
    for (let index = groups.length - 1; index >= 0; index--) {
      const write = groups[index]?.entries.get(key);
      if (write !== undefined) return write.value;
    }
    if (!isPopular) {
      const prefetched = known.takePrefetched(key);
      return prefetched === LEFT_OUT ? this.read(key, false) : prefetched;
    }
    const popular = known.popularOf(key);
    if (popular !== undefined) return popular.value;
    const value = this.read(key, false);
    known.onPopularRead(key, value);
    return value;
  }

  /** While reads wait for the disk, each is timed by itself, and one statement for all would save next to nothing. */
  prefetch(keys: readonly Uint8Array[]): void {
    if (this.engine.readSmall === undefined || this.isSlow()) return;
    this.getTimer.start();
    const values = this.engine.readSmall(keys);
    this.ahead.onGets(keys, this.getTimer.stop(keys.length, 0));
    this.known.onPrefetched(keys, values);
  }

  durable(key: Uint8Array): Uint8Array | undefined {
    const isPending = this.phase === "writing" && this.groups[0]?.entries.get(key) !== undefined;
    return this.read(key, isPending);
  }

  scan(
    from: Uint8Array,
    to: Uint8Array,
    rowsMax: number,
    bytesMax = Number.POSITIVE_INFINITY,
    order?: ScanOrder,
  ): StoreEntry[] {
    assert(Number.isSafeInteger(rowsMax) && rowsMax >= 0, "a scan needs a limit of rows");
    this.scanTimer.start();
    const entries = this.engine.scan(from, to, rowsMax, bytesMax, order);
    const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
    this.ahead.onScan(order === "descending" ? to : from, this.scanTimer.stop(entries.length, bytes));
    return entries;
  }

  scanDigests(from: Uint8Array, to: Uint8Array, rowsMax: number, order?: ScanOrder): Uint8Array | undefined {
    return this.engine.scanDigests?.(from, to, rowsMax, order);
  }

  sizeOf(key: Uint8Array): number {
    return this.isSlow(key) ? 0 : (this.engine.sizeOf?.(key) ?? 0);
  }

  isSlow(read?: Read): boolean {
    return this.ahead.isSlow(read) && this.phase !== "closed";
  }

  readAhead(reads: readonly Read[], onCached: () => void): boolean {
    return this.isSlow() && this.ahead.read(reads, () => this.phase === "closed" || onCached());
  }

  commit(batch: readonly Write[], onDone: (error?: StorageError) => void): void {
    assert(this.phase !== "closed", "commit after close");
    const group = this.groupFor(batch);
    const entriesBefore = group.entries.size;
    for (const write of batch) group.add(write);
    group.callbacks.push(onDone);
    this.store?.room.endBatch();

    if (this.onTimed === undefined || group.entries.size === entriesBefore) return;
    group.timer ??= new CommitTimer();
    group.timer.count(this.onTimed, group.entries.size - entriesBefore);
  }

  timeCommits(work: () => void, onTimed: OnTimed): void {
    const outer = this.onTimed;
    this.onTimed = onTimed;
    try {
      work();
    } finally {
      this.onTimed = outer;
    }
  }

  release(): void {
    this.known.forgetPrefetched();
    if (this.phase !== "idle") return;
    if (this.onRebuilt !== undefined) return this.beginRebuild(this.onRebuilt);
    if (this.isTrialDue && this.store !== undefined) return this.tryWrite(this.store);
    if (this.isShrinkDue) return this.shrink();
    if (this.groups.length === 0) return;
    this.phase = "due";
    // The write waits, so that the turns of other sockets that are ready now can join this group.
    atEndOfPass("storage", () => this.writeFirst());
  }

  rebuild(onDone: (entries: number | undefined) => void): void {
    assert(this.onRebuilt === undefined, "one rebuild at a time");
    this.onRebuilt = onDone;
  }

  keepFileCurrent(isWanted: () => boolean): boolean {
    this.isFileWanted = isWanted;
    return this.engine.commit().length === 0;
  }

  get file(): string | undefined {
    return this.store?.file;
  }

  get disk(): DiskState {
    return this.store?.room.state ?? "ok";
  }

  get slowDisk(): SlowDisk | undefined {
    return this.store?.syncs.trouble;
  }

  get failingDisk(): FailingDisk | undefined {
    return this.store?.writes.trouble;
  }

  /** Whether the path of the store leads to the files that are open. It is valid until the store is closed. */
  get isInPlace(): boolean {
    return this.engine.missingFile() === undefined;
  }

  /** See `DiskRoom.roomBytes`. */
  get roomBytes(): number | undefined {
    return this.store?.room.roomBytes;
  }

  identity(): string {
    return this.engine.identity();
  }

  get format(): number {
    return this.engine.format();
  }

  claimRoom(bytes: number): boolean {
    return this.store === undefined || this.store.room.claim(bytes, this.measure);
  }

  spareBytes(): number | undefined {
    return this.store?.room.spareBytes;
  }

  /** Bytes of keys and values that wait for the disk, each key once. */
  pendingBytes(): number {
    return this.groups.reduce((sum, group) => sum + group.bytes, 0);
  }

  /** The bytes of the WAL that are not in the database file yet. */
  walBytes(): number {
    return this.engine.walBytes();
  }

  /** Finishes pending commits, runs a checkpoint, closes the files and releases the lock. `onClosed` comes later. */
  close(onClosed: () => void): void {
    assert(this.onClosed === undefined, "close is called once");
    this.onClosed = onClosed;
    // A barrier: closes after all pending commits, or at once if there are none.
    this.commit([], () => {});
    this.release();
  }

  /** For tests: with `true` the file cannot grow, as on a full disk. */
  setFull(isFull: boolean): void {
    this.engine.setFull(isFull);
    this.store?.room.update(this.measure());
  }

  private read(key: Uint8Array, isPending: boolean): Uint8Array | undefined {
    this.getTimer.start();
    const value = this.engine.read(key, isPending);
    this.ahead.onGet(key, this.getTimer.stop(1, value?.length ?? 0));
    return value;
  }

  /**
   * Closes the engine. The threads that read ahead end first, because only the last connection to a store removes its
   * WAL.
   */
  private closeEngine(onClosed: () => void): void {
    this.ahead.pause((resume) =>
      this.engine.close(() => {
        onClosed();
        resume();
      }),
    );
  }

  private groupFor(batch: readonly Write[]): Group {
    const last = this.groups.at(-1);
    // A barrier has no entries: it may even join the group that is being written.
    if (last !== undefined && batch.length === 0) return last;
    const isOpen = last !== undefined && !(this.phase === "writing" && this.groups.length === 1);
    if (isOpen && this.hasRoom(last, batch)) return last;
    const group = new Group();
    this.groups.push(group);
    return group;
  }

  private hasRoom(group: Group, batch: readonly Write[]): boolean {
    return (
      group.entries.size + batch.length <= this.limits.commitRowsMax &&
      group.bytes < this.limits.walBytesMax * GROUP_SHARE_OF_WAL
    );
  }

  private writeFirst(): void {
    const group = this.groups[0];
    assert(group !== undefined, "there is a group to write");
    this.phase = "writing";
    group.timer?.start();
    const refusal = this.store?.writes.refusal;
    if (group.entries.size === 0) this.onWritten(undefined);
    else if (refusal !== undefined) this.onWritten(refusal);
    else this.engine.write(group.entries.writes, (error) => this.onWritten(error), group.mustSync);
    group.timer?.stop();
    this.watchIfWaiting();
  }

  /** Work that the engine has finished at once has needed no sync, and says nothing about the disk. */
  private watchIfWaiting(): void {
    if (this.phase === "writing") this.store?.syncs.onBegin();
  }

  private onWritten(error: StorageError | undefined): void {
    this.store?.syncs.onEnd();
    if (this.isFileWanted?.()) this.engine.commit();
    const written = this.groups[0];
    written?.timer?.start();
    const done = error === undefined ? this.groups.splice(0, 1) : this.groups.splice(0);
    this.phase = "idle";
    if (error === undefined && written !== undefined) this.known.onWritten(written.entries);
    else this.known.forgetAll();
    if (error === undefined) for (const { entries } of done) this.onDurable?.(entries.writes);
    else if (written !== undefined) this.noteFailure(error, written);
    for (const group of done) for (const onDone of group.callbacks) onDone(error);
    written?.timer?.report(written.entries.size);
    this.proceed();
  }

  private noteFailure(error: StorageError, { bytes, entries, callbacks }: Group): void {
    const pagesBytes = Math.min(entries.size * ENTRY_PAGE_BYTES, this.limits.walBytesMax * GROUP_SHARE_OF_WAL);
    this.store?.writes.onFailed(error, Math.ceil(bytes + pagesBytes), callbacks.length);
  }

  /** Writes the next group, or closes if that was requested and no group waits. */
  private proceed(): void {
    this.release();
    if (this.phase !== "idle" || this.onClosed === undefined) return;
    this.phase = "closed";
    clearTimeout(this.diskPollTimer);
    clearInterval(this.syncSampler);
    this.closeEngine(this.onClosed);
  }

  /** Looks at the free room and the files from time to time. Trial writes and shrinking go between the groups. */
  private watchDisk(store: StoreOnDisk): void {
    const { room, writes } = store;
    this.known.forgetAll();
    room.endBatch();
    room.update(this.measure());
    writes.onFiles(this.engine.missingFile());
    this.isTrialDue = writes.isTrialDue(performance.now());
    this.isShrinkDue = writes.trouble === undefined && this.engine.canShrink();
    this.diskPollTimer = setTimeout(
      () => this.watchDisk(store),
      this.isShrinkDue ? SHRINK_PAUSE_MS : DISK_POLL_MS,
    ).unref();
    if (this.isShrinkDue || this.isTrialDue) this.release();
  }

  private readonly measure = (): StoreSizes => {
    const space = this.engine.sizes();
    return { ...space, growthBytes: space.growthBytes + this.pendingBytes() };
  };

  private shrink(): void {
    this.isShrinkDue = false;
    this.betweenGroups((onDone) => this.engine.shrink(onDone));
  }

  private tryWrite({ room, writes }: StoreOnDisk): void {
    this.isTrialDue = false;
    this.betweenGroups((onDone) => {
      const onTried = (error?: StorageError) => {
        writes.onTrial(error, performance.now());
        onDone();
      };
      if (writes.refusal !== undefined) return onTried(writes.refusal);
      // A full disk is reported as such, and a large trial would take the room that is kept for deletes.
      this.engine.tryWrite(room.state === "full" ? 1 : writes.trialBytes, onTried);
    });
  }

  private betweenGroups(work: (onDone: () => void) => void): void {
    this.phase = "writing";
    work(() => {
      this.store?.syncs.onEnd();
      this.phase = "idle";
      this.proceed();
    });
    this.watchIfWaiting();
  }

  private beginRebuild(onDone: (entries: number | undefined) => void): void {
    const { store } = this;
    this.phase = "rebuilding";
    const finish = (entries: number | undefined) => {
      this.onRebuilt = undefined;
      this.phase = "idle";
      onDone(entries);
      this.proceed();
    };
    // A rebuild reads the store by its path, and closes the old files, which may be the last copy of their records.
    if (store === undefined || this.engine.missingFile() !== undefined) {
      setImmediate(() => finish(undefined));
      return;
    }
    copyInThread({ file: store.file, unapplied: this.engine.commit() }, (copied) => {
      if ("error" in copied) {
        store.log?.warn("the records could not be copied into a new file", { file: store.file, error: copied.error });
        return finish(undefined);
      }
      if (this.engine.missingFile() !== undefined) return finish(undefined);
      this.closeEngine(() => {
        const isReplaced = replaceWithCopy(store.file);
        if (!isReplaced)
          store.log?.warn("the new file is not used: another process, such as a backup, reads the old one");
        this.engine = store.open();
        this.known.forgetAll();
        finish(isReplaced ? copied.rows : undefined);
      });
    });
  }
}

function bytesOf({ key, value }: Write): number {
  return key.length + (value?.length ?? 0);
}
