/**
 * Segments: sums of the records between two positions inside a leaf.
 *
 * All cells of a key have one token, and so one leaf, however many they are. Segments go on where the leaves end, so
 * that a sync can find one differing cell among millions (core/repair/crowded-block.ts).
 *
 * A leaf begins as a single segment with the leaf's sum. A segment is cut by reading its first records in one turn:
 * their sum is a new segment, and is subtracted from the rest. Each write changes the sum of the segment in which it
 * lies. So the sums are right at every moment, and a reading that is interrupted loses nothing. Replicas need not cut
 * at the same positions: a node cuts wherever a peer has, and then both can compare without reading.
 *
 * Segments are in memory only, and exist only for leaves that a sync has needed.
 */

import { compareBytes, lastingCopy } from "../../../util/bytes.js";
import { countBefore } from "../../../util/sorted.js";
import type { Limits } from "../../config/limits.js";
import type { StoreEntry, World } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { readSlice, type SliceSize } from "../slice.js";
import { placementIn, positionAfter } from "../storage-keys.js";
import {
  addRecord,
  addSum,
  areSame,
  countOf,
  EVERY_PARTITION,
  type Leaves,
  newSum,
  removeRecord,
  type Stretch,
  type Sum,
  subtractSum,
} from "./leaves.js";
import type { TreeWatcher } from "./tree.js";

/** The records from a position up to the next segment, or to the end of the leaf. */
export interface Segment {
  readonly from: Uint8Array;
  readonly sum: Sum;
}

interface SegmentedLeaf {
  readonly stretch: Stretch;
  readonly to: Uint8Array;
  /** The segments in ascending order. The first begins where the leaf does. */
  segments: Segment[];
  /** When a sync last looked at the segments. */
  usedAtMs: number;
}

type SegmentLimits = Pick<Limits, "syncSegmentRows" | "syncSegmentItemsMax" | "syncDeadlineMs">;

/** A leaf may have this many times `syncSegmentRows` segments, whatever the number of its records. */
const SPARE_SEGMENTS_FACTOR = 8;

export class Segments implements TreeWatcher {
  /** The leaves that have been cut, by `numberOf`. */
  private readonly cutLeaves = new Map<number, SegmentedLeaf>();
  /** The number of segments in `cutLeaves`. */
  private count = 0;

  constructor(
    private readonly world: Pick<World, "storage" | "clock">,
    private readonly limits: SegmentLimits,
    private readonly leaves: Leaves,
    /** Whether the sums of these leaves count all their records. */
    private readonly isKnown: (stretch: Stretch) => boolean,
  ) {}

  onChange(storageKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    if (this.cutLeaves.size === 0) return;
    const leaf = this.cutLeaves.get(this.numberOf(placementIn(storageKey), this.leaves.leafOfStorageKey(storageKey)));
    if (leaf === undefined) return;
    const { sum } = leaf.segments[indexAt(leaf, storageKey)] as Segment;
    if (before !== undefined) removeRecord(sum, before);
    if (after !== undefined) addRecord(sum, after);
  }

  onInvalid({ placement, first, end }: Stretch): void {
    for (const leaf of this.cutLeaves.values()) {
      const { stretch } = leaf;
      if (stretch.placement === placement && first <= stretch.first && stretch.first < end) this.drop(leaf);
    }
  }

  /** Whether the span has sums. It has none while one of its leaves is being computed, or has unreadable records. */
  hasSums(span: Span): boolean {
    return this.isKnown(this.stretchOf(span));
  }

  /**
   * The records to read next, so that segments begin and end where the span does, and none in it has more than
   * `rowsMax` records. It is undefined if that is so already.
   */
  nextCut(span: Span, rowsMax = Number.POSITIVE_INFINITY): Span | undefined {
    for (const leaf of this.leavesIn(span)) {
      const { first, end } = indexesIn(leaf, span);
      const spanAt = (index: number) => ({ from: (leaf.segments[index] as Segment).from, to: endOf(leaf, index) });
      if (compareBytes(spanAt(first).from, span.from) < 0) return { from: spanAt(first).from, to: span.from };
      if (compareBytes(span.to, spanAt(end - 1).to) < 0) return { from: spanAt(end - 1).from, to: span.to };
      for (let index = first; index < end; index++) {
        if (countOf((leaf.segments[index] as Segment).sum) > rowsMax) return spanAt(index);
      }
    }
    return undefined;
  }

  /**
   * Reads the first records of a span that `nextCut` has given in this turn, and makes segments of them. Returns false
   * if they cannot be read. This needs a turn of its own, because only between two turns do the sums count all durable
   * records.
   */
  cut(span: Span, size: SliceSize): boolean {
    const { entries, next, gapFrom, hasDisorder } = readSlice(this.world.storage, span.from, span.to, size);
    if (gapFrom !== undefined || hasDisorder) return false;
    const leaf = this.leafAt(placementIn(span.from), this.leaves.leafOfStorageKey(span.from));
    const index = indexAt(leaf, span.from);
    const segments = this.segmentsOf(span.from, entries);
    const restFrom = next ?? span.to;
    if (compareBytes(restFrom, endOf(leaf, index)) < 0) {
      const { sum } = leaf.segments[index] as Segment;
      for (const segment of segments) subtractSum(sum, segment.sum);
      segments.push({ from: lastingCopy(restFrom), sum });
    }
    const number = this.numberOf(leaf.stretch.placement, leaf.stretch.first);
    const countBefore = this.cutLeaves.has(number) ? leaf.segments.length : 0;
    leaf.segments.splice(index, 1, ...segments);
    this.joinSmallSegments(leaf);
    this.cutLeaves.set(number, leaf);
    this.count += leaf.segments.length - countBefore;
    this.dropUnused();
    return true;
  }

  /** The segments of a span that needs no cut, in the partitions that `counts` accepts. Their sums go on changing. */
  segmentsIn(span: Span, counts: (partition: number) => boolean): Segment[] {
    return [...this.leavesIn(span)].flatMap((leaf) => {
      if (!counts(Math.floor(leaf.stretch.first / this.leaves.perPartition))) return [];
      const { first, end } = indexesIn(leaf, span);
      return leaf.segments.slice(first, end);
    });
  }

  /**
   * The first segment whose sum is not that of its records, as text. It reads all their records, and is for tests only.
   */
  fault(): string | undefined {
    for (const leaf of this.cutLeaves.values()) {
      for (const [index, { from, sum }] of leaf.segments.entries()) {
        const read = sumOfRecords(this.world.storage.scan(from, endOf(leaf, index), Number.MAX_SAFE_INTEGER));
        if (!areSame(sum, read)) return `a segment has ${sum.join(" ")}, its rows ${read.join(" ")}`;
      }
    }
    return undefined;
  }

  private segmentsOf(from: Uint8Array, records: readonly StoreEntry[]): Segment[] {
    const { syncSegmentRows } = this.limits;
    const segments = [{ from, sum: sumOfRecords(records.slice(0, syncSegmentRows)) }];
    for (let first = syncSegmentRows; first < records.length; first += syncSegmentRows) {
      segments.push({
        from: lastingCopy(positionAfter((records[first - 1] as StoreEntry).key)),
        sum: sumOfRecords(records.slice(first, first + syncSegmentRows)),
      });
    }
    return segments;
  }

  /**
   * Joins neighbours when a leaf has far more segments than its records need, as a queue has whose old cells are gone.
   * The spare number lets one span be cut at both its ends before this happens again, even if each turn reads a single
   * record.
   */
  private joinSmallSegments(leaf: SegmentedLeaf): void {
    const { syncSegmentRows } = this.limits;
    const needed = countOf(this.leaves.sumOf(leaf.stretch, EVERY_PARTITION)) / syncSegmentRows;
    if (leaf.segments.length <= 4 * needed + SPARE_SEGMENTS_FACTOR * syncSegmentRows) return;
    const joined: Segment[] = [];
    for (const segment of leaf.segments) {
      const last = joined.at(-1);
      const fits = last !== undefined && countOf(last.sum) + countOf(segment.sum) <= syncSegmentRows;
      if (fits) addSum(last.sum, segment.sum);
      else joined.push(segment);
    }
    leaf.segments = joined;
  }

  /**
   * If there are too many segments, drops those of the leaves that were used longest ago. Leaves that a sync may still
   * be working on stay, or it might have to read them again and again.
   */
  private dropUnused(): void {
    const { syncSegmentItemsMax, syncDeadlineMs } = this.limits;
    if (this.count <= syncSegmentItemsMax) return;
    const beforeMs = this.world.clock.nowMs() - syncDeadlineMs;
    const unused = [...this.cutLeaves.values()].filter(({ usedAtMs }) => usedAtMs < beforeMs);
    for (const leaf of unused.sort((a, b) => a.usedAtMs - b.usedAtMs)) {
      // A quarter is freed at once, so that the sorting is rare.
      if (this.count > 0.75 * syncSegmentItemsMax) this.drop(leaf);
    }
  }

  private drop({ stretch, segments }: SegmentedLeaf): void {
    this.cutLeaves.delete(this.numberOf(stretch.placement, stretch.first));
    this.count -= segments.length;
  }

  private *leavesIn(span: Span): IterableIterator<SegmentedLeaf> {
    const { placement, first, end } = this.stretchOf(span);
    for (let leaf = first; leaf < end; leaf++) yield this.leafAt(placement, leaf);
  }

  /** The leaves that a span touches. */
  private stretchOf({ from, to }: Span): Stretch {
    const { leaves } = this;
    const placement = placementIn(from);
    const first = leaves.leafOfStorageKey(from);
    if (placementIn(to) !== placement) return { placement, first, end: leaves.perPlacement };
    const last = leaves.leafOfStorageKey(to);
    const endsBeforeLast = compareBytes(to, leaves.boundsOf({ placement, first: last, end: last + 1 }).from) <= 0;
    return { placement, first, end: endsBeforeLast ? last : last + 1 };
  }

  /** A leaf with its segments. One that has not been cut is a single segment. */
  private leafAt(placement: number, first: number): SegmentedLeaf {
    const leaf =
      this.cutLeaves.get(this.numberOf(placement, first)) ?? this.uncut({ placement, first, end: first + 1 });
    leaf.usedAtMs = this.world.clock.nowMs();
    return leaf;
  }

  private uncut(stretch: Stretch): SegmentedLeaf {
    const { from, to } = this.leaves.boundsOf(stretch);
    const segments = [{ from: lastingCopy(from), sum: this.leaves.sumOf(stretch, EVERY_PARTITION) }];
    return { stretch, to: lastingCopy(to), segments, usedAtMs: 0 };
  }

  private numberOf(placement: number, leaf: number): number {
    return placement * this.leaves.perPlacement + leaf;
  }
}

export function sumOfSegments(segments: readonly Segment[]): Sum {
  const total = newSum();
  for (const { sum } of segments) addSum(total, sum);
  return total;
}

function sumOfRecords(records: readonly StoreEntry[]): Sum {
  const sum = newSum();
  for (const { value } of records) addRecord(sum, value);
  return sum;
}

/** The index of the segment in which a position lies; that of the first or the last one if it lies outside the leaf. */
function indexAt({ segments }: SegmentedLeaf, position: Uint8Array): number {
  return Math.max(0, countBefore(segments, ({ from }) => compareBytes(from, position) <= 0) - 1);
}

/** The segments of a leaf that a span touches: those with the indexes `first` to `end` - 1. */
function indexesIn(leaf: SegmentedLeaf, { from, to }: Span): { first: number; end: number } {
  const last = indexAt(leaf, to);
  const endsBeforeLast = compareBytes(to, (leaf.segments[last] as Segment).from) <= 0;
  return { first: indexAt(leaf, from), end: endsBeforeLast ? last : last + 1 };
}

function endOf(leaf: SegmentedLeaf, index: number): Uint8Array {
  return leaf.segments[index + 1]?.from ?? leaf.to;
}
