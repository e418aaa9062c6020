/**
 * The merge of two packed states (packed-state.ts).
 *
 * Two replicas mostly differ in a few entries. Entries with equal bytes are copied. An entry that only one side has is
 * copied or left out by a look at its dot, so that the merge with a delete is quick too. Only the others are decoded,
 * and go through the merge of the type itself.
 */
import {
  addRun,
  assemble,
  type EntryBytes,
  type Named,
  type PackedState,
  type Run,
  type WithContext,
} from "./packed-state.js";
import { compareRuns } from "./skimmer.js";
import { joinTables } from "./stamp-encoding.js";

/** Returns `a` ITSELF when `b` adds nothing, and otherwise `b` ITSELF when `a` adds nothing. */
export function mergePacked<State extends WithContext, Entry extends Named>(
  a: PackedState<State, Entry>,
  b: PackedState<State, Entry>,
  merge: (a: State, b: State) => State,
): State | PackedState<State, Entry> {
  const ours = new Side(a, b.head);
  const theirs = new Side(b, a.head);
  const runs: Run<State, Entry>[] = [];
  if (a.count > 0 && b.count > 0) walkBoth(ours, theirs, runs);
  while (!ours.isOver) ours.takeAlone(runs);
  while (!theirs.isOver) theirs.takeAlone(runs);
  const ourPart = a.packing.withEntries(a.head, ours.decoded);
  const theirPart = b.packing.withEntries(b.head, theirs.decoded);
  const joined = merge(ourPart, theirPart);
  if (joined === ourPart && !ours.hasLost && !theirs.hasAdded) return a;
  if (!theirs.hasLost && !ours.hasAdded && merge(theirPart, ourPart) === theirPart) return b;
  return assemble(joined, runs);
}

/** So many entries are compared at once by native code, before they are compared one by one. */
const LEAP_ENTRIES = 256;

/** Takes the entries of both sides in the order of their names, until one side has no more. */
function walkBoth<State extends WithContext, Entry extends Named>(
  ours: Side<State, Entry>,
  theirs: Side<State, Entry>,
  runs: Run<State, Entry>[],
): void {
  const table = joinTables(ours.state.table, theirs.state.table);
  const ourBytes = ours.state.bytesFor(table);
  const theirBytes = theirs.state.bytesFor(table);
  let nextLeapAt = 0;
  while (!ours.isOver && !theirs.isOver) {
    const plain = Math.min(ours.plainAhead, theirs.plainAhead);
    const count = Math.min(plain, ours.index >= nextLeapAt ? LEAP_ENTRIES : 1);
    if (count > 0 && areEqual(ourBytes, ours.index, theirBytes, theirs.index, count)) {
      addRun(runs, ours.state, ours.index, ours.index + count);
      ours.index += count;
      theirs.index += count;
    } else if (count > 1) {
      nextLeapAt = ours.index + count;
    } else {
      const order = ours.state.compareNames(ours.index, theirs.state, theirs.index);
      if (order < 0) ours.takeAlone(runs);
      else if (order > 0) theirs.takeAlone(runs);
      else for (const side of [ours, theirs]) side.decode();
    }
  }
}

/** Whether `count` entries of two states have the same bytes. */
function areEqual(a: EntryBytes, index: number, b: EntryBytes, otherIndex: number, count: number): boolean {
  const from = a.offsets[index] as number;
  const to = a.offsets[index + count] as number;
  const otherFrom = b.offsets[otherIndex] as number;
  const otherTo = b.offsets[otherIndex + count] as number;
  if (to - from !== otherTo - otherFrom) return false;
  if (count > 1) return a.bytes.compare(b.bytes, otherFrom, otherTo, from, to) === 0;
  return compareRuns(a.bytes, from, to, b.bytes, otherFrom, otherTo) === 0;
}

/** One of the two states, while its entries are taken. */
class Side<State extends WithContext, Entry extends Named> {
  /** The index of the next entry. */
  index = 0;
  readonly decoded: Entry[] = [];
  /** Whether the other side has removed an entry that was not decoded. */
  hasLost = false;
  /** Whether the result has an entry that was not decoded, and that the other side lacks. */
  hasAdded = false;
  private readonly count: number;
  private irregularTaken = 0;

  constructor(
    readonly state: PackedState<State, Entry>,
    private readonly otherHead: State,
  ) {
    this.count = state.count;
  }

  get isOver(): boolean {
    return this.index === this.count;
  }

  /** The number of plain entries before the next irregular one. */
  get plainAhead(): number {
    return (this.state.irregular[this.irregularTaken] ?? this.count) - this.index;
  }

  decode(): void {
    if (this.plainAhead === 0) this.irregularTaken++;
    this.decoded.push(this.state.entryAt(this.index++));
  }

  /** Takes an entry that the other side lacks. */
  takeAlone(runs: Run<State, Entry>[]): void {
    const { state, index } = this;
    const isRemoved = this.plainAhead > 0 ? state.packing.isRemovedBy(this.otherHead, state.skim(index)) : undefined;
    if (isRemoved === undefined) return this.decode();
    if (!isRemoved) addRun(runs, state, index, index + 1);
    this.hasLost ||= isRemoved;
    this.hasAdded ||= !isRemoved;
    this.index++;
  }
}
