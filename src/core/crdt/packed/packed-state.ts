/**
 * A packed state: a collection whose entries stay in their encoded bytes, with an index of where each begins.
 *
 * Entries are in the order of their names, so one is found by binary search, and only that one is decoded. The meaning
 * of an entry's bytes depends on nothing but the table of stamps (stamp-encoding.ts). So a new state is put together
 * from a few decoded entries and from *runs* of entries that are copied (packed-assembly.ts).
 */

import { asBuffer, MalformedBytes, type NativeBuffer, Reader, Writer } from "../../../util/bytes.js";
import { memorySizeOf } from "../../../util/memory-size.js";
import { lowerBound } from "../../../util/sorted.js";
import { type Context, includes } from "../causal-context.js";
import { isSameTable, type StampPacker, type StampTable, type StampUnpacker } from "../stamp-encoding.js";
import { type Index, IndexBuilder, IndexReuse } from "./packed-index.js";
import { compareRuns, Skimmer } from "./skimmer.js";

/** Tells a cache that one of its states keeps so many more bytes in memory. */
export type OnKept = (bytes: number) => void;

export interface WithContext {
  readonly context: Context;
}

export interface Named {
  readonly name: string;
}

/** What comes before the entries of an encoded state. */
export interface Head<State> {
  /** The state without any entry. */
  readonly state: State;
  /** The table of stamps. A state that cannot have entries may lack it. */
  readonly stamps: StampUnpacker | undefined;
  /** The number of entries, if the encoding announces it. */
  readonly count?: number;
}

/** How a type encodes its entries, and what is around them. */
export interface Packing<State, Entry> {
  readHead(reader: Reader): Head<State>;
  writeHead(writer: Writer, stamps: StampPacker, state: State, count: number): void;
  entriesOf(state: State): readonly Entry[];
  withEntries(state: State, entries: readonly Entry[]): State;
  /** Reads one entry of `head`. Throws MalformedBytes. */
  read(reader: Reader, stamps: StampUnpacker, head: State): Entry;
  note(stamps: StampPacker, entries: readonly Entry[]): void;
  write(writer: Writer, stamps: StampPacker, entry: Entry): void;
  /** The size of entries, as limits count it. */
  sizeOf(entries: readonly Entry[]): number;
  /** The length of an entry's name, from the integer with which the entry begins. */
  nameLength(prefix: number): number;
  /** Skims the rest of an entry that begins with `prefix`, and whose name the skimmer has just passed. */
  skim(skimmer: Skimmer, prefix: number, nameAt: number, head: State): void;
  /**
   * Whether a merge with `other`, which lacks the plain entry that was just skimmed, removes that entry or leaves it as
   * it is. The result is undefined if the entry has to be decoded for that.
   */
  isRemovedBy(other: State, skimmed: Skimmer): boolean | undefined;
  /**
   * Whether the merge of two plain entries with one name is the first of them, whatever the contexts are. It may be
   * false in any case: then both are decoded.
   */
  readonly absorbs?: Absorbs | undefined;
  /** Whether the entries that are plain under the head `before` are so under `after`, apart from the heads' contexts. */
  staysPlain?(before: State, after: State): boolean;
  readonly nesting?: Nesting<State, Entry> | undefined;
}

type EntryList = Pick<PackedState<WithContext, Named>, "nameAt" | "behindName">;
export type Absorbs = (list: EntryList, index: number, other: EntryList, otherIndex: number) => boolean;

/** How the entries of a type have lists of entries within them, as a map has sets and maps. */
export interface Nesting<State, Entry> {
  /** An entry with no more bytes than this is decoded whole. */
  readonly bytesMin: number;
  /** The packing of the list within an entry of this name, if there is such a list. */
  packingWithin(name: string): Packing<State, Entry> | undefined;
  entryWith(name: string, entries: readonly Entry[]): Entry;
  /** Writes what comes before the length of the list within an entry, and returns that list. */
  writeStart(writer: Writer, stamps: StampPacker, entry: Entry): readonly Entry[];
}

/** Encoded entries, and the position of each. The last position is the end of the last entry. */
export interface EntryBytes {
  readonly bytes: NativeBuffer;
  readonly offsets: ArrayLike<number>;
}

/** A reader that can be moved to any entry. */
class MovableReader extends Reader {
  get position(): number {
    return this.offset;
  }

  moveTo(position: number): void {
    this.offset = position;
  }
}

const NO_TABLE: StampTable = { actors: [], earliestUs: Number.MAX_SAFE_INTEGER };

export class PackedState<State extends WithContext, Entry extends Named> {
  /** The state without its entries. */
  readonly head: State;
  readonly table: StampTable;
  /** The position of the first entry. */
  readonly start: number;
  readonly bytes: NativeBuffer;
  private readonly announced: Head<State>;
  private readonly reader: MovableReader;
  private readonly skimmer: Skimmer;
  private lastName: string | undefined;
  private lastIndex = -1;
  private knownIndex: Index | undefined;
  private knownSample: State | undefined;
  /** A state whose index can save work. It is kept only until this state has its own. */
  private earlier: PackedState<State, Entry> | undefined;

  /** Is told of all that this state decodes and keeps, also in the lists within it, so that a cache can count it. */
  onKept: OnKept | undefined;

  private readonly listsWithin = new Map<number, PackedState<State, Entry>>();

  /**
   * Reads the head alone. Bytes from outside must pass `check` too. With `outer`, this is the list within an entry of that
   * state: it begins where the reader of `outer` is, ends with `bytes`, and has the head of `outer`.
   */
  constructor(
    readonly packing: Packing<State, Entry>,
    bytes: Uint8Array,
    outer?: PackedState<State, Entry>,
  ) {
    this.bytes = asBuffer(bytes);
    this.onKept = outer?.onKept;
    this.reader = outer?.reader ?? new MovableReader(bytes);
    this.announced = outer ? { ...outer.announced, count: this.reader.varint() } : packing.readHead(this.reader);
    this.head = this.announced.state;
    this.table = this.announced.stamps ?? NO_TABLE;
    this.start = this.reader.position;
    this.skimmer = new Skimmer(this.bytes, this.table, this.head.context);
  }

  /** Names a state that probably has most of these entries. That saves time, and changes no result. */
  resembling(earlier: unknown): this {
    const isIndexed = earlier instanceof PackedState && earlier.knownIndex !== undefined;
    if (isIndexed && earlier.packing === this.packing) this.earlier = earlier;
    return this;
  }

  /** Throws MalformedBytes for exactly those bytes that the type's whole decoding refuses. */
  check(): this {
    this.knownIndex ??= this.makeIndex();
    return this;
  }

  get index(): Index {
    this.knownIndex ??= this.makeIndex();
    return this.knownIndex;
  }

  get offsets(): Int32Array {
    return this.index.offsets;
  }

  get count(): number {
    return this.offsets.length - 1;
  }

  /** The size of all entries, as limits count it. */
  get size(): number {
    return this.index.size;
  }

  /** The indexes of the entries that are not plain, ascending. No run has them, so every change decodes them. */
  get irregular(): readonly number[] {
    return this.index.irregular;
  }

  /** The indexes of the entries of `sample`, ascending. */
  get sampled(): readonly number[] {
    return this.index.sampled;
  }

  /**
   * The state with its irregular entries, and with one plain entry of each category. It stands for the whole state in
   * all questions that depend only on which categories of entries there are, such as whether there is a value.
   */
  get sample(): State {
    const sampleAt = (index: number) => {
      const inner = this.isLarge(index) ? this.listWithin(index) : undefined;
      return inner ? this.entryWith(this.nameAt(index), inner.packing.entriesOf(inner.sample)) : this.entryAt(index);
    };
    if (this.knownSample === undefined) {
      const entries = this.sampled.map(sampleAt);
      this.knownSample = this.packing.withEntries(this.head, entries);
      this.onKept?.(memorySizeOf(entries));
    }
    return this.knownSample;
  }

  /** The state with only the entries of these indexes, which ascend. */
  part(indexes: readonly number[]): State {
    return this.packing.withEntries(
      this.head,
      indexes.map((index) => this.entryAt(index)),
    );
  }

  entryAt(index: number): Entry {
    return this.read(this.offsets[index] as number);
  }

  /** Whether an entry is so large that a list within it should not be decoded whole. */
  isLarge(index: number): boolean {
    const { offsets, packing } = this;
    return (
      packing.nesting !== undefined &&
      (offsets[index + 1] as number) - (offsets[index] as number) > packing.nesting.bytesMin
    );
  }

  /** The list within an entry, if the entry is plain and has one. */
  listWithin(index: number): PackedState<State, Entry> | undefined {
    const known = this.listsWithin.get(index);
    if (known !== undefined || this.irregular.includes(index)) return known;
    const packing = this.packing.nesting?.packingWithin(this.nameAt(index));
    if (packing === undefined) return undefined;
    this.reader.moveTo(this.behindName(index).at);
    const list = new PackedState(packing, this.bytes.subarray(0, this.offsets[index + 1]), this);
    this.listsWithin.set(index, list);
    return list;
  }

  /** The entry of this name whose list has these entries. */
  entryWith(name: string, entries: readonly Entry[]): Entry {
    return (this.packing.nesting as Nesting<State, Entry>).entryWith(name, entries);
  }

  /** Whether any name begins with this letter. */
  hasLetter(letter: string): boolean {
    const index = this.placeOf(letter);
    return index < this.count && this.nameAt(index).startsWith(letter);
  }

  /** The name of an entry, without its first `skipped` bytes. */
  nameAt(index: number, skipped = 0): string {
    const nameAt = this.passName(this.offsets[index] as number);
    return this.bytes.latin1Slice(nameAt + skipped, this.skimmer.at);
  }

  /** The skimmer behind the name of an entry. It is valid until the next call of any method. */
  behindName(index: number): Skimmer {
    this.passName(this.offsets[index] as number);
    return this.skimmer;
  }

  /** The skimmer at the end of an entry, with all that it has found. It is valid until the next call of any method. */
  skim(index: number): Skimmer {
    this.skimFrom(this.offsets[index] as number);
    return this.skimmer;
  }

  /** The index of the entry with this name, or -1. */
  indexOf(name: string): number {
    // An edit asks for each of its names several times in a row.
    if (name !== this.lastName) {
      const index = this.placeOf(name);
      this.lastName = name;
      this.lastIndex = index < this.count && this.compareName(index, name) === 0 ? index : -1;
    }
    return this.lastIndex;
  }

  /** The first index from `from` up to `to` whose name is not before `name`, or else `to`. */
  placeOf(name: string, from = 0, to = this.count): number {
    return lowerBound(from, to, (index) => this.compareName(index, name) < 0);
  }

  /** Compares the name of an entry with that of an entry of another state. */
  compareNames(index: number, other: PackedState<State, Entry>, otherIndex: number): number {
    const otherFrom = other.passName(other.offsets[otherIndex] as number);
    return this.compareNameWith(index, other.bytes, otherFrom, other.skimmer.at);
  }

  /** Compares the name of an entry with the one that `bytes` have from `from` up to `to`. */
  compareNameWith(index: number, bytes: Uint8Array, from: number, to: number): number {
    const nameAt = this.passName(this.offsets[index] as number);
    return compareRuns(this.bytes, nameAt, this.skimmer.at, bytes, from, to);
  }

  /** The size of an entry, as limits count it. */
  sizeAt(index: number): number {
    const { isPlain, size } = this.skim(index);
    return isPlain ? size : this.packing.sizeOf([this.entryAt(index)]);
  }

  /** The earliest time among the stamps of these entries, or `beforeUs` if none is before that. */
  earliestIn(from: number, to: number, beforeUs: number): number {
    const { earliestUs } = this.table;
    let foundUs = beforeUs;
    for (let index = from; index < to && foundUs > earliestUs; index++) {
      foundUs = Math.min(foundUs, earliestUs + this.skim(index).leastUs);
    }
    return foundUs;
  }

  /** Writes plain entries for a table of stamps, which has all their actors and no later time than theirs. */
  copy(writer: Writer, table: StampTable, from: number, to: number): void {
    const { offsets, bytes, skimmer } = this;
    let copiedTo = offsets[from] as number;
    if (!isSameTable(table, this.table)) {
      const numbers = this.table.actors.map((actor) => table.actors.indexOf(actor));
      const restamping = { writer, numbers, shiftUs: this.table.earliestUs - table.earliestUs, copiedTo };
      skimmer.restamping = restamping;
      for (let index = from; index < to; index++) this.skim(index);
      skimmer.restamping = undefined;
      copiedTo = restamping.copiedTo;
    }
    writer.part(bytes, copiedTo, offsets[to] as number);
  }

  /** The plain entries as they are written for a wider table of stamps. Irregular ones have no bytes there. */
  bytesFor(table: StampTable): EntryBytes {
    if (isSameTable(table, this.table)) return this;
    const { skimmer, bytes } = this;
    const writer = new Writer(bytes.length + this.count);
    const numbers = this.table.actors.map((actor) => table.actors.indexOf(actor));
    const restamping = { writer, numbers, shiftUs: this.table.earliestUs - table.earliestUs, copiedTo: 0 };
    const irregular = new Set(this.irregular);
    const offsets = [0];
    skimmer.restamping = restamping;
    for (let index = 0; index < this.count; index++) {
      if (!irregular.has(index)) {
        restamping.copiedTo = this.offsets[index] as number;
        this.skim(index);
        writer.part(bytes, restamping.copiedTo, skimmer.at);
      }
      offsets.push(writer.written);
    }
    skimmer.restamping = undefined;
    return { bytes: asBuffer(writer.finish()), offsets };
  }

  private makeIndex(): Index {
    const { earlier } = this;
    this.earlier = undefined;
    const reused = earlier && this.keepsMeaningOf(earlier) ? this.walk(new IndexReuse(earlier)) : undefined;
    return reused ?? (this.walk(undefined) as Index);
  }

  /** Whether the bytes of each plain entry of `earlier` are a plain entry here too, with the same stamps. */
  private keepsMeaningOf({ table, head }: PackedState<State, Entry>): boolean {
    const isCovered = isSameTable(table, this.table) && includes(this.head.context, head.context);
    return isCovered && this.packing.staysPlain?.(head, this.head) !== false;
  }

  /** Checks and indexes all entries. Returns undefined if `reuse` turns out to be of no help. */
  private walk(reuse: IndexReuse | undefined): Index | undefined {
    const { bytes, skimmer, packing } = this;
    const { stamps, count } = this.announced;
    const built = new IndexBuilder(Math.min(count ?? reuse?.count ?? 0, bytes.length - this.start));
    let lastNameAt = -1;
    let lastNameEnd = -1;
    let at = this.start;
    while (at < bytes.length) {
      const taken = reuse?.take(bytes, at, built);
      if (taken !== undefined) {
        lastNameAt = this.passName(taken.lastAt);
        lastNameEnd = skimmer.at;
        at = taken.end;
        if (at === bytes.length) break;
      }

      skimmer.begin(at);
      const prefix = skimmer.varint();
      const nameAt = skimmer.skip(packing.nameLength(prefix));
      const nameEnd = skimmer.at;
      packing.skim(skimmer, prefix, nameAt, this.head);
      at = this.addSkimmed(built, at);
      if (lastNameAt >= 0 && compareRuns(bytes, lastNameAt, lastNameEnd, bytes, nameAt, nameEnd) >= 0) {
        throw new MalformedBytes("names out of order");
      }
      lastNameAt = nameAt;
      lastNameEnd = nameEnd;
      reuse?.dropUpTo(bytes, nameAt, nameEnd);
      if (reuse?.isWorthwhile === false) return undefined;
    }
    if (reuse?.complete(built) === false) return undefined;

    if (count !== undefined && count !== built.count) throw new MalformedBytes("not as many entries as announced");
    if (built.earliestAt >= 0) stamps?.noteEarliestUsed();
    stamps?.endOfStamps();
    return built.finish(at);
  }

  /** Adds the entry at `at`, which was just skimmed, and returns its end. */
  private addSkimmed(built: IndexBuilder, at: number): number {
    const { skimmer } = this;
    if (skimmer.isPlain) built.addPlain(at, skimmer);
    else built.addIrregular(at, this.packing.sizeOf([this.read(at)]));
    return skimmer.isPlain ? skimmer.at : this.reader.position;
  }

  private read(at: number): Entry {
    this.reader.moveTo(at);
    return this.packing.read(this.reader, this.announced.stamps as StampUnpacker, this.head);
  }

  /** Moves the skimmer behind the name of the entry at `at`, and returns where the name begins. */
  private passName(at: number): number {
    const { skimmer } = this;
    skimmer.begin(at);
    return skimmer.skip(this.packing.nameLength(skimmer.varint()));
  }

  private skimFrom(at: number): void {
    const { skimmer, packing } = this;
    skimmer.begin(at);
    const prefix = skimmer.varint();
    packing.skim(skimmer, prefix, skimmer.skip(packing.nameLength(prefix)), this.head);
  }

  private compareName(index: number, name: string): number {
    const nameAt = this.passName(this.offsets[index] as number);
    const length = this.skimmer.at - nameAt;
    for (let at = 0; at < length && at < name.length; at++) {
      const order = (this.bytes[nameAt + at] as number) - name.charCodeAt(at);
      if (order !== 0) return order;
    }
    return length - name.length;
  }
}
