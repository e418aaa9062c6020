/**
 * Fills a new generation of the schedule (schedule.ts): deletes the earlier ones, and reads the records that this node
 * leads once. After a restart it goes on where it was.
 *
 * Where the disk cannot be read, the walk leaves a *gap*, which may hold sound records too. No repair writes those, so
 * the walk reads each gap again until it can. A restart forgets the gaps: their records then wait for the next generation.
 */

import { compareBytes } from "../../../util/bytes.js";
import { blocked, busy, done, idle, type Job, type JobStep, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import { type StepSize, scanSize } from "../../jobs/step-size.js";
import type { Read, Storage, StoreEntry, Write } from "../../ports.js";
import { unlessDamaged } from "../../replica/damage.js";
import { entriesGoneAfterMs } from "../../replica/entry-age.js";
import { readSlice, shareOfWalk } from "../../replica/slice.js";
import { ALL_RECORDS, isStorageKey, partitionBounds, partitionIn, placementIn } from "../../replica/storage-keys.js";
import type { SyncDeps } from "../blocks.js";
import { ENTRY_BYTES, type Schedule } from "./schedule.js";

export interface ScheduleWalkDeps extends Pick<SyncDeps, "jobs" | "ring" | "limits"> {
  readonly storage: Pick<Storage, "scan" | "claimRoom">;
  readonly schedule: Schedule;
}

interface Gap {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

/** The pause after a gap that still cannot be read, as a share of the wait between the votes. A failing disk reads slowly. */
const GAP_RETRY_SHARE = 1 / 4;

export class ScheduleWalk implements Job {
  readonly name = "tombstone-search";
  readonly priority = "yielding";
  private readonly job: JobRun;
  private gaps: Gap[] = [];

  constructor(private readonly deps: ScheduleWalkDeps) {
    this.job = deps.jobs.add(this);
    deps.schedule.onGeneration = () => {
      this.gaps = [];
      if (this.job.isRunning) this.start();
    };
  }

  /** The first commit also makes those records durable that were written without an entry of this generation. */
  start(): void {
    const { progress } = this.deps.schedule;
    this.job.startWith((step) => (this.isComplete ? step.end(idle()) : step.commit([progress.record()], () => busy())));
  }

  shareDone(): number {
    return this.isComplete ? 1 : shareOfWalk(this.deps.schedule.progress.walkedTo, this.deps.ring.placements);
  }

  nextReads(): Read[] {
    const { schedule } = this.deps;
    const bounds = [...schedule.abandonedBounds(), { from: schedule.progress.walkedTo, to: ALL_RECORDS.to }];
    return bounds.map((each) => ({ ...each, ...this.stepSize }));
  }

  step(step: JobStep): void {
    const deletes = this.abandoned().map(({ key }) => ({ key, value: undefined }));
    if (deletes.length > 0) return step.commit(deletes, () => busy());
    if (!this.isComplete) return this.walkOn(step);
    const [gap] = this.gaps;
    if (gap === undefined) step.commit([this.deps.schedule.progress.record()], () => done());
    else this.readAgain(step, gap);
  }

  private walkOn(step: JobStep): void {
    const { storage, schedule } = this.deps;
    const { progress } = schedule;
    const { entries, next, gapFrom } = readSlice(storage, progress.walkedTo, ALL_RECORDS.to, this.stepSize);
    this.addEntries(step, entries, () => {
      if (gapFrom !== undefined) this.gaps.push({ from: gapFrom, to: next ?? ALL_RECORDS.to });
      progress.walkedTo = next === undefined ? ALL_RECORDS.to : this.nextLed(next);
    });
  }

  /** Reads a slice of the first gap. One that is still unreadable goes behind the others. */
  private readAgain(step: JobStep, gap: Gap): void {
    const { entries, next, gapFrom } = readSlice(this.deps.storage, gap.from, gap.to, this.stepSize);
    const others = this.gaps.slice(1);
    if (gapFrom !== undefined) {
      this.gaps = [...others, gap];
      return step.end(done(GAP_RETRY_SHARE * entriesGoneAfterMs(this.deps.limits)));
    }
    this.addEntries(step, entries, () => {
      this.gaps = next === undefined ? others : [{ from: next, to: gap.to }, ...others];
    });
  }

  private addEntries(step: JobStep, stored: readonly StoreEntry[], onAdded: () => void): void {
    const { storage, schedule, limits } = this.deps;
    const entries = stored.flatMap((record) => this.entryOf(record) ?? []);
    if (!entries.every(() => storage.claimRoom(ENTRY_BYTES)))
      return step.end(blocked(UNTIL_WRITABLE, limits.recordRepairRetryMs));
    step.count(stored.length);
    step.commit([...entries, schedule.progress.record()], () => {
      onAdded();
      return busy();
    });
  }

  private get stepSize(): StepSize {
    return this.deps.jobs.throttle.stepSize("light", scanSize(this.deps.limits));
  }

  private get isComplete(): boolean {
    return this.deps.schedule.isWalked;
  }

  /** Records that cannot be read stay until the store is rebuilt, which begins another generation. */
  private abandoned(): StoreEntry[] {
    const { storage, schedule } = this.deps;
    const { rowsMax, bytesMax } = this.stepSize;
    return schedule
      .abandonedBounds()
      .flatMap(({ from, to }) => unlessDamaged(() => storage.scan(from, to, rowsMax, bytesMax), []));
  }

  private entryOf({ key: storageKey, value: record }: StoreEntry): Write | undefined {
    const { schedule } = this.deps;
    return isStorageKey(storageKey)
      ? schedule.entryFor(storageKey, record, schedule.dueOf(storageKey, record))
      : undefined;
  }

  /** The first position from this one on with records that this node leads: it leads only a few of the partitions. */
  private nextLed(position: Uint8Array): Uint8Array {
    const { ring, schedule } = this.deps;
    let first = partitionIn(position, ring.partitions);
    for (let placement = placementIn(position); placement < ring.placements; placement++, first = 0) {
      for (let partition = first; partition < ring.partitions; partition++) {
        if (!schedule.leads(placement, partition)) continue;
        const { from } = partitionBounds(placement, ring.partitions, partition);
        return compareBytes(from, position) > 0 ? from : position;
      }
    }
    return ALL_RECORDS.to;
  }
}
