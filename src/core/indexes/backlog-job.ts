/**
 * The job that works off the backlog (backlog.ts). For each record it removes the entries that only its former states
 * have, writes those that its values lack, and then deletes its item. It trusts no earlier work, so a record may be begun
 * again at any time.
 *
 * The entries of one array lie all over an index, and mostly beside those of other arrays. So a *round* takes many
 * records, and goes through their terms side by side. Each page is then written once for all of them.
 */

import { equalBytes } from "../../util/bytes.js";
import { KIB, MIB } from "../config/limit.js";
import {
  blocked,
  busy,
  done,
  type Job,
  type JobStep,
  type Outcome,
  UNTIL_REPAIRED,
  UNTIL_WRITABLE,
} from "../jobs/job.js";
import type { JobRun, JobRunner } from "../jobs/runner.js";
import type { Priority } from "../jobs/throttle.js";
import { type Read, type Storage, StorageDamage, type Write } from "../ports.js";
import type { Backlog, BacklogItem } from "./backlog.js";
import { costOfEntry, entriesThatFit, TERM_COST } from "./entry-costs.js";
import { type IndexEntries, type KeptIndex, keyAt, writeOfEntry } from "./index-entries.js";
import { TermSet } from "./term-set.js";

export interface BacklogJobDeps {
  readonly storage: Pick<Storage, "latest" | "claimRoom" | "spareBytes">;
  readonly jobs: JobRunner;
  readonly backlog: Backlog;
  readonly indexEntries: Pick<IndexEntries, "onArraysOf" | "statesOf" | "valuesInStates">;
  readonly onDamaged: (storageKey: Uint8Array) => void;
  /** See `BacklogDeps`. */
  readonly onLeftToWalks: (bucket: string) => readonly Write[];
  readonly onEmpty: () => void;
}

/** A round keeps the terms of one index of its records in memory. */
const ROUND_RECORDS_MAX = 64;
const ROUND_BYTES_MAX = 2 * MIB;
/** A record gives a step so many entries before the next record does. */
const RUN_ENTRIES = 16;
/** What a step costs (entry-costs.ts), and what it costs while clients are served and none of them waits for it. */
const STEP_COST = 512 * KIB;
const BUSY_STEP_COST = 128 * KIB;
/** After the disk has been full, entries are added again when it has this much room. */
const ROOM_BYTES_MIN = 64 * KIB;
const PAUSE_MS = 1000;

/** The work on one record. */
interface Task {
  readonly item: BacklogItem;
  /** The record's states when the work began. */
  readonly states: readonly Uint8Array[];
  /** Yields the writes of entries, and the cost of work that needs none. */
  readonly work: Generator<Write | number>;
}

/** The writes of one step. */
interface Slice {
  readonly writes: Write[];
  cost: number;
  /** The items that it deletes. */
  readonly finished: BacklogItem[];
}

export class BacklogJob implements Job {
  readonly name = "index-backlog";
  private readonly job: JobRun;
  /** The unfinished tasks of the round. The first one is next. */
  private tasks: Task[] = [];
  /** Whether this round has met a record that cannot be read. */
  private hasDamage = false;

  constructor(private readonly deps: BacklogJobDeps) {
    this.job = deps.jobs.add(this);
  }

  /** Writers wait for a backlog under pressure. */
  get priority(): Priority {
    const { pressure, lacksRoom } = this.deps.backlog;
    return pressure > 0 && !lacksRoom ? "urgent" : "yielding";
  }

  start(): void {
    this.job.start(this.deps.backlog.isEmpty ? Number.POSITIVE_INFINITY : 0);
  }

  wake(): void {
    this.job.wake();
  }

  /** Begins all records again, because the indexes have changed, or written entries may be lost. */
  restart(): void {
    const { backlog } = this.deps;
    this.tasks = [];
    for (const item of backlog.items.values()) {
      backlog.doubt(item);
      item.sorted.clear();
    }
    if (!backlog.isEmpty) this.job.wake();
  }

  nextReads(): Read[] {
    return [];
  }

  step(step: JobStep): void {
    const { backlog, jobs, storage } = this.deps;
    const costMax = jobs.throttle.isBusy && backlog.pressure === 0 ? BUSY_STEP_COST : STEP_COST;
    const slice: Slice = { writes: [], cost: 0, finished: [] };
    if (this.tasks.length === 0) this.beginRound(slice);
    if (this.tasks.length === 0) return step.end(this.outcomeWithoutTasks());
    const writesMax = entriesThatFit(storage.spareBytes?.()) / 2;
    while (this.tasks.length > 0 && slice.cost < costMax && slice.writes.length < writesMax) {
      const task = this.tasks.shift() as Task;
      if (task.item.task === task && this.advance(task, slice)) this.tasks.push(task);
    }

    step.count(slice.writes.length);
    step.tryCommit(slice.writes, (isDurable) => {
      if (isDurable) return this.onDurable(slice);
      this.restart();
      backlog.lacksRoom = true;
      return blocked(UNTIL_WRITABLE, PAUSE_MS);
    });
  }

  private beginRound(slice: Slice): void {
    const { backlog, indexEntries, storage } = this.deps;
    backlog.lacksRoom &&= !storage.claimRoom(ROOM_BYTES_MIN);
    this.hasDamage = false;
    let bytes = 0;
    for (const item of backlog.items.values()) {
      if (this.tasks.length >= ROUND_RECORDS_MAX || bytes >= ROUND_BYTES_MAX) return;
      const waitsForRoom = backlog.lacksRoom && item.hasAdditions && !item.hasRemovals;
      if (item.pendingCommits > 0 || waitsForRoom) continue;
      const states = this.unlessDamaged(item, () => indexEntries.statesOf(item.storageKey, "latest"));
      if (states === undefined) continue;

      const stored = backlog.formerStatesOf(item) ?? [];
      if (stored === "damaged") slice.writes.push(...this.deps.onLeftToWalks(item.bucket));
      const former = stored === "damaged" ? [] : stored;
      const task = { item, states, work: this.workOn(item, former, states) };
      item.task = task;
      item.isBegun = true;
      this.tasks.push(task);
      for (const state of [...former, ...states]) bytes += state.length;
    }
  }

  /** An item with a pending commit wakes the job when that has ended. */
  private outcomeWithoutTasks(): Outcome {
    const { backlog } = this.deps;
    if (backlog.lacksRoom && !backlog.isEmpty) return blocked("the disk has room", PAUSE_MS);
    return this.hasDamage ? blocked(UNTIL_REPAIRED, PAUSE_MS) : done();
  }

  /** All removals come first, so that a full disk holds up none of them. */
  private *workOn(
    { bucket, storageKey }: BacklogItem,
    former: readonly Uint8Array[],
    states: readonly Uint8Array[],
  ): Generator<Write | number> {
    const { storage, indexEntries } = this.deps;
    const indexes = indexEntries.onArraysOf(bucket);
    const termsIn = (index: KeptIndex, some: readonly Uint8Array[]) =>
      new TermSet(index.parsedFields, indexEntries.valuesInStates(index, some));

    for (const index of former.length === 0 ? [] : indexes) {
      const [old, kept] = [termsIn(index, former), termsIn(index, states)];
      yield (old.size + kept.size) * TERM_COST;
      for (const { bytes } of old.terms((group, element) => kept.expiryOf(group, element) === undefined)) {
        const key = keyAt(index.number, bytes, storageKey);
        yield storage.latest(key) === undefined ? costOfEntry(key.length) : { key, value: undefined };
      }
    }

    for (const index of indexes) {
      const terms = termsIn(index, states);
      yield terms.size * TERM_COST;
      for (const term of terms.terms()) {
        const entry = writeOfEntry(index, term, storageKey);
        const present = storage.latest(entry.key);
        yield present !== undefined && equalBytes(present, entry.value) ? costOfEntry(entry.key.length) : entry;
      }
    }
  }

  /** Adds the next run of a task to a slice. Returns whether the task goes on. */
  private advance(task: Task, slice: Slice): boolean {
    const { backlog, storage } = this.deps;
    const { item } = task;
    const additions: Write[] = [];
    let addedBytes = 0;
    let count = 0;
    let isComplete = false;
    for (; count < RUN_ENTRIES && !isComplete; count++) {
      const next = this.unlessDamaged(item, () => task.work.next());
      if (next === undefined) return this.giveUp(item);
      const write = next.value as Write | number | undefined;
      isComplete = write === undefined;
      if (typeof write !== "object") {
        slice.cost += write ?? 0;
        continue;
      }
      slice.cost += costOfEntry(write.key.length);
      if (write.value === undefined) slice.writes.push(write);
      else {
        additions.push(write);
        addedBytes += write.key.length + write.value.length;
      }
    }
    // The size of a record that has changed is that of the work after this task.
    if (item.isBegun) backlog.resize(item, Math.max(0, item.entries - count));

    const hasRoom = addedBytes === 0 || storage.claimRoom(addedBytes);
    if (hasRoom) slice.writes.push(...additions);
    else backlog.lacksRoom = true;
    if (hasRoom && !isComplete) return true;
    this.end(task, hasRoom, slice);
    return false;
  }

  private giveUp(item: BacklogItem): false {
    item.task = undefined;
    this.deps.backlog.putLast(item);
    return false;
  }

  /** Ends a task that has made its removals. Its item stays if entries are missing, or the record has changed meanwhile. */
  private end({ item, states }: Task, hasAllEntries: boolean, slice: Slice): void {
    const { backlog } = this.deps;
    const hasChanged = !item.isBegun;
    this.giveUp(item);
    item.hasRemovals = hasChanged;
    if (hasChanged || !hasAllEntries) {
      slice.writes.push(backlog.writeOf(item, hasChanged ? states : []));
    } else {
      slice.writes.push({ key: item.key, value: undefined });
      slice.finished.push(item);
    }
  }

  private onDurable({ finished }: Slice): Outcome {
    const { backlog, onEmpty } = this.deps;
    // A write of the record since then has stored the item again.
    for (const item of finished)
      if (item.pendingCommits === 0 && backlog.formerStatesOf(item) === undefined) backlog.remove(item);
    if (finished.length > 0 && backlog.isEmpty) onEmpty();
    return this.hasDamage && this.tasks.length === 0 ? blocked(UNTIL_REPAIRED, PAUSE_MS) : busy();
  }

  private unlessDamaged<Result>(item: BacklogItem, read: () => Result): Result | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      this.hasDamage = true;
      this.deps.onDamaged(item.storageKey);
      return undefined;
    }
  }
}
