/**
 * The upkeep of this node's secondary indexes: one walk for each index that is in effect (index-walk.ts), the job of
 * the backlog (backlog-job.ts), and the deletion of the entries of all others.
 */

import { wordAt } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { busy, done, type Job, type JobStep } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import { type StepSize, scanSize } from "../jobs/step-size.js";
import type { Read, Write } from "../ports.js";
import type { ScrubOrder } from "../repair/scrub.js";
import { BACKLOG_NUMBER } from "./backlog.js";
import { BacklogJob, type BacklogJobDeps } from "./backlog-job.js";
import { ALL_INDEXES, type KeptIndex, keyAt } from "./index-entries.js";
import { definitionOf, type IndexStatus, IndexWalk, type WalkDeps } from "./index-walk.js";
import type { CountChange } from "./value-counts.js";

type UpkeepDeps = WalkDeps & Pick<BacklogJobDeps, "indexEntries">;

export class IndexUpkeep implements Job {
  readonly name = "index-drop";
  readonly priority = "yielding";
  private readonly job: JobRun;
  /** The walks by the numbers of their indexes. */
  private readonly walks = new Map<number, IndexWalk>();
  private isRunning = false;
  /** The last entry that was deleted, while there may be more. */
  private lastDeleted: Uint8Array | undefined;

  readonly backlogJob: BacklogJob;
  /** The keys of items of the backlog that were found damaged at the start. */
  private readonly damagedItems: readonly Uint8Array[];

  constructor(private readonly deps: UpkeepDeps) {
    this.job = deps.jobs.add(this);
    this.backlogJob = new BacklogJob({
      ...deps,
      onLeftToWalks: (bucket) => this.leaveToWalks(bucket),
      onEmpty: () => deps.storage.commit(this.progressOnArrays(), () => {}),
    });
    const damaged = deps.backlog.load();
    this.damagedItems = damaged ?? [];
    this.follow();
    // A record that has lost its item may lack entries.
    if (damaged?.length !== 0) this.onDoubted();
  }

  start(): void {
    this.isRunning = true;
    for (const walk of this.walks.values()) walk.start();
    const deletes = this.damagedItems.map((key) => ({ key, value: undefined }));
    if (deletes.length > 0) this.deps.storage.commit(deletes, () => {});
    this.job.start();
    this.backlogJob.start();
  }

  stop(): void {
    this.isRunning = false;
    for (const walk of this.walks.values()) walk.stop();
  }

  /** Begins to build the indexes that are new in the topology, and to delete those that it no longer has. */
  follow(): void {
    const indexes = this.deps.indexEntries.all;
    const definitions = new Set(indexes.map(definitionOf));
    const dropped = [...this.walks.values()].filter(({ index }) => !definitions.has(definitionOf(index)));
    for (const walk of dropped) {
      walk.stop();
      this.walks.delete(walk.index.number);
    }
    // The commit deletes the progress, and makes the last entries durable, so that the next step finds them.
    const deletes = dropped.map(({ index }) => ({ key: keyAt(index.number), value: undefined }));
    if (deletes.length > 0 && this.isRunning) this.deps.storage.commit(deletes, () => this.job.wake());
    const added = indexes.filter(({ number }) => !this.walks.has(number));
    for (const index of added) {
      const walk = new IndexWalk(this.deps, index, () => this.showBuilding());
      this.walks.set(index.number, walk);
      if (this.isRunning) walk.start();
    }
    if (dropped.length + added.length === 0) return;
    this.showBuilding();
    this.backlogJob.restart();
  }

  isBuilt({ number }: KeptIndex): boolean {
    return this.walks.get(number)?.isBuilt === true;
  }

  status(): IndexStatus[] {
    return [...this.walks.values()].map((walk) => walk.status());
  }

  /** See `IndexWalk.count`. */
  count({ number }: KeptIndex, change: CountChange): Write | undefined {
    return this.walks.get(number)?.count(change);
  }

  /** See `IndexWalk.doubt`. */
  doubt({ number }: KeptIndex): readonly Write[] {
    const walk = this.walks.get(number);
    return walk === undefined ? [] : [walk.doubt()];
  }

  /** See `IndexWalk.takeLeftovers`. */
  leaveToWalk({ number }: KeptIndex): readonly Write[] {
    const walk = this.walks.get(number);
    return walk === undefined ? [] : [walk.takeLeftovers()];
  }

  /** Does the same for all indexes on arrays of a bucket. */
  leaveToWalks(bucket: string): readonly Write[] {
    return this.deps.indexEntries.onArraysOf(bucket).flatMap((index) => this.leaveToWalk(index));
  }

  /** The progress of the indexes on arrays, of one bucket or of all. It also says whether there is a backlog. */
  progressOnArrays(bucket?: string): Write[] {
    const isMeant = ({ index }: IndexWalk) => index.isOnArray && (bucket ?? index.bucket) === index.bucket;
    return [...this.walks.values()].filter(isMeant).map((walk) => walk.record());
  }

  /** The store may have lost acknowledged writes, and with them entries. */
  onDoubted(): void {
    for (const walk of this.walks.values()) walk.reset();
    this.backlogJob.restart();
  }

  /**
   * Asks for a walk over every index. After a new incarnation the progress must name it, and entries may be left over. After
   * damage to the key directory, entries may be missing.
   */
  doubtAll(): void {
    const records = [...this.walks.values()].map((walk) => walk.doubt());
    if (records.length > 0 && this.isRunning) this.deps.storage.commit(records, () => {});
  }

  /** Walks through the indexes now. `onEnd` gets the number of entries that were wrong or missing. */
  run({ isCheck, bucket }: ScrubOrder, onEnd: (wrong: number) => void): void {
    const walks = [...this.walks.values()].filter(({ index }) => bucket === undefined || index.bucket === bucket);
    if (walks.length === 0) return onEnd(0);
    const runOne = (walk: IndexWalk, onWalked: (wrong: number) => void) => walk.run(isCheck, onWalked);
    each(walks, runOne, (counts) => onEnd(counts.reduce((sum, count) => sum + count, 0)));
  }

  nextReads(): Read[] {
    return this.lastDeleted === undefined ? [] : [{ from: this.lastDeleted, to: ALL_INDEXES.to, ...this.stepSize }];
  }

  /** Deletes a slice of the entries that belong to no index in effect. */
  step(step: JobStep): void {
    const deletes = this.leftOver();
    this.lastDeleted = deletes.at(-1)?.key;
    step.count(deletes.length);
    if (deletes.length === 0) step.end(done());
    else step.commit(deletes, () => busy());
  }

  private get stepSize(): StepSize {
    return this.deps.jobs.throttle.stepSize("medium", scanSize(this.deps.limits));
  }

  private leftOver(): Write[] {
    const { storage } = this.deps;
    for (let from = keyAt(BACKLOG_NUMBER + 1); ;) {
      const [first] = storage.scan(from, ALL_INDEXES.to, 1);
      if (first === undefined) return [];
      const number = wordAt(first.key, 1);
      const to = number === 2 ** 32 - 1 ? ALL_INDEXES.to : keyAt(number + 1);
      if (this.walks.has(number)) from = to;
      else return storage.scan(first.key, to, this.stepSize.rowsMax).map(({ key }) => ({ key, value: undefined }));
    }
  }

  private showBuilding(): void {
    this.deps.meter.gauge("murmur_indexes_building", [...this.walks.values()].filter(({ isBuilt }) => !isBuilt).length);
  }
}
