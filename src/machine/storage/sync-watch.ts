/**
 * Notices a slow or hung disk, by how long groups wait for their sync, or for a checkpoint before it.
 *
 * The watch takes samples, and times no sync. So a write costs no reading of the clock, and a busy or paused process does
 * not blame its disk: between two samples, the event loop has had the chance to end the sync.
 */
import type { SlowDisk } from "../../api/reports/reports.js";
import type { Log, Meter } from "../../core/ports.js";
import type { PoolProbe } from "./pool-probe.js";

/** A sync is overdue if two samples meet it, which is certain from twice this time on. */
export const SAMPLE_MS = 100;
/** Of a longer time between two samples, the rest is the process's own standstill. */
const SAMPLE_GAP_MS_MAX = 1000;
/** Healthy disks have single outliers, so it takes this many overdue syncs in a row, or one that has stalled. */
const OVERDUE_SYNCS_MIN = 3;
/** A sync of this length outlasts a write with the default timeout. */
export const STALLED_SYNC_MS = 2000;
const HUNG_MS = 5000;
/** How long a disk counts as slow after its last overdue sync: if a quick one has followed, and if none has. */
const RECOVERY_MS = { proven: 2000, idle: 10_000 };

export class SyncWatch {
  /** Undefined while the disk keeps up. */
  trouble: SlowDisk | undefined;
  /** The number of syncs that have ended, which also identifies the running one. */
  private ended = 0;
  private isRunning = false;
  private last = { atMs: 0, sync: -1, ageMs: 0 };
  /** The latest overdue sync. `earlierMs` is the age that the one right before it has reached, if that was overdue. */
  private overdue = { atMs: 0, sync: -1, ageMs: 0, earlierMs: 0, inARow: 0 };

  constructor(
    private readonly log?: Log,
    private readonly meter?: Pick<Meter, "gauge">,
    /** Only for a node that shares its threads. Otherwise a full pool is itself a sign of a hung disk. */
    private readonly pool?: PoolProbe,
  ) {}

  onBegin(): void {
    this.isRunning = true;
  }

  onEnd(): void {
    if (this.isRunning) this.ended++;
    this.isRunning = false;
  }

  /** To be called every `SAMPLE_MS`. `isHeld` says that the group still waits for a checkpoint before its own sync. */
  sample(nowMs: number, isHeld = false): void {
    const { last, overdue, ended } = this;
    const waitsForDisk = this.isRunning && (this.pool?.hasThread(2 * ended + Number(isHeld), nowMs) ?? true);
    const isOverdue = waitsForDisk && last.sync === ended;
    last.ageMs = isOverdue ? last.ageMs + Math.min(nowMs - last.atMs, SAMPLE_GAP_MS_MAX) : 0;
    last.sync = waitsForDisk ? ended : -1;
    last.atMs = nowMs;
    if (isOverdue) return this.onOverdue();
    if (this.trouble === undefined) return;

    const hasQuickSync = ended > overdue.sync + 1;
    const hasRecovered = nowMs - overdue.atMs >= (hasQuickSync ? RECOVERY_MS.proven : RECOVERY_MS.idle);
    this.report(hasRecovered ? undefined : { ...this.trouble, state: "slow" });
  }

  private onOverdue(): void {
    const { last, overdue } = this;
    if (last.sync === overdue.sync) this.overdue = { ...overdue, ...last };
    else if (last.sync !== overdue.sync + 1) this.overdue = { ...last, earlierMs: 0, inARow: 1 };
    else this.overdue = { ...last, earlierMs: overdue.ageMs, inARow: overdue.inARow + 1 };

    const { ageMs, earlierMs, inARow } = this.overdue;
    if (this.trouble === undefined && inARow < OVERDUE_SYNCS_MIN && ageMs < STALLED_SYNC_MS) return;
    // On average, the samples miss half of an interval at each end of a sync.
    const syncMs = Math.round(Math.max(ageMs, earlierMs) + SAMPLE_MS);
    this.report({ state: ageMs >= HUNG_MS ? "hung" : "slow", syncMs });
  }

  private report(trouble: SlowDisk | undefined): void {
    const { log, trouble: before } = this;
    this.trouble = trouble;
    this.meter?.gauge("murmur_disk_slow_sync_seconds", (trouble?.syncMs ?? 0) / 1000);
    if (trouble === undefined) return log?.info("the disk has no slow syncs any more");

    const facts = { syncMs: trouble.syncMs };
    if (trouble.state === "hung" && before?.state !== "hung") {
      const sentence = "the disk hangs: this node stores no writes until its sync ends; check the disk";
      (log?.error ?? log?.warn)?.call(log, sentence, facts);
    } else if (before === undefined) {
      log?.warn("the disk is slow: writes wait for its syncs; check the disk, and what else uses it", facts);
    }
  }
}
