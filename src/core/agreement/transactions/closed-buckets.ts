/**
 * Finishes the transactions whose first key lies in a closed generation (core/ring/generations.ts). Once all members
 * have done so, the generation is forgotten, and each lock that still points into it is aborted.
 *
 * No new commit is made in a closed generation. So a cell is finished here when it has no record of a commit, and its
 * decided state has caught up with what the acceptor had: whatever this node once accepted is then cleared, or can
 * never be decided.
 *
 * All replicas of a cell do this at the same time, and each attempt outbids those that are under way. So a node makes
 * one attempt at a time on a cell, and backs off after each.
 */

import { type Backoff, fullJitterMs } from "../../../util/backoff.js";
import { bytesToMapKey } from "../../../util/bytes.js";
import { fraction } from "../../../util/seeded-random.js";
import { agreed } from "../../crdt/agreement/agreed.js";
import { compareStamps, type Stamp } from "../../crdt/stamp.js";
import { blocked, busy, done, idle, type Job, type JobStep, UNTIL_REPAIRED } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import type { Read, StoreEntry } from "../../ports.js";
import type { SyncDeps } from "../../repair/blocks.js";
import { isPossibleStorageKey } from "../../repair/scrub.js";
import { storageKeyOfAgreement } from "../../replica/agreement/acceptor.js";
import { isPageKey } from "../../replica/agreement/page-records.js";
import { type BucketWalk, type BucketWalkDeps, walkInSteps } from "../../replica/buckets/bucket-walk.js";
import { unlessDamaged, unlessUnusable } from "../../replica/damage.js";
import { type Deriver, type RecordChange, stateInRecord } from "../../replica/derived.js";
import { ownsAt } from "../../replica/readiness.js";

type ClosedBucketsDeps = BucketWalkDeps &
  Pick<SyncDeps, "storage" | "ring" | "jobs" | "replica" | "clock" | "random"> & {
    /** Brings a cell to a decided state, and finishes the transaction in its slot. `onEnd` comes in any case. */
    readonly settle: (storageKey: Uint8Array, onEnd: () => void) => void;
  };

interface Closing {
  /** The search for unfinished cells, once it has begun. */
  walk: BucketWalk | undefined;
  /** The cells that may be unfinished, by map key. */
  readonly open: Map<string, OpenCell>;
}

interface Cell {
  readonly storageKey: Uint8Array;
  /** The ballot that the record has to reach, if any. */
  readonly ballot: Stamp | undefined;
}

interface OpenCell extends Cell {
  ballot: Stamp | undefined;
  attempts: number;
  /** When the next attempt may begin. It is infinite while one runs. */
  dueMs: number;
}

const SETTLED_PER_STEP = 64;
const SETTLE_PAUSE_MS = 1000;
const BETWEEN_ATTEMPTS: Backoff = { backoffMs: 2000, backoffMsMax: 10_000 };
/** A walk that has met unreadable records waits for the time of so many repairs. */
const GAP_RETRIES = 30;
const UNTIL_FINISHED =
  "the transactions of a dropped bucket are finished, which needs a majority for each of their keys";

export class ClosedBuckets implements Job, Deriver {
  readonly name = "bucket-close";
  readonly priority = "steady";
  private readonly job: JobRun;
  private readonly closing = new Map<string, Closing>();

  constructor(private readonly deps: ClosedBucketsDeps) {
    this.job = deps.jobs.add(this);
  }

  start(): void {
    this.job.start(Number.POSITIVE_INFINITY);
    this.follow();
  }

  follow(): void {
    const closed = this.deps.ring.topology.drops?.closed;
    if (closed === undefined) return;
    for (const bucket of this.closing.keys()) if (!closed.has(bucket)) this.closing.delete(bucket);
    for (const bucket of closed.keys()) {
      if (!this.closing.has(bucket)) this.closing.set(bucket, { walk: undefined, open: new Map() });
    }
    this.job.wake();
  }

  /** The closed generations in which this node has no unfinished commit. */
  get finished(): string[] {
    return [...this.closing].flatMap(([bucket, { walk, open }]) => (walk?.isOver && open.size === 0 ? bucket : []));
  }

  concerns(bucket: string): boolean {
    return this.closing.size > 0 && this.closing.has(bucket);
  }

  /** A record may arrive behind the walk, from a replica that then loses its disk or its partition. */
  derive({ bucket, storageKey, after }: RecordChange): void {
    const state = isPageKey(storageKey) ? undefined : decoded(after);
    if (state?.slot?.kind !== "record") return;
    const { open } = this.closing.get(bucket) as Closing;
    if (add(open, { storageKey, ballot: state.stamp })) this.job.wake();
  }

  onCommitted(): void {}

  nextReads(): Read[] {
    return this.unwalked?.[1].walk?.nextReads() ?? [];
  }

  step(step: JobStep): void {
    if (this.closing.size === 0) return step.end(idle());
    const { unwalked } = this;
    if (unwalked === undefined) this.settleSome(step);
    else this.search(step, ...unwalked);
  }

  private get unwalked(): [string, Closing] | undefined {
    return [...this.closing].find(([, { walk }]) => !walk?.isOver);
  }

  private search(step: JobStep, bucket: string, closing: Closing): void {
    const { ring, limits } = this.deps;
    const { walk, open } = closing;
    if (walk === undefined) {
      const placement = ring.topology.drops?.closed.get(bucket)?.placement as number;
      // A scan does not show what was accepted before the drop until that is durable.
      return step.commit([], () => {
        closing.walk = walkInSteps(this.deps, bucket, placement, "medium");
        return busy();
      });
    }
    const records = walk.next();
    step.count(records.length);
    for (const record of records) {
      const storageKey = storageKeyOfAgreement(record.key);
      if (!isPossibleStorageKey(ring, storageKey) || isPageKey(storageKey)) continue;
      const cell = { storageKey, ballot: ballotIn(record) };
      if (this.isOpen(cell)) add(open, cell);
    }
    if (!walk.hasGaps) return step.end(busy());
    // The other generations come first.
    this.closing.delete(bucket);
    this.closing.set(bucket, { walk: undefined, open });
    step.end(blocked(UNTIL_REPAIRED, GAP_RETRIES * limits.recordRepairRetryMs));
  }

  private settleSome(step: JobStep): void {
    let isAnyOpen = false;
    for (const { open } of this.closing.values()) {
      for (const [name, cell] of [...open].slice(0, SETTLED_PER_STEP)) {
        open.delete(name);
        if (!this.isOpen(cell)) continue;
        // The cell goes to the end, so that those without a majority do not hold up the others.
        open.set(name, cell);
        isAnyOpen = true;
        this.settleIfDue(cell);
      }
    }
    if (isAnyOpen) step.end(blocked(UNTIL_FINISHED, SETTLE_PAUSE_MS));
    else step.end(this.finished.length < this.closing.size ? busy() : done());
  }

  private settleIfDue(cell: OpenCell): void {
    const { clock, random, settle } = this.deps;
    if (clock.nowMs() < cell.dueMs) return;
    cell.dueMs = Number.POSITIVE_INFINITY;
    settle(cell.storageKey, () => {
      cell.dueMs = clock.nowMs() + fullJitterMs(cell.attempts++, BETWEEN_ATTEMPTS, fraction(random));
    });
  }

  private isOpen({ storageKey, ballot }: Cell): boolean {
    // The present replicas have copied the cell, and report on it.
    if (!ownsAt(this.deps.ring, storageKey)) return false;
    const stored = this.deps.replica.latestRecord(storageKey);
    // The record is damaged, and is being fetched from the other replicas.
    if (stored === undefined) return true;
    const decided = decoded(stored.state);
    return decided?.slot?.kind === "record" || isAbove(ballot, decided?.stamp);
  }
}

/** An acceptor whose record is damaged stays silent about the cell, so nothing in that record can be decided any more. */
function ballotIn({ key, value }: StoreEntry): Stamp | undefined {
  return unlessDamaged(() => decoded(stateInRecord(key, value))?.stamp, undefined);
}

/** Returns whether the cell is new among the open ones. */
function add(open: Closing["open"], cell: Cell): boolean {
  const known = open.get(bytesToMapKey(cell.storageKey));
  if (known === undefined) open.set(bytesToMapKey(cell.storageKey), { ...cell, attempts: 0, dueMs: 0 });
  else if (isAbove(cell.ballot, known.ballot)) known.ballot = cell.ballot;
  return known === undefined;
}

function isAbove(a: Stamp | undefined, b: Stamp | undefined): boolean {
  return a !== undefined && (b === undefined || compareStamps(a, b) > 0);
}

/** A node whose cluster file gave the bucket another type may have records that are no agreed states. */
function decoded(state: Uint8Array | undefined): ReturnType<typeof agreed.decode> {
  return state && unlessUnusable(() => agreed.decode(state), undefined);
}
