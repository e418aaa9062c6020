/**
 * The sweep of agreed values that are due, so that feeds learn of their end although nobody reads them.
 *
 * It finds them in the schedule of tombstone collection, in the order of their expiry. It deletes no value: it only has
 * the proposer look at the cell, whose value may have been renewed since (expire.ts). An entry goes when its record
 * changes, so one that has failed is tried again in the next pass.
 */

import { each } from "../../util/each.js";
import { busy, done, type Job, type JobStep } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { Read } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import { EXPIRY_LANE, entryIn, type Schedule, type ScheduleEntry, standsFor } from "../repair/collection/schedule.js";
import { unlessDamaged } from "../replica/damage.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { positionAfter } from "../replica/storage-keys.js";

interface ExpirySweepDeps extends Pick<SyncDeps, "jobs" | "limits" | "storage"> {
  readonly schedule: Schedule;
  readonly hybridClock: Pick<HybridClock, "nowMs">;
  /** Brings a cell to a decided state. `onEnd` is called even if that fails, unless the node stops. */
  readonly settle: (storageKey: Uint8Array, onEnd: (isDecided: boolean) => void) => void;
}

/** How many cells a pass decides at a time at first, so that clients' changes do not queue behind the sweep. */
const WIDTH_MIN = 16;
/** Each further step decides so many more, up to `scanRowsMax`, so that the sweep outruns any rate of writes. */
const WIDTH_GROWTH = 8;

export class ExpirySweep implements Job {
  readonly name = "expiry-sweep";
  readonly priority = "steady";
  private readonly job: JobRun;
  /** What the next step of this pass deals with, and the end of the pass. */
  private pass: { readonly entries: readonly ScheduleEntry[]; readonly to: Uint8Array } | undefined;
  private width = WIDTH_MIN;

  constructor(private readonly deps: ExpirySweepDeps) {
    this.job = deps.jobs.add(this);
  }

  start(): void {
    this.job.start(this.deps.limits.tombstoneCollectionIntervalMs);
  }

  nextReads(): Read[] {
    return this.pass?.entries.map(({ storageKey }) => storageKey) ?? [];
  }

  step(step: JobStep): void {
    const { schedule, storage, hybridClock, limits, settle } = this.deps;
    if (this.pass === undefined) {
      const { from, to } = schedule.dueBounds("expiry", EXPIRY_LANE, hybridClock.nowMs());
      this.width = WIDTH_MIN;
      return step.end(this.readEntries(from, to) ? busy() : done(limits.tombstoneCollectionIntervalMs));
    }
    const { entries, to } = this.pass;
    const isCurrent = entries.map((entry) =>
      unlessDamaged(() => standsFor(entry, storage.durable(entry.storageKey)), true),
    );
    const outdated = entries.filter((_, index) => !isCurrent[index]).map(({ key }) => ({ key, value: undefined }));
    if (outdated.length > 0) storage.commit(outdated, () => {});
    step.count(entries.length);
    const storageKeys = entries.filter((_, index) => isCurrent[index]).map(({ storageKey }) => storageKey);
    each(storageKeys, settle, (results: boolean[]) => {
      if (!this.job.isRunning) return;
      const hasFailed = results.length > 0 && !results.includes(true);
      this.width = hasFailed ? WIDTH_MIN : this.width + WIDTH_GROWTH;
      const hasMore = this.readEntries(positionAfter((entries.at(-1) as ScheduleEntry).key), to);
      step.end(
        hasMore
          ? busy(hasFailed ? limits.tombstoneCollectionIntervalMs : 0)
          : done(limits.tombstoneCollectionIntervalMs),
      );
    });
  }

  /** Reads the entries of the next step, and returns whether there are any. */
  private readEntries(from: Uint8Array, to: Uint8Array): boolean {
    const { schedule, storage, limits } = this.deps;
    const entries = schedule.read(() => storage.scan(from, to, Math.min(this.width, limits.scanRowsMax)).map(entryIn));
    this.pass = entries?.length ? { entries, to } : undefined;
    return this.pass !== undefined;
  }
}
