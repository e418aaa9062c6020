/**
 * The rebuild of Merkle tree leaves from the stored digests.
 *
 * A leaf is *unknown* while it waits to be computed, until that is done, and as long as some of its records cannot be
 * read. Its sum lacks records then, and might equal that of a peer which has lost the same records. So peers never see
 * this sum, nor one that includes it: see `randomizeUnknown` in tree.ts.
 */

import { compareBytes } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import { busy, done, type Job, type JobStep } from "../../jobs/job.js";
import type { JobRun, JobRunner } from "../../jobs/runner.js";
import { scanSize } from "../../jobs/step-size.js";
import type { Read, StoreEntry, World } from "../../ports.js";
import { readSlice, SCAN_COST_RECORDS, type Slice, type SliceSize } from "../slice.js";
import { placementIn } from "../storage-keys.js";
import type { Leaves, Stretch } from "./leaves.js";

/** The stretch that is being computed. */
interface Present extends Stretch {
  readonly to: Uint8Array;
  cursor: Uint8Array;
}

export type OnRead = (from: Uint8Array, slice: Slice) => void;

function overlap(a: Stretch, b: Stretch): boolean {
  return a.placement === b.placement && a.first < b.end && b.first < a.end;
}

/**
 * Computes leaves from the stored records, one stretch at a time and a slice per step.
 *
 * At a start these are all leaves of the partitions without a valid saved tree (saved-trees.ts); later, the leaf of a
 * record that could not be read and was replaced. Meanwhile a write behind the cursor changes the sums at once, and one
 * ahead of it is counted when the cursor gets there.
 */
export class TreeRebuild implements Job {
  readonly name = "merkle-rebuild";
  /** Called for each slice that is read, with the position where it begins. */
  onRead: OnRead | undefined;
  private readonly queue: Stretch[] = [];
  private present: Present | undefined;
  /**
   * Leaves with records that cannot be read. A stretch may be most of a store, because an unreadable part reaches from
   * one readable record to the next. No two overlap.
   */
  private unreadable: Stretch[] = [];
  private readonly job: JobRun;
  /** The leaves of the stretches that the present pass has finished. */
  private finishedLeaves = 0;
  /** The callback of `run`, until it has been called. */
  private onIdle: (() => void) | undefined;

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    private readonly jobs: JobRunner,
    private readonly leaves: Leaves,
    /** Called for leaves that are computed again, because their stored records may be wrong. */
    private readonly onAgain: (stretch: Stretch) => void,
  ) {
    this.job = jobs.add(this);
  }

  /** Until the trees are built, the node neither repairs nor is repaired. */
  get priority(): Job["priority"] {
    return this.onIdle === undefined ? "steady" : "urgent";
  }

  get isIdle(): boolean {
    return this.queue.length === 0 && this.present === undefined;
  }

  /** Computes the leaves that were added, in this turn and later ones. `onIdle` is called once. */
  run(onIdle: () => void): void {
    this.onIdle = onIdle;
    this.job.startWith((step) => this.step(step));
  }

  stop(): void {
    this.job.stop();
  }

  add(stretch: Stretch): void {
    this.queue.push(stretch);
  }

  /**
   * Computes a record's leaf again, with all leaves of the same unreadable part. That begins in another turn, because
   * only between two turns all durable commits have called back.
   */
  again(storageKey: Uint8Array): void {
    this.againAll(this.leafOf(storageKey));
  }

  /** Computes a stretch of leaves again, as `again` does for the leaf of one record. */
  againAll(wanted: Stretch): void {
    const stretch = this.takeUnreadable(wanted);
    this.onAgain(stretch);
    // A leaf may be wanted many times before it is computed.
    const isQueued = this.queue.some(
      ({ placement, first, end }) => placement === stretch.placement && first <= stretch.first && stretch.end <= end,
    );
    if (!isQueued) this.add(stretch);
    this.job.wake();
  }

  /** Computes all leaves with unreadable records again: the disk may be able to read them now. */
  retry(): void {
    for (const stretch of this.unreadable.splice(0)) this.againAll(stretch);
  }

  /** A record has durably replaced another one. */
  change(storageKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    if (this.isAhead(storageKey)) return;
    const leaf = this.leafOf(storageKey);
    // `before` may have been damaged and skipped while `after` was pending.
    if (this.unreadable.some((each) => overlap(each, leaf))) this.againAll(leaf);
    else this.leaves.change(storageKey, before, after);
  }

  /** Whether the sums count all records of a stretch in the partitions that `counts` accepts. */
  isKnown(stretch: Stretch, counts: (partition: number) => boolean): boolean {
    const { perPartition } = this.leaves;
    const isUnknown = (each: Stretch) => {
      if (!overlap(each, stretch)) return false;
      const first = Math.max(each.first, stretch.first);
      const end = Math.min(each.end, stretch.end);
      for (let partition = Math.floor(first / perPartition); partition * perPartition < end; partition++) {
        if (counts(partition)) return true;
      }
      return false;
    };
    const present = this.present === undefined ? [] : [this.present];
    return ![present, this.queue, this.unreadable].some((stretches) => stretches.some(isUnknown));
  }

  /** How many leaves have records that cannot be read. */
  get unreadableLeaves(): number {
    return this.unreadable.reduce((sum, { first, end }) => sum + end - first, 0);
  }

  /** Whether the cursor has still to reach the record, and will count it then. */
  private isAhead(storageKey: Uint8Array): boolean {
    const { present } = this;
    if (present === undefined) return false;
    return compareBytes(storageKey, present.cursor) >= 0 && compareBytes(storageKey, present.to) < 0;
  }

  shareDone(): number {
    const { present, queue, leaves, finishedLeaves } = this;
    const open = present === undefined ? queue : [present, ...queue];
    const total = open.reduce((sum, { first, end }) => sum + end - first, finishedLeaves);
    const passed = present === undefined ? 0 : leaves.leafOfStorageKey(present.cursor) - present.first;
    return (finishedLeaves + passed) / Math.max(1, total);
  }

  nextReads(): Read[] {
    const { present } = this;
    const { rowsMax, bytesMax } = this.stepSize;
    return present === undefined ? [] : [{ from: present.cursor, to: present.to, rowsMax, bytesMax }];
  }

  step(step: JobStep): void {
    // Bytes are limited too, because a few large records could block clients for long.
    let { rowsMax, bytesMax } = this.stepSize;
    while (rowsMax > 0 && bytesMax > 0 && !this.isIdle) {
      const records = this.addSlice({ rowsMax, bytesMax });
      step.count(records.length);
      rowsMax -= SCAN_COST_RECORDS + records.length;
      for (const { value } of records) bytesMax -= value.length;
    }
    if (!this.isIdle) return step.end(busy());
    const { onIdle } = this;
    this.onIdle = undefined;
    this.finishedLeaves = 0;
    step.end(done());
    onIdle?.();
  }

  private get stepSize(): SliceSize {
    const usual = scanSize(this.limits);
    return this.priority === "urgent" ? usual : this.jobs.throttle.stepSize("light", usual);
  }

  /** Reads one slice; returns its records. */
  private addSlice(size: SliceSize): readonly StoreEntry[] {
    this.present ??= this.begin(this.queue.shift() as Stretch);
    const { present } = this;
    const slice = readSlice(this.world.storage, present.cursor, present.to, size);
    this.onRead?.(present.cursor, slice);
    for (const { key, value } of slice.entries) this.leaves.change(key, undefined, value);
    if (slice.gapFrom !== undefined) this.noteGap(present, slice.gapFrom, slice.next);
    if (slice.next !== undefined) present.cursor = slice.next;
    else {
      this.finishedLeaves += present.end - present.first;
      this.present = undefined;
    }
    return slice.entries;
  }

  private begin(next: Stretch): Present {
    const stretch = this.takeUnreadable(next);
    this.leaves.clear(stretch);
    const { from, to } = this.leaves.boundsOf(stretch);
    return { ...stretch, cursor: from, to };
  }

  private noteGap({ placement, first, end }: Present, from: Uint8Array, next: Uint8Array | undefined): void {
    const gap = this.takeUnreadable({
      placement,
      first: Math.max(first, this.leaves.leafOfStorageKey(from)),
      end: next === undefined ? end : Math.min(end, this.leaves.leafOfStorageKey(next) + 1),
    });
    this.unreadable.push(gap);
  }

  /** Removes the unreadable stretches that overlap with this one; returns all of them as one. */
  private takeUnreadable(stretch: Stretch): Stretch {
    const others: Stretch[] = [];
    let { first, end } = stretch;
    for (const each of this.unreadable) {
      if (!overlap(each, stretch)) others.push(each);
      else {
        first = Math.min(first, each.first);
        end = Math.max(end, each.end);
      }
    }
    this.unreadable = others;
    return { ...stretch, first, end };
  }

  private leafOf(storageKey: Uint8Array): Stretch {
    const leaf = this.leaves.leafOfStorageKey(storageKey);
    return { placement: placementIn(storageKey), first: leaf, end: leaf + 1 };
  }
}
