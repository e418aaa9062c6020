/**
 * The index of a packed state (packed-state.ts): where each entry begins, and what all entries are like.
 *
 * To skim 50,000 entries takes milliseconds, but a new state mostly has the entries of the one before it. So its index
 * takes from the earlier index whatever concerns entries with equal bytes, and only the other entries are skimmed.
 */

import type { NativeBuffer } from "../../../util/bytes.js";
import { lowerBound } from "../../../util/sorted.js";
import type { Skimmer } from "./skimmer.js";

export interface Index {
  /** The position of each entry, and last the end of the last entry. */
  readonly offsets: Int32Array;
  /** The indexes of the entries that are not plain, ascending. */
  readonly irregular: readonly number[];
  /** Plain entries with the same traits and the same life form a category. This has the index of one entry of each. */
  readonly categories: ReadonlyMap<string, number>;
  /** The indexes in `irregular` and `categories`, ascending. */
  readonly sampled: readonly number[];
  /** The index of a plain entry that has the earliest time of the table of stamps, or -1. */
  readonly earliestAt: number;
  readonly size: number;
}

/** The plain entries of an earlier state from the index `from` up to `to`, which is not included. */
interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** Collects the entries of a state in their order. */
export class IndexBuilder {
  count = 0;
  size = 0;
  earliestAt = -1;
  readonly categories: Map<string, number> = new Map();
  private readonly irregular: number[] = [];
  private offsets: Int32Array;
  // Most entries are of the same category as the one before, and then the category needs no name.
  private traits = -1;
  private lifeActor = 0;
  private lifeUs = 0;

  constructor(expectedCount: number) {
    this.offsets = new Int32Array(expectedCount + 1);
  }

  /** Adds the entry that was just skimmed. */
  addPlain(at: number, { traits, lifeActor, lifeUs, leastUs, size }: Skimmer): void {
    if (leastUs === 0) this.earliestAt = this.count;
    if (traits !== this.traits || lifeActor !== this.lifeActor || lifeUs !== this.lifeUs) {
      this.traits = traits;
      this.lifeActor = lifeActor;
      this.lifeUs = lifeUs;
      this.noteCategory(`${traits} ${lifeActor} ${lifeUs}`, this.count);
    }
    this.add(at, size);
  }

  addIrregular(at: number, size: number): void {
    this.irregular.push(this.count);
    this.add(at, size);
  }

  /** Adds entries of an earlier state, whose bytes begin at `at` here. The caller adds their size. */
  addKnown(at: number, known: Index, { from, to }: Stretch): void {
    const isWithin = (index: number) => index >= from && index < to;
    const indexShift = this.count - from;
    for (const [category, index] of known.categories)
      if (isWithin(index)) this.noteCategory(category, index + indexShift);
    if (isWithin(known.earliestAt)) this.earliestAt = known.earliestAt + indexShift;

    this.reserve(to - from);
    const { offsets } = this;
    const source = known.offsets;
    const shift = at - (source[from] as number);
    for (let index = from; index < to; index++) offsets[index + indexShift] = (source[index] as number) + shift;
    this.count += to - from;
  }

  /** `end` is the position behind the last entry. */
  finish(end: number): Index {
    const { offsets, count, irregular, categories, earliestAt, size } = this;
    offsets[count] = end;
    const sampled = ascending([...irregular, ...categories.values()]);
    return { offsets: offsets.subarray(0, count + 1), irregular, categories, sampled, earliestAt, size };
  }

  private add(at: number, size: number): void {
    this.reserve(1);
    this.offsets[this.count++] = at;
    this.size += size;
  }

  private noteCategory(category: string, index: number): void {
    if (!this.categories.has(category)) this.categories.set(category, index);
  }

  /** Makes room for more entries, and for the end. */
  private reserve(more: number): void {
    if (this.count + more < this.offsets.length) return;
    const larger = new Int32Array(Math.ceil(1.5 * (this.count + more + 1)));
    larger.set(this.offsets);
    this.offsets = larger;
  }
}

/** What `IndexReuse` needs of the earlier state. */
interface EarlierState {
  readonly bytes: NativeBuffer;
  readonly index: Index;
  /** Compares the name of an entry with the one that `bytes` have from `from` up to `to`. */
  compareNameWith(index: number, bytes: Uint8Array, from: number, to: number): number;
  /** The size of an entry, as limits count it. */
  sizeAt(index: number): number;
}

/** If more than this share of the entries differs, skimming all is quicker than comparing. */
const DIFFERENT_SHARE_MAX = 1 / 8;
/** So many entries may differ in any case, because the time for them does not matter. */
const DIFFERENT_ENTRIES_MIN = 16;

/**
 * Goes through an earlier state beside the new one, in the order of their names. The plain entries of the earlier state
 * must be plain in the new one too, and have the same meaning there.
 */
export class IndexReuse {
  /** The entries of the earlier state before this index are taken or dropped. */
  private next = 0;
  private irregularPassed = 0;
  private droppedSize = 0;
  private differencesLeft: number;
  readonly count: number;

  constructor(private readonly earlier: EarlierState) {
    this.count = earlier.index.offsets.length - 1;
    this.differencesLeft = Math.max(DIFFERENT_ENTRIES_MIN, this.count * DIFFERENT_SHARE_MAX);
  }

  get isWorthwhile(): boolean {
    return this.differencesLeft >= 0;
  }

  /**
   * Adds to `built` the next plain entries, as far as `bytes` have them from `at` on. Returns the position behind them,
   * and that of the last one; or undefined if the next entry differs.
   */
  take(bytes: NativeBuffer, at: number, built: IndexBuilder): { end: number; lastAt: number } | undefined {
    const { index } = this.earlier;
    const { offsets, irregular } = index;
    const from = this.next;
    while ((irregular[this.irregularPassed] ?? from) < from) this.irregularPassed++;
    const plainTo = irregular[this.irregularPassed] ?? this.count;
    const start = offsets[from] as number;
    const lengthMax = Math.min((offsets[plainTo] as number) - start, bytes.length - at);
    const equalTo = start + commonLength(this.earlier.bytes, start, bytes, at, lengthMax);
    const to = lowerBound(from, plainTo, (each) => (offsets[each + 1] as number) <= equalTo);
    if (to === from) return undefined;

    built.addKnown(at, index, { from, to });
    this.next = to;
    return { end: at + (offsets[to] as number) - start, lastAt: at + (offsets[to - 1] as number) - start };
  }

  /** Drops the entries up to the name of one that was skimmed. So all that are taken later come after that name. */
  dropUpTo(bytes: Uint8Array, nameAt: number, nameEnd: number): void {
    this.differencesLeft--;
    while (this.hasMore && this.earlier.compareNameWith(this.next, bytes, nameAt, nameEnd) <= 0) this.drop();
  }

  /** Adds the size of all taken entries to `built`. Returns false if only skimming all entries gives the right index. */
  complete(built: IndexBuilder): boolean {
    while (this.hasMore) this.drop();
    const { categories, earliestAt, size } = this.earlier.index;
    built.size += size - this.droppedSize;
    // The entry that stood for a category or for the earliest time is gone, and a taken entry may be like it.
    const hasAllCategories = categories.keys().every((category) => built.categories.has(category));
    return this.isWorthwhile && hasAllCategories && (earliestAt < 0 || built.earliestAt >= 0);
  }

  private get hasMore(): boolean {
    return this.next < this.count && this.isWorthwhile;
  }

  private drop(): void {
    this.differencesLeft--;
    this.droppedSize += this.earlier.sizeAt(this.next++);
  }
}

/** Fewer bytes than this are compared one by one, because a call of native code costs as much. */
const NATIVE_BYTES_MIN = 64;

/** The number of equal bytes from these positions on, up to `lengthMax`. */
function commonLength(a: NativeBuffer, aAt: number, b: NativeBuffer, bAt: number, lengthMax: number): number {
  let length = 0;
  const areNextEqual = (step: number) =>
    length + step <= lengthMax &&
    a.compare(b, bAt + length, bAt + length + step, aAt + length, aAt + length + step) === 0;
  let step = NATIVE_BYTES_MIN;
  for (; areNextEqual(step); step *= 2) length += step;
  for (step /= 2; step >= NATIVE_BYTES_MIN; step /= 2) if (areNextEqual(step)) length += step;
  while (length < lengthMax && a[aAt + length] === b[bAt + length]) length++;
  return length;
}

/** Indexes in ascending order, none twice. */
export function ascending(indexes: Iterable<number>): number[] {
  return [...new Set(indexes)].sort((a, b) => a - b);
}
