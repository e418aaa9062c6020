/**
 * Checkpoints: when the write-ahead log (WAL) is copied into the database file.
 *
 * Writes continue during the first passes, so the WAL grows meanwhile, and such a pass cannot empty it. Once little is
 * left, the next group waits for one last pass, and then writes over the WAL from its start. So a group seldom waits
 * for more than a short pass. If writers are faster than the passes, they have to wait at twice the limit. The WAL is
 * never larger than that and two commits, unless another process reads the files.
 */
import { fdatasync } from "node:fs";
import type { Log } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import type { PassKind, PassResult } from "./checkpoint-pass.js";
import { CheckpointThread } from "./checkpoint-thread.js";
import { diskBroken, hasNoRoom } from "./errors.js";
import type { StoreFiles } from "./open.js";
import { WalReadAhead } from "./read-ahead/wal-read-ahead.js";

/** A frame of the WAL is a page with a header of this size. The WAL's own header comes before the first frame. */
const FRAME_HEADER_BYTES = 24;
const WAL_HEADER_BYTES = 32;
/** The last pass, for which the next group waits, starts when at most this share of the limit is left. */
const HELD_SHARE = 1 / 8;
/** When the WAL has reached the limit times this factor, no group starts before a pass has ended. */
export const HELD_AT_LIMITS = 2;
/** After this many passes, the next group waits for the last pass, however much is left: the writers are too fast. */
const PASSES_MAX = 4;

/** The writer's transaction must not span the last pass, or else SQLite does not begin the WAL again. */
export interface CheckpointedWriter {
  /** Called before the last pass of each checkpoint. */
  commit(): unknown;
  /** Called after that pass, before the next group. */
  onCheckpoint(): void;
}

/** Starts the passes, and holds back the next group while it must wait for one. */
export class Checkpointer {
  /**
   * In the phase `due`, the last pass starts when the running group ends. In the phase `held`, the last pass is
   * running, and no group may start.
   */
  private phase: "idle" | "passing" | "due" | "held" | "closed" = "idle";
  private passes = 0;
  private groupUnderWay = false;
  private heldGroup: (() => void) | undefined;
  private startAtBytes: number;
  private bytes = 0;
  /**
   * The size of the WAL when a reader, such as a backup, last kept it from being emptied. It is no sign of writers that
   * are too fast, so they need not wait for the long pass that follows that reader.
   */
  private pinnedBytes = 0;
  private readonly thread: CheckpointThread;
  private readonly walReadAhead: WalReadAhead;

  constructor(
    private readonly files: StoreFiles,
    private readonly walBytesMax: number,
    gate: Int32Array,
    private readonly log: Log | undefined,
    private readonly writer: CheckpointedWriter,
  ) {
    this.thread = new CheckpointThread({ file: files.file, gate }, (result) => this.onPass(result), log);
    this.startAtBytes = walBytesMax;
    this.walReadAhead = new WalReadAhead(files.walFile);
  }

  /** Starts the thread now. Otherwise the first checkpoint does. */
  startThread(): void {
    this.thread.start();
  }

  /** The number of bytes of the WAL that are in use. */
  walBytes(): number {
    return this.bytes;
  }

  /** Calls `start` when a group may be written: at once, or after a pass. */
  beforeGroup(start: () => void): void {
    assert(!this.groupUnderWay && this.heldGroup === undefined, "one group at a time");
    const isFull = this.phase === "passing" && this.bytes - this.pinnedBytes > HELD_AT_LIMITS * this.walBytesMax;
    if (this.phase === "held" || isFull) {
      this.heldGroup = start;
    } else {
      this.groupUnderWay = true;
      start();
    }
  }

  /** Called when a group is durable, or has failed. */
  afterGroup(): void {
    this.groupUnderWay = false;
    if (this.phase === "due") this.pass("held");
  }

  /** Called after each commit of SQLite. `frames` is the length of the WAL. */
  onCommit(frames: number): void {
    this.bytes = this.bytesOf(frames);
    this.walReadAhead.moveTo(this.bytes);
    if (this.phase !== "idle" || this.bytes <= this.startAtBytes) return;
    this.passes = 0;
    this.pass("passing");
  }

  /** Lets a pass follow the next commit, however short the WAL is. */
  passSoon(): void {
    this.startAtBytes = 0;
  }

  /** Ends the worker thread, after the running pass. */
  close(onClosed: () => void): void {
    this.phase = "closed";
    this.thread.close(onClosed);
  }

  private pass(phase: PassKind): void {
    // A pass may open the store by its path, and must not copy this WAL into another database.
    if (this.files.places.missing() !== undefined) return this.release(false);
    this.phase = phase;
    this.passes += 1;
    if (phase === "held") {
      this.writer.commit();
      this.walReadAhead.moveTo(0);
    }
    this.thread.run(phase);
  }

  private onPass({ frames, copied, error }: PassResult): void {
    // A full disk, a reader in another process and a lack of file descriptors are temporary. Any other error is not.
    const isTemporary = error === "" || hasNoRoom(error) || /BUSY|LOCKED|CANTOPEN/.test(error);
    if (!isTemporary) throw diskBroken(this.files.file, error);
    if (this.phase === "closed") return;
    if (this.phase === "held") {
      if (error.includes("CANTOPEN"))
        this.log?.warn("a checkpoint cannot open the store, so its write-ahead log grows", { error });
      this.pinnedBytes = error === "" && copied < frames ? this.bytes : 0;
      this.release(error === "" && frames === copied);
    } else {
      // SQLite syncs the database only in the last pass. Most of that work is done here, while no group waits.
      fdatasync(this.files.databaseFile, (failure) => {
        // The file may be closed by now. Closing syncs it too, and meets the same failure.
        if (this.phase === "closed") return;
        if (failure !== null) throw diskBroken(this.files.file, failure);
        this.onPassSynced(error === "" ? copied : undefined);
      });
    }
  }

  private onPassSynced(copied: number | undefined): void {
    const leftBytes = copied === undefined ? 0 : this.bytes - this.bytesOf(copied);
    const isShort = leftBytes <= this.walBytesMax * HELD_SHARE || this.passes >= PASSES_MAX;
    if (!isShort && this.heldGroup === undefined) {
      this.pass("passing");
    } else if (this.groupUnderWay) {
      this.phase = "due";
    } else {
      this.pass("held");
    }
  }

  private release(complete: boolean): void {
    this.phase = "idle";
    // After an incomplete pass the next one starts when the WAL has grown by the limit again, not after every group.
    this.startAtBytes = complete ? this.walBytesMax : this.bytes + this.walBytesMax;
    this.writer.onCheckpoint();
    const group = this.heldGroup;
    this.heldGroup = undefined;
    if (group !== undefined) this.beforeGroup(group);
  }

  private bytesOf(frames: number): number {
    return frames === 0 ? 0 : WAL_HEADER_BYTES + frames * (FRAME_HEADER_BYTES + this.files.pageBytes);
  }
}
