/**
 * Records the changes of a store for the archive (files.ts), and ends a file at each cut.
 *
 * Writes never wait for the archive. Files that cannot be written wait in memory. When they are too many, or the clock is
 * wrong, or the store was rebuilt, the run ends. The next run can be restored from the node's next backup on.
 */

import { randomBytes } from "node:crypto";
import type { ArchiveRoom, ArchiveStatus } from "../../api/reports/reports.js";
import {
  ARCHIVE_STEP_MS,
  type ArchiveConfig,
  archiveRootOf,
  FOLDER_MISSING,
  nextCutMs,
} from "../../core/config/archive.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Cancel, NodeId, World, Write } from "../../core/ports.js";
import { storedTokens } from "../../core/replica/access-tokens/token-table.js";
import type { Layout } from "../../core/ring/layout.js";
import type { SqliteStorage } from "../../machine/storage/storage.js";
import { bytesToMapKey } from "../../util/bytes.js";
import { BACKED_UP_SPACES } from "../backup-entries.js";
import { type BackedUpFile, backedUpFile } from "../backup-folder.js";
import { backupNotesIn } from "./backup-notes.js";
import { Changes } from "./changes.js";
import {
  type ArchiveFile,
  type Header,
  type Mark,
  markIn,
  markRecord,
  nodeFolderOf,
  type ReplicaSets,
} from "./files.js";
import type { FolderOptions, WriteResponse } from "./folder.js";
import type { OwnBackupsReport } from "./series.js";
import { noteStop } from "./stop-note.js";
import { ArchiveThread } from "./thread.js";

interface RecorderDeps extends Pick<World, "clock" | "meter" | "log"> {
  readonly config: ClusterConfig;
  readonly archive: ArchiveConfig;
  readonly id: NodeId;
  readonly dataDir: string;
  readonly storage: SqliteStorage;
  /** The last file of a run that this process may continue. */
  readonly last: ArchiveFile | undefined;
  /** See `Node.clockCondition`. It is undefined while the node starts. */
  clockCondition(): { readonly skewMs: number; readonly isWrong: boolean } | undefined;
  /** The layout by which the node serves reads, and whether it has all its partitions. It is undefined while it starts. */
  standing(): { readonly layout: Layout; readonly isReady: boolean } | undefined;
}

interface QueuedFile {
  readonly header: Header;
  readonly changes: Uint8Array;
}

type FileWriter = Pick<ArchiveThread, "write" | "isHung" | "close">;

const TICK_MS = 1000;
const STOP_POLL_MS = 10;
const PRUNE_EVERY_MS = 60_000;
/** A file of this size ends before its cut. */
const FILE_BYTES = 4 * 1024 * 1024;
const QUEUE_BYTES_MAX = 16 * FILE_BYTES;
/** These are the files of about a day at an idle node. */
const QUEUE_FILES_MAX = 10_000;

export class Recorder {
  /** What the folder has of the node's own backups. It is undefined until the folder was read for the present run. */
  ownBackups: OwnBackupsReport | undefined;
  /** The room on the volume, when the folder was last read. */
  room: ArchiveRoom | undefined;
  /** See `WriteResponse.realPlace`. */
  realPlace: WriteResponse["realPlace"];
  /** The folder is read again while the first of these numbers is the higher one. */
  private readonly inspections = { wanted: 1, done: 0 };
  private readonly writer: FileWriter;
  /** The file that gets the changes. It is undefined between two runs. */
  private current: Mark | undefined;
  private changes = new Changes();
  private cutMs = 0;
  private identity = "";
  private queue: QueuedFile[] = [];
  private isWriting = false;
  private isStopping = false;
  private writeError: string | undefined;
  private breakReason: string | undefined;
  private writtenUntilMs: number;
  private prunedMs: number;
  private settings: BackedUpFile | undefined;
  private revokedIds: readonly string[] = [];
  private standing: ReturnType<RecorderDeps["standing"]>;
  /** The layout of the last file of this process and run. */
  private writtenLayout: string | undefined;
  private follows: Mark | undefined;
  /** The readings of the last ticks. `aheadMs` is the wall clock minus the monotonic one, and changes with a jump. */
  private readings: { readonly skewMs: number; readonly aheadMs: number }[] = [];
  private cancelTick: Cancel = () => {};

  constructor(
    private readonly deps: RecorderDeps,
    openWriter = (options: FolderOptions): FileWriter => new ArchiveThread(options),
  ) {
    const { config, archive, id, dataDir, storage, clock, last } = deps;
    this.writer = openWriter({
      root: archiveRootOf(archive, config.nodes, id),
      nodeFolder: nodeFolderOf(config, archive, id),
      dataDir,
      diskReserveBytes: config.limits.diskReserveBytes,
      ignoresOwnBackups: !archive.hasOwnBackups,
    });
    this.writtenUntilMs = clock.wallMs();
    this.prunedMs = clock.nowMs();
    this.settings = backedUpFile(config);
    storage.onDurable = (writes) => this.record(writes);

    if (last !== undefined && nextCutMs(clock.wallMs()) >= last.endMs) {
      this.beginRun({ run: last.run, number: last.number + 1 });
      // The last file says that nothing changes before its cut. A file with an earlier end takes that back.
      if (this.cutMs === last.endMs) this.endFile(this.cutMs - 1);
    }
    this.tick();
  }

  status(): ArchiveStatus {
    const { clock, dataDir } = this.deps;
    const lagMs = Math.max(0, Math.round(clock.wallMs() - this.writtenUntilMs));
    const slowness = this.isWriting && lagMs > 2 * ARCHIVE_STEP_MS ? "its folder is slow or hung" : undefined;
    const bases = [this.ownBackups?.base, ...backupNotesIn(dataDir).map(({ mark }) => mark)];
    const hasBackup = bases.some((base) => base !== undefined && base.run === this.current?.run);
    return { lagMs, needsBackup: !hasBackup, failure: this.writeError ?? slowness ?? this.breakReason };
  }

  get run(): string | undefined {
    return this.current?.run;
  }

  /**
   * Whether a run is being recorded, and the folder has done all writes and inspections so far. Only then may a copy
   * begin: its process would inherit a file that is open on the volume, and the node would wait until that is closed.
   */
  get isFolderWorking(): boolean {
    return this.current !== undefined && this.writeError === undefined && !this.isWriting;
  }

  /** Removes what an ended copy has left unfinished, and reads the node's own backups from the folder again. */
  inspect(): void {
    this.inspections.done = 0;
    this.inspections.wanted++;
    this.writeNext();
  }

  /** Closes the store, and then writes the last file unless the folder fails. */
  close(onClosed: () => void): void {
    const { storage, clock, dataDir } = this.deps;
    this.cancelTick();
    this.readStore();
    this.isStopping = true;
    // The note would let another store at that path continue this run.
    const mayNote = storage.isInPlace;

    storage.close(() => {
      const last = this.current && { ...this.current, endMs: this.cutMs };
      this.endFile(this.cutMs);
      const awaitWrites = (): void => {
        if (this.isWriting && !this.writer.isHung) return void clock.after(STOP_POLL_MS, awaitWrites);
        if (this.queue.length > 0) this.endRun("the node has stopped before its last files were written");
        if (mayNote && last !== undefined && this.current !== undefined) noteStop(dataDir, last);
        this.queue = [];
        this.writer.close();
        onClosed();
      };
      awaitWrites();
    });
  }

  private record(writes: readonly Write[]): void {
    // The timer may be late, and a change after a cut must not get into the file before it.
    this.cutIfDue();
    if (this.current === undefined) return;
    for (const write of writes) {
      if (BACKED_UP_SPACES.includes(write.key[0] as number)) this.changes.add(bytesToMapKey(write.key), write);
    }
    if (this.changes.bytes >= FILE_BYTES) this.endFile(this.cutMs - 1);
  }

  private tick(): void {
    const { clock, meter, storage } = this.deps;
    const isClockRight = this.checkClock();
    this.cutIfDue();
    if (this.current === undefined && this.queue.length === 0 && isClockRight) {
      this.follows = markIn(storage, storage.identity());
      this.ownBackups = undefined;
      this.inspections.wanted++;
      this.beginRun({ run: `${Math.floor(clock.wallMs())}-${randomBytes(4).toString("hex")}`, number: 0 });
    }
    this.writeNext();

    const { lagMs, needsBackup } = this.status();
    meter.gauge("murmur_archive_lag_seconds", lagMs / 1000);
    meter.gauge("murmur_archive_needs_backup", Number(needsBackup));
    this.cancelTick = clock.after(TICK_MS - (clock.wallMs() % TICK_MS), () => this.tick());
  }

  /** A wrong clock would put a bad write into the file of an earlier time, so it ends the run. */
  private checkClock(): boolean {
    const { clock, config, clockCondition } = this.deps;
    const { skewMs = Number.POSITIVE_INFINITY, isWrong = false } = clockCondition() ?? {};
    const aheadMs = clock.wallMs() - clock.nowMs();
    this.readings = [...this.readings, { skewMs, aheadMs }].slice(-ARCHIVE_STEP_MS / TICK_MS);
    if (!isWrong && this.jumpMs() <= config.limits.clockSkewMsMax) return true;
    this.prunedMs = clock.nowMs();
    this.endRun("the node's clock is wrong or has jumped");
    return false;
  }

  private jumpMs(): number {
    const aheadMs = this.readings.map((reading) => reading.aheadMs);
    return Math.max(...aheadMs) - Math.min(...aheadMs);
  }

  /** Reads what the next header needs, while the store is still open. */
  private readStore(): void {
    const { storage, standing } = this.deps;
    this.revokedIds = storedTokens(storage).revokedIds;
    this.standing = standing();
    if (storage.identity() !== this.identity) this.endRun("the store was rebuilt");
  }

  private cutIfDue(): void {
    const wallMs = this.deps.clock.wallMs();
    if (this.current === undefined || wallMs < this.cutMs) return;
    this.checkClock();
    this.endFile(this.cutMs);
    this.cutMs = nextCutMs(wallMs);
  }

  private beginRun(first: Mark): void {
    const { clock, storage } = this.deps;
    this.cutMs = nextCutMs(clock.wallMs());
    this.identity = storage.identity();
    this.breakReason = undefined;
    this.writtenLayout = undefined;
    this.beginFile(first);
  }

  private endRun(reason: string): void {
    if (this.current === undefined) return;
    this.current = undefined;
    this.breakReason = reason;
    this.deps.log.warn(`the archive has a gap until this node's next backup: ${reason}`);
  }

  private beginFile(mark: Mark): void {
    const { storage } = this.deps;
    this.current = mark;
    this.changes = new Changes();
    if (this.isStopping) return;
    // If this commit fails, a backup has an earlier mark, and more files are replayed over it.
    storage.commit([markRecord(mark, this.identity)], () => {});
    storage.release();
  }

  private endFile(endMs: number): void {
    if (!this.isStopping) this.readStore();
    const queuedBytes = this.queue.reduce((sum, { changes }) => sum + changes.length, 0);
    if (queuedBytes > QUEUE_BYTES_MAX || this.queue.length > QUEUE_FILES_MAX) this.endRun("too many changes wait");
    const { current, revokedIds, settings, follows } = this;
    if (current === undefined) return;

    // A slow ping looks like skew, so the best of the recent readings counts.
    const skewMs = Math.min(...this.readings.map((reading) => reading.skewMs)) + this.jumpMs();
    const header = { ...current, endMs, skewMs: Number.isFinite(skewMs) ? skewMs : null, revokedIds, settings };
    this.queue.push({ header: { ...header, ...this.standingFields(), follows }, changes: this.changes.finish() });
    this.settings = undefined;
    this.follows = undefined;
    this.beginFile({ run: current.run, number: current.number + 1 });
    this.writeNext();
  }

  private standingFields(): Pick<Header, "standing" | "replicaSets"> {
    const { layout, isReady = false } = this.standing ?? {};
    const name = layout === undefined ? "" : `${layout.version}-${layout.digest}`;
    const replicaSets = layout !== undefined && name !== this.writtenLayout ? replicaSetsOf(layout) : undefined;
    this.writtenLayout = name;
    return { standing: { layout: name, isReady }, replicaSets };
  }

  private writeNext(): void {
    const { clock, archive } = this.deps;
    const { inspections } = this;
    const [file] = this.queue;
    if (this.isWriting) return;
    const isPruneDue = file !== undefined && !this.isStopping && clock.nowMs() - this.prunedMs >= PRUNE_EVERY_MS;
    if (isPruneDue) {
      this.prunedMs = clock.nowMs();
      // Somebody may have deleted a backup, or a file that follows it.
      inspections.wanted++;
    }
    const { wanted, done } = inspections;
    const inspect =
      wanted > done && !this.isStopping
        ? { run: this.current?.run, isFirst: done === 0, keepMs: archive.keepMs }
        : undefined;
    if (file === undefined && inspect === undefined) return;

    const keepSinceMs = isPruneDue ? clock.wallMs() - archive.keepMs : undefined;
    this.isWriting = true;
    this.writer.write({ ...file, keepSinceMs, inspect }, (response) => {
      if (response.ownBackups !== undefined && wanted === inspections.wanted) {
        inspections.done = wanted;
        this.ownBackups = response.ownBackups;
        this.room = response.room;
      }
      this.realPlace = response.realPlace;
      this.onWritten(file, response);
    });
  }

  /** After an error, the next tick tries again. */
  private onWritten(file: QueuedFile | undefined, { error, isBreak }: WriteResponse): void {
    const { log, archive, config, id } = this.deps;
    if (error !== this.writeError) {
      const folder = archiveRootOf(archive, config.nodes, id);
      const remedy =
        error === FOLDER_MISSING ? "; mount its volume, and if that is new, run `murmur archive init`" : "";
      if (error === undefined) log.info("the archive is written again");
      else log.warn(`the archive cannot be written: ${error}${remedy}`, { folder });
    }
    this.isWriting = false;
    this.writeError = error;

    if (error === undefined) {
      if (file !== undefined) {
        this.writtenUntilMs = file.header.endMs;
        this.queue.shift();
      }
      this.writeNext();
    } else if (isBreak) {
      this.queue = [];
      this.endRun(error);
    }
  }
}

function replicaSetsOf({ version, owners }: Layout): ReplicaSets {
  const distinct = (lists: ReplicaSets["owners"][number]) =>
    new Map(lists.map((replicas) => [replicas.toSorted().join(), replicas])).values();
  return { version, owners: owners.map((lists) => [...distinct(lists)]) };
}
