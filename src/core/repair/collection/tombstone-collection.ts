/**
 * Tombstone collection: deletes tombstones and expired values for good, once all replicas of a record agree.
 *
 * This job works off the schedule (schedule.ts) in rounds. A round takes entries and batches that are due, holds their
 * votes side by side (votes.ts), and stores what is left in one commit. A round that a crash interrupts is made again.
 *
 * Most of the work is done by the replicas, where no throttle sees it, so the job sets its own pace. While it keeps up,
 * one vote is under way for a quarter of the time. The further it is behind, the more votes are, until the backlog
 * shrinks.
 */

import { each } from "../../../util/each.js";
import { jitter } from "../../../util/seeded-random.js";
import { blocked, busy, done, type Job, type JobStep, type Outcome, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import type { Priority } from "../../jobs/throttle.js";
import type { Read, Write } from "../../ports.js";
import { entriesGoneAfterMs } from "../../replica/entry-age.js";
import { positionAfter } from "../../replica/storage-keys.js";
import { isAtRest } from "../../replica/tombstones.js";
import type { SyncDeps } from "../blocks.js";
import { type Batch, batchIn, deadRecordsIn, putBatch } from "./batch.js";
import { DeadRecords, type GrowthCause } from "./dead-records.js";
import { entryIn, type Lane, type ScheduleDeps, type ScheduleEntry, timeInKey } from "./schedule.js";
import { secondVoteMs, type VoteResult, Votes, type VotesDeps } from "./votes.js";

export type TombstoneCollectionDeps = VotesDeps &
  Pick<ScheduleDeps, "isClockCompared"> &
  Pick<SyncDeps, "clock" | "random" | "isAlive" | "jobs">;

/** The records of one vote. `lagMs` says for how long they have been due. */
type Task = { readonly lane: Lane; readonly lagMs: number } & (
  | { readonly entries: readonly ScheduleEntry[] }
  | { readonly batch: Batch; readonly key: Uint8Array }
);

/** The jitter of the pause after a round that has left nothing due. */
export const COLLECT_INTERVAL_SPREAD = 0.2;
/** The most records of one vote. Each replica reads them in one turn, while its requests wait. */
const VOTE_RECORDS = 128;
/** A small vote still takes its messages and commits, so it counts as this share of a full one. */
const VOTE_SHARE_MIN = 1 / 16;
/** The pace is how many votes of each kind are under way on average. The highest outnumbers the requests that a node admits. */
const PACE_MIN = 1 / 4;
const PACE_MAX = 64;
/** From this pace on, rounds no longer wait for the throttle. */
const URGENT_PACE = 4;
/** The longest pause before a failed vote is held again, as a share of the wait between the votes. */
const RETRY_SHARE_MAX = 1 / 4;
/** While records wait, a kill loses no more of the running time than this, or than this share of the wait. */
const SAVE_MS_MAX = 60_000;
const SAVE_SHARE = 1 / 8;

export class TombstoneCollection implements Job {
  readonly name = "tombstone-collection";
  readonly deadRecords: DeadRecords;
  private readonly job: JobRun;
  private readonly votes: Votes;
  private pace = PACE_MIN;
  /** Since when each round has left something due. */
  private behindSinceMs: number | undefined;
  /** Each round begins with another lane. */
  private rounds = 0;

  constructor(private readonly deps: TombstoneCollectionDeps) {
    this.deadRecords = new DeadRecords(deps);
    this.votes = new Votes(deps);
    this.job = deps.jobs.add(this);
  }

  get priority(): Priority {
    return this.pace >= URGENT_PACE ? "urgent" : "steady";
  }

  start(): void {
    this.job.start();
  }

  stop(): void {
    this.job.stop();
    this.deps.storage.commit([this.deps.schedule.progress.record()], () => {});
  }

  /** The heads of the queues are read all the time, so they are cached. Each vote reads ahead for its own records. */
  nextReads(): Read[] {
    return [];
  }

  step(step: JobStep): void {
    const { schedule, clock } = this.deps;
    schedule.follow();
    const begunMs = clock.nowMs();
    const { generation } = schedule.progress;
    const { tasks, isAll } = schedule.read(() => this.dueTasks()) ?? { tasks: [], isAll: true };
    this.setPace(tasks, isAll);
    if (tasks.length === 0 && !this.isSaveDue()) return step.end(this.outcomeAfter(undefined, undefined));
    const hold = (task: Task, onResult: (result: VoteResult) => void) => this.hold(task, onResult);
    each(tasks, hold, (results) => {
      if (!this.job.isRunning) return;
      if (generation !== schedule.progress.generation) return step.end(busy());
      const taken = tasks.reduce((sum, task, index) => sum + takenBy(task, results[index] as VoteResult), 0);
      const hasMore = !isAll || taken < tasks.flatMap(recordsOf).length;
      step.count(taken);
      const cause = tasks.length === 0 ? undefined : this.causeIn(results, taken);
      this.store(step, tasks, results, () => this.outcomeAfter(cause, hasMore ? clock.nowMs() - begunMs : undefined));
    });
  }

  /** What keeps some or all lanes from voting. */
  private obstacle(): { readonly cause: GrowthCause; readonly until: string } | undefined {
    const { ring, entryAges, schedule, isAlive } = this.deps;
    if (!isAtRest(ring.topology)) return { cause: "layout", until: "the change of the layout has ended" };
    if (entryAges.isClockOff) return { cause: "clock", until: "the clock of this node is right" };
    const down = schedule.lanes.flatMap(({ replicas }) => replicas).find((replica) => !isAlive(replica));
    return down === undefined ? undefined : { cause: "node-down", until: `${down} is up` };
  }

  /** As many due batches as the pace allows, and as many due entries. Throws StorageDamage. */
  private dueTasks(): { tasks: Task[]; isAll: boolean } {
    const { schedule, ring, entryAges, isAlive } = this.deps;
    // Nobody else votes on the records of a sole replica, so a wrong clock at its start would strip living values.
    if (!this.deps.isClockCompared()) return { tasks: [], isAll: true };
    this.deadRecords.countDue(Math.ceil(this.pace));
    if (entryAges.isClockOff) return { tasks: [], isAll: true };
    const open = isAtRest(ring.topology) ? schedule.lanes.filter(({ replicas }) => replicas.every(isAlive)) : [];
    const first = this.rounds++ % Math.max(1, open.length);
    const lanes = [...open.slice(first), ...open.slice(0, first)];
    const tasks: Task[] = [];
    let isAll = true;
    for (const due of [this.dueBatches(lanes), this.dueEntries(lanes)]) {
      let votesLeft = Math.ceil(this.pace);
      for (const task of due) {
        tasks.push(task);
        votesLeft -= Math.max(VOTE_SHARE_MIN, recordsOf(task).length / this.voteRecords);
        if (votesLeft <= 0) break;
      }
      isAll &&= votesLeft > 0;
    }
    return { tasks, isAll };
  }

  private *dueBatches(lanes: readonly Lane[]): Iterable<Task> {
    const { schedule, storage } = this.deps;
    const nowMs = schedule.progress.runningMs();
    for (const lane of lanes) {
      const { from, to } = schedule.dueBounds("batch", lane.number, nowMs);
      for (
        let [record] = storage.scan(from, to, 1);
        record;
        [record] = storage.scan(positionAfter(record.key), to, 1)
      ) {
        yield { lane, batch: batchIn(record), key: record.key, lagMs: nowMs - timeInKey(record.key) };
      }
    }
  }

  private *dueEntries(lanes: readonly Lane[]): Iterable<Task> {
    const { schedule, storage, entryAges } = this.deps;
    const { passedMs } = entryAges;
    for (const lane of lanes) {
      const { from, to } = schedule.dueBounds("vote", lane.number, passedMs);
      const entriesFrom = (position: Uint8Array) => storage.scan(position, to, this.voteRecords).map(entryIn);
      let entries = entriesFrom(from);
      // The entries that were counted may have gone with writes of their records.
      if (entries.length < this.voteRecords) this.deadRecords.onTaken(lane, Number.POSITIVE_INFINITY);
      for (let last = entries.at(-1); last !== undefined; last = entries.at(-1)) {
        yield { lane, entries, lagMs: passedMs - last.atMs };
        entries = entries.length < this.voteRecords ? [] : entriesFrom(positionAfter(last.key));
      }
    }
  }

  private get voteRecords(): number {
    return Math.min(VOTE_RECORDS, this.deps.limits.scanRowsMax);
  }

  /** The pace is highest when the job is behind by the wait between the votes, so that dead records have doubled. */
  private setPace(tasks: readonly Task[], isAll: boolean): void {
    const { clock, limits, meter } = this.deps;
    const lagMs = Math.max(0, ...tasks.map((task) => task.lagMs));
    meter.gauge("murmur_tombstone_lag_seconds", lagMs / 1000);
    this.behindSinceMs = isAll ? undefined : (this.behindSinceMs ?? clock.nowMs());
    // After an outage all is overdue at once. The pace rises gradually then too, because a low one may be enough.
    const behindMs = Math.min(lagMs, clock.nowMs() - (this.behindSinceMs ?? clock.nowMs()));
    this.pace = Math.min(PACE_MAX, PACE_MIN + (PACE_MAX * behindMs) / entriesGoneAfterMs(limits));
  }

  private hold(task: Task, onResult: (result: VoteResult) => void): void {
    const { storage, jobs } = this.deps;
    const vote = () => {
      if (!this.job.isRunning) return;
      if ("batch" in task) this.votes.onBatch(task.lane, task.batch, onResult);
      else this.votes.onEntries(task.lane, task.entries, onResult);
    };
    const onCached = () => {
      if (this.job.isRunning) jobs.throttle.soon(vote, this.priority);
    };
    const storageKeys = recordsOf(task).map(({ storageKey }) => storageKey);
    if (storage.readAhead?.(storageKeys, onCached) !== true) vote();
  }

  /** Replaces the tasks by what is left of them. That takes no more room, so it works on a full disk too. */
  private store(step: JobStep, tasks: readonly Task[], results: readonly VoteResult[], onDurable: () => Outcome): void {
    const { schedule, limits } = this.deps;
    const { progress } = schedule;
    const { generation, batchedRecords } = progress;
    const writes = tasks.flatMap((task, index) => this.writesAfter(task, results[index] as VoteResult));
    const before = deadRecordsIn(tasks.flatMap((task) => ("batch" in task ? task.batch : [])));
    progress.batchedRecords = Math.max(
      0,
      batchedRecords - before + deadRecordsIn(results.flatMap(({ batches }) => batches)),
    );
    step.tryCommit([...writes, progress.record()], (isDurable) => {
      if (generation !== progress.generation) return busy();
      if (!isDurable) {
        progress.batchedRecords = batchedRecords;
        this.deadRecords.observe("disk");
        return blocked(UNTIL_WRITABLE, limits.tombstoneCollectionIntervalMs);
      }
      for (const [index, task] of tasks.entries()) {
        if ("entries" in task) this.deadRecords.onTaken(task.lane, takenBy(task, results[index] as VoteResult));
      }
      return onDurable();
    });
  }

  private writesAfter(task: Task, { batches, writes }: VoteResult): Write[] {
    const puts = batches
      .filter(({ records }) => records.length > 0)
      .map((batch) => putBatch(this.deps.schedule.newBatchKey(task.lane, this.dueMsOf(batch)), batch));
    return [...("batch" in task ? [{ key: task.key, value: undefined }] : writes), ...puts];
  }

  /** Failed votes are repeated with exponential backoff. */
  private dueMsOf({ firstVote, failures }: Batch): number {
    const { limits, schedule } = this.deps;
    if (firstVote !== undefined && failures === 0) return secondVoteMs(firstVote, limits);
    const pauseMs = Math.min(
      limits.tombstoneCollectionIntervalMs * 2 ** (failures - 2),
      entriesGoneAfterMs(limits) * RETRY_SHARE_MAX,
    );
    return schedule.progress.runningMs() + pauseMs;
  }

  private isSaveDue(): boolean {
    const { limits, schedule } = this.deps;
    const unsavedMs = schedule.progress.runningMs() - schedule.progress.savedAtMs;
    return this.deadRecords.count > 0 && unsavedMs > Math.min(SAVE_MS_MAX, entriesGoneAfterMs(limits) * SAVE_SHARE);
  }

  /** What a round with so many records would blame if dead records grew. */
  private causeIn(results: readonly VoteResult[], taken: number): GrowthCause {
    const failed = deadRecordsIn(results.flatMap(({ batches }) => batches.filter(({ failures }) => failures > 0)));
    if (results.some(({ heldRecords }) => heldRecords > 0)) return "feed";
    if (4 * failed > taken) return "votes-fail";
    return this.pace >= URGENT_PACE ? "backlog" : "more-deletes";
  }

  /** `tookMs` is the duration of a round that has left something due. */
  private outcomeAfter(cause: GrowthCause | undefined, tookMs: number | undefined): Outcome {
    const { random, limits } = this.deps;
    const obstacle = this.obstacle();
    this.deadRecords.observe(obstacle?.cause ?? cause);
    if (tookMs !== undefined) return busy(Math.min(limits.tombstoneCollectionIntervalMs, tookMs * (1 / this.pace - 1)));
    const pauseMs = jitter(random, limits.tombstoneCollectionIntervalMs, COLLECT_INTERVAL_SPREAD);
    if (obstacle === undefined) return done(pauseMs);
    return blocked(obstacle.until, this.deadRecords.isCounted || !this.deps.isClockCompared() ? pauseMs : 0);
  }
}

function recordsOf(task: Task): readonly { readonly storageKey: Uint8Array }[] {
  return "batch" in task ? task.batch.records : task.entries;
}

/** How many records of a task its vote has dealt with. */
function takenBy(task: Task, { writes }: VoteResult): number {
  return "batch" in task ? task.batch.records.length : writes.filter(({ value }) => value === undefined).length;
}
