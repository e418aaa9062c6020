/**
 * SQLite's open transaction, and the redo log that makes its groups durable meanwhile.
 *
 * Each group has the next number. It is appended to the log and then *staged* in the transaction, or else it is
 * *written through*: SQLite commits it at once, after all earlier ones. Every commit stores its position (position.ts).
 *
 * An error may roll the transaction back, with groups that were acknowledged. SQLite is then *behind*, as it is at a
 * start after a kill. The writes that it lacks are read from the log, and lie over its tables for all reads. No further
 * group is taken until SQLite has committed them.
 */
import { copyFileSync, fdatasyncSync, fstatSync, rmSync } from "node:fs";
import type { Log, StorageError, Write } from "../../../core/ports.js";
import { diskBroken, errorCode, isFailedSync } from "../errors.js";
import { renewIdentity } from "../files.js";
import { hasRedoMark } from "../format.js";
import { type StoreFiles, tryCheckpoint } from "../open.js";
import { type Entries, Table } from "../table.js";
import { CommitPace } from "./commit-pace.js";
import { leftLogOf, readLogFile } from "./left-log.js";
import { Overlay } from "./overlay.js";
import { PositionWriter, readPosition } from "./position.js";
import { recordBytesOf } from "./records.js";
import { isWritable, logFileBytes, RedoLog } from "./redo-log.js";
import { WalSyncs } from "./wal-syncs.js";

/** Each half of the log has this share of the WAL's limit, up to the most that a start should have to read. */
const HALF_SHARE_OF_WAL = 1 / 8;
const HALF_BYTES_MAX = 4 * 1024 * 1024;
/** A replay and a new log take milliseconds, so after a failure they are not tried again for every group. */
const RETRY_MS = 100;

export interface TransactionOptions {
  readonly walBytesMax: number;
  /** The id of this boot of the machine, if it is known. */
  readonly bootId?: string | undefined;
  /** Whether the caller syncs each append. */
  readonly isSynced: boolean;
  readonly log?: Log | undefined;
}

/** The largest size of the redo log of a store with this limit of its WAL. */
export function redoBytesMax(walBytesMax: number): number {
  return logFileBytes(halfBytesOf(walBytesMax));
}

function halfBytesOf(walBytesMax: number): number {
  return Math.min(HALF_BYTES_MAX, Math.ceil(walBytesMax * HALF_SHARE_OF_WAL));
}

export class OpenTransaction {
  readonly table: Table;
  readonly walSyncs: WalSyncs;
  /** The length of the WAL after the last commit. */
  frames = 0;
  /** Is called after each commit. */
  onCommit: (() => void) | undefined;
  private readonly positions: PositionWriter;
  private readonly pace: CommitPace;
  /** The log that takes groups. It is begun for the first one. */
  private redo: RedoLog | undefined;
  /** The name in the store's position, which may be that of a former process's log. */
  private name: Uint8Array | undefined;
  private lastNumber = 0;
  private committedNumber = 0;
  private behind: Overlay | undefined;
  private failure: { readonly error: StorageError; readonly untilMs: number } | undefined;
  private beginAtMs = 0;
  private timer: NodeJS.Timeout | undefined;

  /** Replays what a killed process has left in the log. */
  constructor(
    private readonly files: StoreFiles,
    private readonly options: TransactionOptions,
  ) {
    this.table = new Table(files.writer);
    this.walSyncs = new WalSyncs(files);
    this.positions = new PositionWriter(files.writer);
    this.pace = new CommitPace(files.pageBytes, options.walBytesMax);
    if (hasRedoMark(files.writer)) this.takeLeftLog();
    this.renewSnapshot();
    this.commit();
  }

  /** The durable entries, unless a group that was written through waits for its sync. */
  get entries(): Entries {
    // Even a read that fails may roll the transaction back.
    if (this.isOpen && !this.files.writer.inTransaction) this.fallBehind();
    return this.behind ?? this.table;
  }

  /** The acknowledged writes that SQLite has failed to commit. */
  get unapplied(): readonly Write[] {
    return this.behind?.writes ?? [];
  }

  /** How much the log and the WAL may grow without further groups. */
  growthBytes(): number {
    return Math.max(0, redoBytesMax(this.options.walBytesMax) - this.logBytes()) + this.pace.openBytes;
  }

  logBytes(): number {
    return fstatSync(this.files.redoFile).size;
  }

  /** Appends the next group to the log. Returns false if it has to be written through. */
  append(writes: readonly Write[]): boolean {
    const bytes = recordBytesOf(writes);
    if (bytes > halfBytesOf(this.options.walBytesMax) || this.behind !== undefined) return false;
    const redo = this.redo ?? this.beginLog();
    if (redo === undefined) return false;

    const fits = redo.fits(bytes);
    if ((this.pace.isDue || !fits) && this.commit() !== undefined) return false;
    if (!fits && !redo.turn((onSynced) => this.walSyncs.sync(onSynced))) return false;
    try {
      redo.append(this.lastNumber + 1, writes);
      return true;
    } catch (error) {
      // SQLite may still have room, and otherwise reports the failure.
      if (errorCode(error) === "") throw error;
      return false;
    }
  }

  /** Stages the group that was appended last. If that fails, its record is erased, which the caller has to sync. */
  stage(writes: readonly Write[]): boolean {
    if (this.entries === this.table && this.table.stage(writes) === undefined) {
      this.lastNumber++;
      this.pace.onStaged(writes);
      this.commitInTime();
      return true;
    }
    if (this.isOpen) this.fallBehind();
    try {
      this.redo?.withdraw();
    } catch (error) {
      // The group must not be reported as failed, because a replay would find it.
      throw diskBroken(this.files.file, error);
    }
    return false;
  }

  /** Commits all earlier groups, unless that has just failed. */
  commitUnlessFailing(): StorageError | undefined {
    const { failure } = this;
    return failure !== undefined && performance.now() < failure.untilMs ? failure.error : this.commit();
  }

  /** Commits a group that is not in the log. All earlier ones must be committed. */
  writeThrough(writes: readonly Write[]): StorageError | undefined {
    const { redo } = this;
    if (redo === undefined) return this.commitAlone(() => this.table.apply(writes));
    // The group takes a number, so that no replay puts later groups onto a store that has lost it.
    const number = this.lastNumber + 1;
    return this.commitAlone(() => {
      const error = this.table.apply(writes, () => this.positions.moveTo({ name: redo.name, number }));
      if (error === undefined) this.lastNumber = this.committedNumber = number;
      return error;
    });
  }

  /** Runs a transaction of the table that is no group. All groups must be committed. */
  commitAlone(transact: () => StorageError | undefined): StorageError | undefined {
    const error = transact();
    this.renewSnapshot();
    this.onCommit?.();
    return error;
  }

  /** Lets SQLite commit all groups. After an error it is behind. */
  commit(): StorageError | undefined {
    const { name, lastNumber: number, frames } = this;
    if (name === undefined || number === this.committedNumber) return undefined;
    const storePosition = () => this.positions.moveTo({ name, number });
    if (this.entries === this.table && this.table.commitStaged(storePosition) !== undefined) this.fallBehind();
    const error = this.behind && this.table.apply(this.behind.writes, storePosition);

    clearTimeout(this.timer);
    this.timer = undefined;
    this.failure = error && { error, untilMs: performance.now() + RETRY_MS };
    this.renewSnapshot();
    if (error === undefined) {
      this.committedNumber = number;
      this.behind = undefined;
      // A shorter WAL has begun again.
      this.pace.onCommitted(this.frames > frames ? this.frames - frames : this.frames);
    } else this.commitInTime();
    this.onCommit?.();
    return error;
  }

  /**
   * Whether a commit has found no room, so that the WAL should begin again. On a disk that takes no write at all, a
   * checkpoint could only end the process by a failed sync.
   */
  needsCheckpoint(): boolean {
    return this.failure?.error.kind === "full" && isWritable(this.files.redoFile);
  }

  /** SQLite begins the WAL again only for a writer whose snapshot is from after the checkpoint. */
  onCheckpoint(): void {
    if (!this.isOpen) this.renewSnapshot();
  }

  /** Ends the log, and the snapshot. After an error the store still needs its log, which the next start replays. */
  close(): StorageError | undefined {
    let error = this.endLog();
    this.table.close();
    if (error?.kind === "full") {
      tryCheckpoint(this.files.writer);
      error = this.endLog();
      this.table.close();
    }
    clearTimeout(this.timer);
    return error;
  }

  /** Whether SQLite's transaction has staged groups. */
  private get isOpen(): boolean {
    return this.lastNumber > this.committedNumber && this.behind === undefined;
  }

  private takeLeftLog(): void {
    const { file, writer } = this.files;
    const committed = readPosition(writer);
    const log = readLogFile(file);
    const { writes, position, fault } = leftLogOf(log, committed, this.options.bootId);
    if (fault !== undefined) {
      this.options.log?.warn(
        `the redo log ${fault}: the store may lack its last writes, so it counts as a copy; unless store.db was copied alone, check the disk`,
        { file: `${file}-redo` },
      );
      renewIdentity(file);
      if (log.length > 0) keepAside(`${file}-redo`);
    }
    if (committed === undefined || position === undefined) return;

    this.name = position.name;
    this.committedNumber = committed.number;
    this.lastNumber = position.number;
    if (position.number > committed.number) this.behind = new Overlay(this.table, writes);
  }

  /** Returns undefined while the disk takes no new log. */
  private beginLog(): RedoLog | undefined {
    const { walBytesMax, isSynced, bootId = "" } = this.options;
    if (performance.now() < this.beginAtMs) return undefined;
    this.beginAtMs = performance.now() + RETRY_MS;
    if (this.endLog() !== undefined) return undefined;

    let redo: RedoLog;
    try {
      redo = new RedoLog(this.files.redoFile, halfBytesOf(walBytesMax), isSynced ? "" : bootId);
    } catch (error) {
      if (isFailedSync(error)) throw diskBroken(this.files.file, error);
      if (errorCode(error) === "") throw error;
      return undefined;
    }
    // A release that knows no log must refuse the store before the log has any group.
    if (this.commitAndSync(() => this.table.apply([], () => this.positions.begin(redo.name)))) return undefined;
    this.name = redo.name;
    this.lastNumber = this.committedNumber = 0;
    this.redo = redo;
    return redo;
  }

  /** Folds the log into the store, and takes the mark away. The store then needs no log, even after a power cut. */
  private endLog(): StorageError | undefined {
    const { files, table } = this;
    const error = this.commit();
    if (error !== undefined || !hasRedoMark(files.writer)) return error;
    const failure = this.commitAndSync(() => table.apply([], () => this.positions.end()));
    if (failure === undefined) this.redo = this.name = undefined;
    return failure;
  }

  private commitAndSync(transact: () => StorageError | undefined): StorageError | undefined {
    const error = this.commitAlone(transact);
    try {
      if (error === undefined) fdatasyncSync(this.files.walFile);
    } catch (failure) {
      throw diskBroken(this.files.file, failure);
    }
    return error;
  }

  private fallBehind(): void {
    try {
      this.behind = new Overlay(this.table, this.redo?.readBack(this.committedNumber, this.lastNumber) ?? []);
    } catch (error) {
      // Reads would show a state from before acknowledged writes. The next start reports the log.
      throw diskBroken(this.files.file, error);
    }
  }

  private commitInTime(): void {
    this.timer ??= setTimeout(() => this.commit(), this.pace.openMs()).unref();
  }

  /** The connection has a transaction open even while nothing is staged, because each new snapshot costs file locks. */
  private renewSnapshot(): void {
    this.table.close();
    this.frames = this.table.walFrames();
    this.table.openLazily();
  }
}

/** The copy is only for an operator, so a disk without room for it does not keep the node from starting. */
function keepAside(log: string): void {
  try {
    copyFileSync(log, `${log}.unusable`);
  } catch {
    rmSync(`${log}.unusable`, { force: true });
  }
}
