/**
 * The walk that builds one index at this node, and later checks it. Both are the same work (index-slice.ts): the index
 * is *built* when one walk has come to its end in the present incarnation.
 *
 * The node has kept the entries of all writes since it learned of the index. Earlier writes may still be pending, and
 * no scan sees them. So the walk begins with a commit, and waits for it.
 *
 * Each slice stores the progress in the commit of its entries, so the walk goes on after a restart. It waits at a
 * damaged record until that is repaired, because an index without that record's entries would be incomplete.
 */

import { MalformedBytes, Reader, Writer } from "../../util/bytes.js";
import { isOnArray, isTyped } from "../config/index-definition.js";
import {
  blocked,
  busy,
  done,
  idle,
  type Job,
  type JobStep,
  type Outcome,
  UNTIL_REPAIRED,
  UNTIL_WRITABLE,
} from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { Read, Write } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { keyIn, ownRecord, readOwnRecord, sortIn } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import { added, bool, bytesOrNone, longText, struct, type TypeOf, u53, u64 } from "../rpc/fields.js";
import { type KeptIndex, keyAt } from "./index-entries.js";
import { IndexSlice, isPassed, type SliceDeps, shareBefore, startOf, startOfValues } from "./index-slice.js";
import { KnownTerms } from "./known-terms.js";
import { type CountChange, countsAfter, type ValueCounts } from "./value-counts.js";

export interface WalkDeps extends SliceDeps, Pick<SyncDeps, "clock" | "meter" | "log"> {
  readonly hybridClock: Pick<HybridClock, "actor">;
}

/** How far this node has come with an index. */
export interface IndexStatus {
  readonly bucket: string;
  readonly name: string;
  readonly fields: readonly string[];
  readonly number: number;
  readonly isBuilt: boolean;
  /** The share of this node's records that the building has passed, from 0 to 1. */
  readonly progress: number;
  /** The values with an entry on this node. During the building, only those that it has passed count. */
  readonly entries: number;
  /** The values without an entry, counted in the same way. */
  readonly unindexed: number;
  /** The address of one value without an entry. */
  readonly unindexedExample: { readonly key: Uint8Array; readonly sort: Uint8Array } | undefined;
}

const valueCounts = struct({ indexed: u53, unindexed: u53, example: bytesOrNone });

/** What is stored of a walk. It is valid only in the incarnation and for the definition that it names. */
const storedProgress = struct({
  actor: u64,
  definition: longText,
  isBuilt: bool,
  /** Where the running walk goes on, or undefined between two walks. */
  position: bytesOrNone,
  counted: valueCounts,
  /** The counts of all records, and when the last walk that mended has ended, in milliseconds since 1970. */
  lastCounted: valueCounts,
  endedAtMs: u53,
  /** Whether the next walk must not wait for its time. */
  isDue: bool,
  /** Missing in the records of earlier releases, whose writes do not correct the counts. */
  followsWrites: added(bool),
  /** Missing where release 0.11.0 or an earlier one has run last. Those keep no entries for more than 256 elements. */
  takesLongArrays: added(bool),
});

type Progress = Omit<
  TypeOf<typeof storedProgress>,
  "actor" | "definition" | "isDue" | "followsWrites" | "takesLongArrays"
>;

/** A walk that an operator has asked for. */
interface Order {
  /** Only count the wrong entries, and mend none. */
  readonly isCheck: boolean;
  wrong: number;
  readonly onEnd: (wrong: number) => void;
}

const NO_COUNTS: ValueCounts = { indexed: 0, unindexed: 0, example: undefined };
const UNBUILT: Progress = {
  isBuilt: false,
  position: undefined,
  counted: NO_COUNTS,
  lastCounted: NO_COUNTS,
  endedAtMs: 0,
};
/** The wait after damage or a failed commit, and before a walk that is due. */
const PAUSE_MS = 1000;
/**
 * The stored definition has this end while the backlog may have records. A release that knows no backlog then takes the
 * progress for that of another index, and builds this one again.
 */
const WITH_BACKLOG = " with a backlog";

/**
 * What makes two indexes the same. The number alone does not, because a cluster log that is founded again counts again.
 */
export function definitionOf({ number, bucket, fields }: KeptIndex): string {
  // Release 0.3.0 opens a store with an index on an array, and keeps no entries for it. It stores its progress without the
  // last word, so the index is built again afterwards. The same holds for typed fields.
  if (isTyped({ fields })) return JSON.stringify([number, bucket, fields, "typed"]);
  return JSON.stringify([number, bucket, fields, ...(isOnArray({ fields }) ? ["array"] : [])]);
}

/** A running walk will count the records that are ahead of it as they are then. */
function progressAfter(
  { isBuilt, position, counted, lastCounted, endedAtMs }: Progress,
  change: CountChange,
): Progress {
  return {
    isBuilt,
    position,
    counted: isPassed(change.storageKey, position) ? countsAfter(counted, change) : counted,
    lastCounted: isBuilt ? countsAfter(lastCounted, change) : lastCounted,
    endedAtMs,
  };
}

export class IndexWalk implements Job {
  readonly name = "index-walk";
  readonly subject: string;
  readonly priority = "yielding";
  private readonly job: JobRun;
  private readonly definition: string;
  /** The progress that is durable. Its counts include the pending writes of records. */
  private progress: Progress;
  /** The progress whose commit is pending, with the writes of records since then. */
  private saving: Progress | undefined;
  private isDue: boolean;
  private order: Order | undefined;
  private hasWarned = false;
  /** Whether the walk was blocked, so that it needs a commit before it reads again. */
  private mustSave = false;
  /** Whether the running walk adds the entries that an earlier release has left out. Their lack is no damage. */
  private isCatchingUp = false;
  /** Whether writes have left entries to this walk or the next one. Those are no damage either. */
  private hasLeftovers = false;
  private knownTerms = new KnownTerms();

  constructor(
    private readonly deps: WalkDeps,
    readonly index: KeptIndex,
    private readonly onBuiltChanged: () => void,
  ) {
    this.definition = definitionOf(index);
    const stored = this.storedProgress();
    this.progress = stored ?? UNBUILT;
    if (stored !== undefined && stored.takesLongArrays !== true && isOnArray(index)) {
      // An index that was built stays so, and serves queries while the walk adds the long arrays.
      this.progress = { ...this.progress, position: startOfValues(deps, index), counted: NO_COUNTS };
      this.isCatchingUp = true;
    }
    this.subject = `${publicNameOf(index.bucket)}/${index.name}`;
    this.isDue = stored !== undefined && (stored.isDue || stored.followsWrites !== true);
    this.job = deps.jobs.add(this);
  }

  get isBuilt(): boolean {
    return this.progress.isBuilt;
  }

  start(): void {
    this.job.startWith((step) => this.save(step, this.progress));
  }

  stop(): void {
    this.deps.jobs.remove(this.job);
    this.endOrder();
  }

  /** The store may have lost anything, so the index is built again. */
  reset(): void {
    this.progress = UNBUILT;
    this.onBuiltChanged();
    this.endOrder();
    if (this.job.isRunning) this.start();
  }

  /** Asks for a walk, after the running one if there is one. Returns the write that remembers this over a restart. */
  doubt(): Write {
    const isResting = this.progress.position === undefined && this.isBuilt && this.order === undefined;
    if (!this.isDue && isResting && this.job.isRunning) this.job.start(PAUSE_MS);
    this.isDue = true;
    return this.recordOf(this.progress);
  }

  /** Like `doubt`, for entries that a write has left on purpose. */
  takeLeftovers(): Write {
    this.hasLeftovers = true;
    return this.doubt();
  }

  /** The write of the present progress. */
  record(): Write {
    return this.recordOf(this.progress);
  }

  /**
   * Corrects the counts for a write of a record, and returns the write that stores them in its commit. The record has
   * the durable position, because a pending slice may still fail.
   */
  count(change: CountChange): Write {
    this.progress = progressAfter(this.progress, change);
    if (this.saving !== undefined) this.saving = progressAfter(this.saving, change);
    return this.recordOf(this.progress);
  }

  /** Walks through the index now, if it is built. `onEnd` gets the number of entries that were wrong or missing. */
  run(isCheck: boolean, onEnd: (wrong: number) => void): void {
    if (!this.isBuilt || !this.job.isRunning) return onEnd(0);
    // A check mends nothing, so the walk that it interrupts has to be made again.
    this.isDue ||= this.progress.position !== undefined;
    this.order = { isCheck, wrong: 0, onEnd };
    this.job.startWith((step) => this.begin(step));
  }

  status(): IndexStatus {
    const { bucket, name, fields, number } = this.index;
    const { isBuilt, counted, lastCounted } = this.progress;
    const { indexed: entries, unindexed, example } = isBuilt ? lastCounted : counted;
    const progress = isBuilt ? 1 : this.shareDone();
    const unindexedExample = example && { key: keyIn(example), sort: sortIn(example) };
    return { bucket, name, fields, number, isBuilt, progress, entries, unindexed, unindexedExample };
  }

  shareDone(): number {
    const { position } = this.progress;
    return position === undefined ? 0 : shareBefore(position);
  }

  nextReads(): Read[] {
    return this.nextSlice()?.reads() ?? [];
  }

  step(step: JobStep): void {
    const slice = this.nextSlice();
    if (this.mustSave) this.save(step, this.progress);
    else if (slice === undefined) this.begin(step);
    else this.walk(step, slice);
  }

  private nextSlice(): IndexSlice | undefined {
    const { position, counted } = this.progress;
    const isCheck = this.order?.isCheck === true;
    return position && new IndexSlice(this.deps, this.index, position, { ...counted }, this.knownTerms, isCheck);
  }

  private begin(step: JobStep): void {
    this.isDue &&= this.order?.isCheck === true;
    this.knownTerms = new KnownTerms();
    this.progress = { ...this.progress, position: startOf(this.index), counted: NO_COUNTS };
    this.save(step, this.progress);
  }

  /** The pause between two walks. */
  private pauseMs(): number {
    const { clock, limits } = this.deps;
    const pauseMs = Math.min(limits.scrubIntervalMs, this.progress.endedAtMs + limits.scrubIntervalMs - clock.wallMs());
    return this.isDue ? PAUSE_MS : Math.max(PAUSE_MS, pauseMs);
  }

  private walk(step: JobStep, slice: IndexSlice): void {
    const { storage, clock, backlog } = this.deps;
    const position = slice.compare();
    const { writes, counts } = slice;
    // An operator's repair must end, and reports damaged records itself.
    if (slice.hasDamage && this.order === undefined) return step.end(this.wait(UNTIL_REPAIRED));
    const bytes = writes.reduce((sum, { key, value }) => sum + (value ? key.length + value.length : 0), 0);
    const mayWrite = this.order?.isCheck !== true && (bytes === 0 || storage.claimRoom(bytes));
    const mustWait = !mayWrite || (slice.deferred.length > 0 && backlog.pressure > 0);
    if (mustWait && this.order === undefined) {
      // The entries that deletes have left take room, and only the beginning of a walk removes them.
      if (this.isDue && (!mayWrite || backlog.lacksRoom)) return this.begin(step);
      return step.end(mayWrite && !backlog.lacksRoom ? busy(PAUSE_MS) : this.wait("the disk has room"));
    }
    this.isDue ||= slice.hasDamage || (!mayWrite && writes.length > 0 && this.order?.isCheck === false);
    // A check mends nothing, so it must not postpone the next walk that does.
    const endedAtMs = this.order?.isCheck === true ? this.progress.endedAtMs : Math.floor(clock.wallMs());
    const ended = { isBuilt: true, lastCounted: counts, endedAtMs };
    const next = { ...this.progress, position, counted: counts, ...(position === undefined ? ended : {}) };
    step.count(slice.records);
    const batch = mayWrite ? writes : [];
    const items = slice.deferred.map((record) => backlog.adopt(record, batch));
    this.save(step, next, batch, slice.wrong);
    if (items.length === 0) return;
    // The step hears nothing of its commit if the walk is stopped meanwhile.
    storage.commit([], (error) => {
      for (const item of items) backlog.onCommitted(item, error === undefined);
    });
  }

  /** Called when a slice is durable, before its progress counts. */
  private onWalked(wrong: number, { position, counted }: Progress): void {
    const { meter, log } = this.deps;
    const { bucket, name } = this.index;
    this.hasWarned = false;
    if (this.isBuilt && wrong > 0 && !this.isCatchingUp && !this.hasLeftovers)
      meter.count("murmur_scrub_found_total", { kind: "entry" }, wrong);
    if (this.order !== undefined) this.order.wrong += wrong;
    if (position !== undefined) return;
    this.isCatchingUp = false;
    this.hasLeftovers &&= this.isDue;
    this.knownTerms = new KnownTerms();
    const { indexed, unindexed } = counted;
    if (!this.isBuilt)
      log.info(`the index ${name} of bucket ${publicNameOf(bucket)} is built on this node`, { indexed, unindexed });
    this.endOrder();
  }

  /**
   * Commits the progress with these writes, and goes on from there. After a failure it goes on from where it was. `wrong`
   * is given after a slice: the number of its entries that were wrong or missing.
   */
  private save(step: JobStep, next: Progress, writes: readonly Write[] = [], wrong?: number): void {
    this.saving = next;
    step.tryCommit([...writes, this.recordOf(next)], (isDurable) => {
      const saved = this.saving ?? next;
      this.saving = undefined;
      if (!isDurable) return this.wait(UNTIL_WRITABLE);
      this.mustSave = false;
      const wasBuilt = this.isBuilt;
      if (wrong !== undefined) this.onWalked(wrong, next);
      this.progress = saved;
      if (next.isBuilt !== wasBuilt) this.onBuiltChanged();
      if (next.position !== undefined || !next.isBuilt) return busy();
      return wrong === undefined ? idle(this.pauseMs()) : done(this.pauseMs());
    });
  }

  private wait(until: string): Outcome {
    const { bucket, name } = this.index;
    const work = this.isBuilt ? "check" : "building";
    if (!this.hasWarned)
      this.deps.log.warn(`the ${work} of the index ${name} of bucket ${publicNameOf(bucket)} waits until ${until}`);
    this.hasWarned = true;
    this.endOrder();
    this.mustSave = true;
    return blocked(until, PAUSE_MS);
  }

  private endOrder(): void {
    const { order } = this;
    this.order = undefined;
    order?.onEnd(order.wrong);
  }

  private recordOf(progress: Progress): Write {
    const { actor } = this.deps.hybridClock;
    const writer = new Writer();
    const { isDue } = this;
    const mayLackEntries = this.index.isOnArray && !this.deps.backlog.isEmpty;
    const definition = mayLackEntries ? this.definition + WITH_BACKLOG : this.definition;
    const { isBuilt, position, counted, lastCounted, endedAtMs } = progress;
    const stored = {
      actor,
      definition,
      isBuilt,
      position,
      counted,
      lastCounted,
      endedAtMs,
      isDue,
      followsWrites: true,
      takesLongArrays: true,
    };
    storedProgress.write(writer, stored);
    return ownRecord(keyAt(this.index.number), writer.finish());
  }

  private storedProgress(): TypeOf<typeof storedProgress> | undefined {
    const { storage, hybridClock } = this.deps;
    const bytes = readOwnRecord(storage, keyAt(this.index.number));
    try {
      const stored = bytes && storedProgress.read(new Reader(bytes));
      const definitions = [this.definition, this.definition + WITH_BACKLOG];
      return stored?.actor === hybridClock.actor && definitions.includes(stored.definition) ? stored : undefined;
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      return undefined;
    }
  }
}
