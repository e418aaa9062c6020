/**
 * The mark of a key in a row bucket: the ranges of cells that were cleared, each with the stamp of its clear. It does
 * the job of Cassandra's range tombstones.
 *
 * A mark gives each sort key a stamp or none, and two marks merge by the higher stamp of each sort key. A cell whose
 * stamp is not above that of the mark is *covered*: it counts as deleted. So a clear is like a delete of every possible
 * cell in its range, and needs cells in which the later stamp wins. A stamp could not cut a counter or a set in two.
 *
 * The mark is stored as one more record of its key, under the empty sort key, which no cell has. So hints,
 * anti-entropy, backups and changes of the layout move it like any other record.
 */
import { compareBytes, equalBytes, MalformedBytes, Reader, Writer } from "../../../util/bytes.js";
import { countBefore } from "../../../util/sorted.js";
import { mayHaveIds } from "../idempotency/idempotency.js";
import { tombstoneOf } from "../register.js";
import type { AnyLattice } from "../registry.js";
import { CLIENT, compareStamps, readStamp, type Stamp, writeStamp } from "../stamp.js";

/** The sort keys from `from`, which may be empty, up to `to`, which is not included. */
export interface SortRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

export interface ClearedRange extends SortRange {
  readonly stamp: Stamp;
}

/** The `to` of a range without an end. Sort keys are UTF-8, which never has the byte 0xff. */
export const BEHIND_ALL_SORTS: Uint8Array = Uint8Array.of(0xff);

const TAG = 10;

export class ClearMark {
  /** `ranges` has at least one range. They ascend, none is empty, none overlap, and two that touch have different stamps. */
  constructor(readonly ranges: readonly ClearedRange[]) {}

  /** The stamp of the last clear of this sort key, or undefined if it was not cleared. */
  stampAt(sort: Uint8Array): Stamp | undefined {
    const range = this.ranges[countBefore(this.ranges, ({ to }) => compareBytes(to, sort) <= 0)];
    return range !== undefined && compareBytes(range.from, sort) <= 0 ? range.stamp : undefined;
  }

  /** Whether a cell that was last changed with this stamp counts as deleted. */
  covers(sort: Uint8Array, changed: Stamp | undefined): boolean {
    const cleared = this.stampAt(sort);
    return cleared !== undefined && (changed === undefined || compareStamps(changed, cleared) <= 0);
  }

  get lastStamp(): Stamp {
    return this.ranges.map(({ stamp }) => stamp).reduce((a, b) => higherOf(a, b) as Stamp);
  }

  /** The time of the last clear of any sort key in this range, or 0 if none was cleared. */
  lastTimeUsIn({ from, to }: SortRange): number {
    const overlapping = this.ranges.filter(
      (each) => compareBytes(each.from, to) < 0 && compareBytes(from, each.to) < 0,
    );
    return Math.max(0, ...overlapping.map(({ stamp }) => stamp.timeUs));
  }

  /** The smallest range that contains all cleared ones. */
  get extent(): SortRange {
    return { from: (this.ranges[0] as ClearedRange).from, to: (this.ranges.at(-1) as ClearedRange).to };
  }

  /** The join. Returns this mark ITSELF when the other one adds nothing. */
  merge(other: ClearMark): ClearMark {
    const bounds = [...this.ranges, ...other.ranges].flatMap(({ from, to }) => [from, to]).sort(compareBytes);
    const ranges: ClearedRange[] = [];
    let hasGrown = false;
    for (const [index, from] of bounds.entries()) {
      const to = bounds[index + 1];
      if (to === undefined || equalBytes(from, to)) continue;
      const ours = this.stampAt(from);
      const stamp = higherOf(ours, other.stampAt(from));
      if (stamp === undefined) continue;
      hasGrown ||= stamp !== ours;
      const last = ranges.at(-1);
      if (last !== undefined && continues(last, from, stamp))
        ranges[ranges.length - 1] = { from: last.from, to, stamp };
      else ranges.push({ from, to, stamp });
    }
    return hasGrown ? new ClearMark(ranges) : this;
  }

  encode(): Uint8Array {
    const writer = new Writer().u8(TAG);
    for (const { from, to, stamp } of this.ranges) writeStamp(writer.long(from).long(to), stamp);
    return writer.finish();
  }

  /** Throws MalformedBytes for bytes that `encode` cannot have written. */
  static decode(bytes: Uint8Array): ClearMark {
    const reader = new Reader(bytes);
    if (reader.u8() !== TAG || reader.remaining === 0) throw new MalformedBytes("not a mark of cleared ranges");
    const ranges: ClearedRange[] = [];
    while (reader.remaining > 0) {
      const range = { from: reader.long(), to: reader.long(), stamp: readStamp(reader) };
      const last = ranges.at(-1);
      const follows =
        last === undefined || (compareBytes(last.to, range.from) <= 0 && !continues(last, range.from, range.stamp));
      if (!follows || compareBytes(range.from, range.to) >= 0) throw new MalformedBytes("cleared ranges out of order");
      ranges.push(range);
    }
    return new ClearMark(ranges);
  }
}

export function containsRange(outer: SortRange, inner: SortRange): boolean {
  return compareBytes(outer.from, inner.from) <= 0 && compareBytes(inner.to, outer.to) <= 0;
}

/** Whether an encoded state is a mark. */
export function isMarkState(state: Uint8Array): boolean {
  return state[0] === TAG;
}

/** Returns `a` ITSELF unless `b` is higher. */
function higherOf(a: Stamp | undefined, b: Stamp | undefined): Stamp | undefined {
  return a === undefined || (b !== undefined && compareStamps(b, a) > 0) ? b : a;
}

function continues(last: ClearedRange, from: Uint8Array, stamp: Stamp): boolean {
  return equalBytes(last.to, from) && compareStamps(last.stamp, stamp) === 0;
}

/**
 * The lattice of all records of a bucket whose cells can be cleared: a state is that of a cell, or a `ClearMark`. So
 * code that only moves and merges states need not know marks. To such code a mark looks like a tombstone: it has no
 * value, and may be collected. No record ever has both kinds of states, since replicas refuse a state of the wrong
 * kind.
 */
export function withMarks(cells: AnyLattice): AnyLattice {
  const asCell = (state: unknown) => (state instanceof ClearMark ? cells.bottom : state);
  return {
    ...cells,
    hasMarks: true,
    merge(a, b) {
      if (a instanceof ClearMark) return b instanceof ClearMark ? a.merge(b) : a;
      return b instanceof ClearMark ? b : cells.merge(a, b);
    },
    view: (state, nowMs) => cells.view(asCell(state), nowMs),
    isAbsent: (state, nowMs) => state instanceof ClearMark || cells.isAbsent(state, nowMs),
    isDead: (state, nowMs) => state instanceof ClearMark || cells.isDead(state, nowMs),
    deadFromMs: (state) => cells.deadFromMs?.(asCell(state)) ?? 0,
    lastStamp: (state) => (state instanceof ClearMark ? state.lastStamp : cells.lastStamp(state)),
    encode: (state) => (state instanceof ClearMark ? state.encode() : cells.encode(state)),
    decode: (bytes) => (isMarkState(bytes) ? ClearMark.decode(bytes) : cells.decode(bytes)),
  };
}

/** What a clear makes of one cell. */
export interface ClearedCell {
  /** The encoded state that readers get. It is the stored one ITSELF if the clear does not change it. */
  readonly state: Uint8Array;
  /** Whether the mark alone gives this state, so that the cell needs no record. */
  readonly isImplied: boolean;
}

/**
 * Applies the clear with this stamp to a cell that is `stored`, or absent. A covered cell becomes a tombstone with that
 * stamp. It keeps a record only while it has idempotency keys: without them, the retry of a put would bring the cleared
 * value back.
 */
export function clearCell(lattice: AnyLattice, stored: Uint8Array | undefined, stamp: Stamp): ClearedCell {
  const before = stored === undefined ? lattice.bottom : lattice.decode(stored);
  const changed = lattice.lastStamp(before);
  if (stored !== undefined && changed !== undefined && compareStamps(changed, stamp) > 0) {
    return { state: stored, isImplied: false };
  }
  const tombstone = tombstoneOf(stamp);
  const after = lattice.merge(before, tombstone);
  if (lattice.isDead(after, 0)) return { state: lattice.encode(tombstone), isImplied: true };
  return { state: after === before && stored !== undefined ? stored : lattice.encode(after), isImplied: false };
}

/**
 * What a replica stores of a cell when it has purged the clear with this stamp: nothing, a tombstone with the cell's idempotency
 * keys, or `stored` ITSELF if there is nothing to do.
 *
 * Such a tombstone is written only once, however many clears follow. It is stamped right above the value that it replaces, so
 * replicas store the same bytes although they purge after different clears.
 */
export function purgedCell(lattice: AnyLattice, stored: Uint8Array, stamp: Stamp): Uint8Array | undefined {
  const before = lattice.decode(stored);
  const changed = lattice.lastStamp(before);
  if (changed !== undefined && compareStamps(changed, stamp) > 0) return stored;
  if (changed === undefined || !mayHaveIds(stored) || lattice.isDead(before, 0)) return undefined;
  if (lattice.isAbsent(before, 0)) return stored;
  const deleted = changed.timeUs + 1 < stamp.timeUs ? { timeUs: changed.timeUs + 1, actor: CLIENT } : stamp;
  const after = lattice.merge(before, tombstoneOf(deleted));
  return lattice.isDead(after, 0) ? undefined : lattice.encode(after);
}

/** Whether a cell is a tombstone that has idempotency keys. The purge leaves such a cell as it is. */
export function isTombstoneWithIds(lattice: AnyLattice, encoded: Uint8Array | undefined): boolean {
  if (encoded === undefined || !mayHaveIds(encoded)) return false;
  const state = lattice.decode(encoded);
  return lattice.isAbsent(state, 0) && !lattice.isDead(state, 0);
}
