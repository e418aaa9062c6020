/**
 * The merge of two packed states (packed-state.ts).
 *
 * Two replicas mostly differ in a few entries. Entries with equal bytes are copied. An entry that only one side has is
 * copied or left out by a look at its dot, so that the merge with a delete is quick too. For the same reason a counter
 * that one side has reset is copied. Large sets and maps within a map are compared in the same way. Only the other
 * entries are decoded, and go through the merge of the type itself.
 */
import { includes } from "../causal-context.js";
import { joinTables } from "../stamp-encoding.js";
import { assemble, Rest } from "./packed-assembly.js";
import type { EntryBytes, Named, PackedState, Packing, WithContext } from "./packed-state.js";
import { compareRuns } from "./skimmer.js";

/** Returns `a` ITSELF when `b` adds nothing, and `b` ITSELF when it is `a` with further changes. */
export function mergePacked<State extends WithContext, Entry extends Named>(
  a: PackedState<State, Entry>,
  b: PackedState<State, Entry>,
  merge: (a: State, b: State) => State,
): State | PackedState<State, Entry> {
  const { packing } = a;
  const ours = new Side(a, { otherHead: b.head, hasLost: false, hasAdded: false });
  const theirs = new Side(b, { otherHead: a.head, hasLost: false, hasAdded: false });
  const rest = new Comparison(packing, ours, theirs, false).run();
  const ourPart = packing.withEntries(a.head, ours.decoded);
  const theirPart = packing.withEntries(b.head, theirs.decoded);
  // A merge tells only whether the result is its first argument, and a state with more in its context is never the other.
  if (!includes(a.head.context, b.head.context)) {
    const joined = merge(theirPart, ourPart);
    return joined === theirPart && !theirs.fate.hasLost && !ours.fate.hasAdded ? b : assemble(joined, rest);
  }
  const joined = merge(ourPart, theirPart);
  return joined === ourPart && !ours.fate.hasLost && !theirs.fate.hasAdded ? a : assemble(joined, rest);
}

/** So many entries are compared at once by native code, before they are compared one by one. */
const LEAP_ENTRIES = 256;

/** Takes the entries of two lists in the order of their names, and decodes those that have to be merged. */
class Comparison<State extends WithContext, Entry extends Named> {
  private readonly rest: Rest<State, Entry>;

  /** `needsWitness` is true for lists within an entry, until an entry that stays is decoded: see `Rest`. */
  constructor(
    private readonly packing: Packing<State, Entry>,
    private readonly ours: Side<State, Entry>,
    private readonly theirs: Side<State, Entry>,
    private needsWitness: boolean,
  ) {
    this.rest = new Rest(packing);
  }

  /** Returns the entries of the result that were not decoded. */
  run(): Rest<State, Entry> {
    const { ours, theirs } = this;
    if (!ours.isOver && !theirs.isOver) this.walkBoth();
    while (!ours.isOver) this.takeAlone(ours);
    while (!theirs.isOver) this.takeAlone(theirs);
    return this.rest;
  }

  /** Takes entries until one side has no more. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  private walkBoth(): void {
    const { ours, theirs } = this;
    const table = joinTables(ours.list.table, theirs.list.table);
    const ourBytes = ours.list.bytesFor(table);
    const theirBytes = theirs.list.bytesFor(table);
    let nextLeapAt = 0;
    while (!ours.isOver && !theirs.isOver) {
      const plain = Math.min(ours.plainAhead, theirs.plainAhead);
      const count = Math.min(plain, ours.index >= nextLeapAt ? LEAP_ENTRIES : 1);
      if (count > 0 && areEqual(ourBytes, ours.index, theirBytes, theirs.index, count)) {
        this.keep([ours, theirs], count);
      } else if (count > 1) {
        nextLeapAt = ours.index + count;
      } else {
        const order = ours.list.compareNames(ours.index, theirs.list, theirs.index);
        if (order !== 0) this.takeAlone(order < 0 ? ours : theirs);
        else if (plain > 0 && this.absorbs(theirs, ours)) this.keepInsteadOf(theirs, ours);
        else if (plain > 0 && this.absorbs(ours, theirs)) this.keepInsteadOf(ours, theirs);
        else this.decode([ours, theirs]);
      }
    }
  }

  private absorbs(side: Side<State, Entry>, other: Side<State, Entry>): boolean {
    return !this.needsWitness && this.packing.absorbs?.(side.list, side.index, other.list, other.index) === true;
  }

  /** Takes the entry of one side, and drops the different entry that the other side has under the same name. */
  private keepInsteadOf(side: Side<State, Entry>, other: Side<State, Entry>): void {
    side.fate.hasAdded = true;
    other.fate.hasLost = true;
    this.keep([side], 1);
    other.index++;
  }

  /** Takes an entry that the other side lacks. */
  private takeAlone(side: Side<State, Entry>): void {
    const { list, index, fate } = side;
    const isRemoved = side.plainAhead > 0 ? this.packing.isRemovedBy(fate.otherHead, list.skim(index)) : undefined;
    if (isRemoved === undefined) return this.decode([side]);
    fate.hasLost ||= isRemoved;
    fate.hasAdded ||= !isRemoved;
    if (isRemoved) side.index++;
    else this.keep([side], 1);
  }

  /** Takes entries that stay as they are, from the sides that have them. */
  private keep(sides: Sides<State, Entry>, count: number): void {
    if (this.needsWitness) {
      this.needsWitness = false;
      return this.decode(sides);
    }
    const [{ list, index }] = sides;
    this.rest.add(list, index, index + count);
    for (const side of sides) side.index += count;
  }

  /** Decodes the next entry of the sides that have it. Of a large list within it, only what differs is decoded. */
  private decode(sides: Sides<State, Entry>): void {
    const isLarge = sides.some(({ list, index }) => list.isLarge(index));
    const inner = isLarge ? sides.map(({ list, index }) => list.listWithin(index)) : [];
    const [first] = inner;
    if (first === undefined || inner.includes(undefined)) {
      for (const side of sides) side.decode();
      return;
    }
    const name = sides[0].list.nameAt(sides[0].index);
    const within = (side: Side<State, Entry>) => {
      const list = inner[sides.indexOf(side)];
      return new Side(list ?? first, side.fate, list?.count ?? 0);
    };
    const ours = within(this.ours);
    const theirs = within(this.theirs);
    this.rest.addWithin(name, new Comparison(first.packing, ours, theirs, true).run());
    for (const side of sides) {
      const { decoded } = side === this.ours ? ours : theirs;
      if (decoded.length > 0) side.decoded.push(side.list.entryWith(name, decoded));
      side.index++;
    }
  }
}

/** Whether `count` entries of two lists have the same bytes. */
function areEqual(a: EntryBytes, index: number, b: EntryBytes, otherIndex: number, count: number): boolean {
  const from = a.offsets[index] as number;
  const to = a.offsets[index + count] as number;
  const otherFrom = b.offsets[otherIndex] as number;
  const otherTo = b.offsets[otherIndex + count] as number;
  if (to - from !== otherTo - otherFrom) return false;
  if (count > 1) return a.bytes.compare(b.bytes, otherFrom, otherTo, from, to) === 0;
  return compareRuns(a.bytes, from, to, b.bytes, otherFrom, otherTo) === 0;
}

/** What becomes of those entries of one state that the other state lacks, and that are not decoded. */
interface Fate<State> {
  readonly otherHead: State;
  /** Whether the other state has removed any of them. */
  hasLost: boolean;
  /** Whether the result has any of them. */
  hasAdded: boolean;
}

/** One or both sides of a comparison. */
type Sides<State extends WithContext, Entry extends Named> = readonly [Side<State, Entry>, ...Side<State, Entry>[]];

/** One of two lists, while its entries are taken. */
class Side<State extends WithContext, Entry extends Named> {
  /** The index of the next entry. */
  index = 0;
  readonly decoded: Entry[] = [];
  private irregularTaken = 0;

  /** A `count` of 0 stands for a list that this side lacks. */
  constructor(
    readonly list: PackedState<State, Entry>,
    readonly fate: Fate<State>,
    private readonly count = list.count,
  ) {}

  get isOver(): boolean {
    return this.index === this.count;
  }

  /** The number of plain entries before the next irregular one. */
  get plainAhead(): number {
    return (this.list.irregular[this.irregularTaken] ?? this.count) - this.index;
  }

  decode(): void {
    if (this.plainAhead === 0) this.irregularTaken++;
    this.decoded.push(this.list.entryAt(this.index++));
  }
}
