/**
 * Partial decoding (partial-decoding.ts) for the hashes, sets and sorted sets of the type `redis`.
 *
 * The type, the lives and the expiry of a key follow from its sample (packed-state.ts), which has the entry of the
 * expiry and one entry of each type and life. Edits run on that sample, and fetch other entries as they need them.
 *
 * The whole state is decoded only where concurrent writes have given a key several types, which the next edit ends, and
 * for an edit that gives up hidden lives (redis-lives.ts).
 */
import { asBuffer } from "../../../util/bytes.js";
import { lowerBound } from "../../../util/sorted.js";
import type { Lattice, RedisCollection, View } from "../lattice.js";
import type { StampedChange } from "../operation.js";
import { assemble, Rest } from "../packed/packed-assembly.js";
import { ascending } from "../packed/packed-index.js";
import { mergePacked } from "../packed/packed-merge.js";
import { PackedState, type Packing } from "../packed/packed-state.js";
import { type OrWhole, type PackedOperations, WHOLE, withPartialDecoding } from "../packed/partial-decoding.js";
import type { Skimmer } from "../packed/skimmer.js";
import { compareStamps } from "../stamp.js";
import {
  applyEdits,
  type Changed,
  editsOf,
  hasSeen,
  merge,
  redis,
  shownValue,
  sizeRefusal,
  textOfItems,
  type Undecoded,
} from "./redis.js";
import { EditedEntries, StoredEntries } from "./redis-entries.js";
import { bytesWithin, isHidden, isWithin, type Lifetime, splitAt, surplusOf, withoutSurplus } from "./redis-lives.js";
import {
  bytesOf,
  type Entry,
  encode,
  ITEM_BYTES,
  type Item,
  isSum,
  LETTERS,
  noteEntries,
  type RedisState,
  readEntry,
  readHead,
  typeOfEntry,
  writeEntry,
  writeHead,
} from "./redis-state.js";
import {
  contentOf,
  isDecimal,
  isScore,
  numberIn,
  type Value,
  type ValueEntries,
  type ValueType,
} from "./redis-value.js";

type Packed = PackedState<RedisState, Entry>;

const HASH = LETTERS.hash.charCodeAt(0);
const SET = LETTERS.set.charCodeAt(0);
const SORTED_SET = LETTERS.zset.charCodeAt(0);

/** Skims the items of an entry. It is plain if it belongs to a collection, and all its items have one life. */
function skim(skimmer: Skimmer, _prefix: number, nameAt: number, head: RedisState): void {
  const { bytes } = skimmer;
  const nameLength = skimmer.at - nameAt;
  const letter = nameLength > 0 ? (bytes[nameAt] as number) : 0;
  skimmer.traits = letter;
  skimmer.expect(letter === HASH || letter === SET || letter === SORTED_SET);
  const count = skimmer.count();
  for (let index = 0; index < count && skimmer.isPlain; index++) {
    skimmer.dot(index === 0);
    skimmer.expect(skimmer.table.earliestUs + skimmer.distanceUs >= head.sinceUs);
    skimLife(skimmer, index === 0, head);
    const textLength = skimmer.varint() - 1;
    const textAt = skimmer.skip(Math.max(0, textLength));
    if (letter === SORTED_SET && textLength >= 0) skimmer.expect(isScoreAt(skimmer, textAt));
    const sums = skimmer.varint();
    if (letter === SET) skimmer.expect(textLength === 0 && sums === 0);
    if (sums > 0) skimSums(skimmer, sums, letter === SORTED_SET);
    skimmer.size += nameLength + Math.max(0, textLength) + ITEM_BYTES * (1 + sums);
  }
}

function skimLife(skimmer: Skimmer, isFirst: boolean, { base }: RedisState): void {
  skimmer.stamp();
  const { actor, distanceUs } = skimmer;
  skimmer.expect(isFirst || (actor === skimmer.lifeActor && distanceUs === skimmer.lifeUs));
  skimmer.lifeActor = actor;
  skimmer.lifeUs = distanceUs;
  if (base === undefined || skimmer.table.earliestUs + distanceUs > base.stamp.timeUs) return;
  skimmer.expect(skimmer.isPlain && compareStamps(skimmer.life, base.stamp) >= 0);
}

/** Whether the bytes from `from` up to the skimmer are a score. Only one with an exponent, or infinity, becomes a text. */
function isScoreAt(skimmer: Skimmer, from: number): boolean {
  return isDecimal(skimmer.bytes, from, skimmer.at, true) || isScore(textFrom(skimmer, from));
}

function isSumAt(skimmer: Skimmer, from: number, isOfScore: boolean): boolean {
  return isDecimal(skimmer.bytes, from, skimmer.at, isOfScore) || (isOfScore && isSum("zset", textFrom(skimmer, from)));
}

function textFrom({ bytes, at }: Skimmer, from: number): string {
  return asBuffer(bytes).toString("latin1", from, at);
}

function skimSums(skimmer: Skimmer, count: number, areScores: boolean): void {
  let lastActor = -1;
  for (let left = count; left > 0 && skimmer.isPlain; left--) {
    skimmer.stamp();
    const textAt = skimmer.skip(skimmer.varint() - 1);
    skimmer.expect(skimmer.actor > lastActor && isSumAt(skimmer, textAt, areScores));
    lastActor = skimmer.actor;
  }
}

const PACKING: Packing<RedisState, Entry> = {
  readHead,
  writeHead,
  entriesOf: ({ entries }) => entries,
  withEntries: ({ base, context, sinceUs }, entries) => ({ base, context, sinceUs, entries }),
  read: readEntry,
  note: noteEntries,
  write: writeEntry,
  sizeOf: (entries) => bytesOf({ base: undefined, entries }),
  nameLength: (prefix) => prefix - 1,
  skim,
  staysPlain: (before, after) =>
    after.sinceUs <= before.sinceUs &&
    after.base?.stamp.timeUs === before.base?.stamp.timeUs &&
    after.base?.stamp.actor === before.base?.stamp.actor,
  isRemovedBy(other, skimmed) {
    if (other.base !== undefined && compareStamps(skimmed.life, other.base.stamp) < 0) return true;
    return skimmed.dots === 1 ? hasSeen(other, { dot: skimmed.lastDot }) : undefined;
  },
};

/** What a packed state has in the lives that are shown, and in those that are hidden. */
interface Census {
  readonly hidden: readonly Lifetime[];
  /** The indexes of the entries that have an item which is shown, ascending. */
  readonly shown: Int32Array;
  /** The size of the hidden entries outside the sample, for each hidden lifetime. */
  readonly hiddenBytes: readonly number[];
}

const CENSUSES = new WeakMap<Packed, Census>();

/** Skims all entries, once for each state. Returns undefined for a state that hides nothing. */
function censusOf(packed: Packed, hidden: readonly Lifetime[]): Census | undefined {
  if (hidden.length === 0) return undefined;
  const known = CENSUSES.get(packed);
  if (known?.hidden.length === hidden.length) return known;
  const sampled = new Map(packed.sampled.map((index, at) => [index, packed.sample.entries[at] as Entry]));
  const shown: number[] = [];
  const hiddenBytes = hidden.map(() => 0);
  for (let index = 0; index < packed.count; index++) {
    const entry = sampled.get(index);
    if (entry === undefined) {
      const { life, size } = packed.skim(index);
      const at = hidden.findIndex((lifetime) => isWithin(life, lifetime));
      if (at < 0) shown.push(index);
      else hiddenBytes[at] = (hiddenBytes[at] as number) + size;
    } else if (entry.items.some(({ life }) => !isHidden(life, hidden))) shown.push(index);
  }
  const census = { hidden, shown: Int32Array.from(shown), hiddenBytes };
  CENSUSES.set(packed, census);
  return census;
}

/** The entries of one type that a packed state shows. */
class PackedEntries extends StoredEntries {
  readonly count: number;
  /** How many entries that are shown come before those of this type. */
  private readonly first: number;
  private readonly letter: string;

  constructor(
    private readonly packed: Packed,
    readonly type: ValueType,
    readonly census: Census | undefined,
  ) {
    super(packed.onKept);
    this.letter = LETTERS[type];
    this.first = this.shownBefore(packed.placeOf(this.letter));
    this.count = this.shownBefore(packed.placeOf(String.fromCharCode(this.letter.charCodeAt(0) + 1))) - this.first;
  }

  private shownBefore(inState: number): number {
    const shown = this.census?.shown;
    return shown === undefined ? inState : lowerBound(0, shown.length, (at) => (shown[at] as number) < inState);
  }

  /** The index in the state of one of these entries. */
  private inState(index: number): number | undefined {
    return this.census === undefined ? this.first + index : this.census.shown[this.first + index];
  }

  indexOf(name: string): number {
    const inState = this.packed.indexOf(this.letter + name);
    if (inState < 0) return inState;
    const index = this.shownBefore(inState) - this.first;
    return this.inState(index) === inState ? index : -1;
  }

  nameAt(index: number): string {
    return this.packed.nameAt(this.inState(index) as number, this.letter.length);
  }

  textAt(index: number): string {
    const skimmer = this.atOnlyText(index);
    if (skimmer !== undefined) {
      const textAt = skimmer.skip(skimmer.varint() - 1);
      const textEnd = skimmer.at;
      if (skimmer.varint() === 0 && skimmer.isPlain) return this.packed.bytes.latin1Slice(textAt, textEnd);
    }
    return this.decodedText(index);
  }

  scoreAt(index: number): number {
    const skimmer = this.atOnlyText(index);
    if (skimmer === undefined) return Number(this.decodedText(index));
    let score = this.readNumber(skimmer);
    for (let sums = skimmer.varint(); sums > 0; sums--) {
      skimmer.stamp();
      score += this.readNumber(skimmer);
    }
    return score;
  }

  /** The skimmer before the text of an entry's item, or undefined if concurrent writes have left several items. */
  private atOnlyText(index: number): Skimmer | undefined {
    const skimmer = this.packed.behindName(this.inState(index) as number);
    if (skimmer.varint() > 1) return undefined;
    skimmer.stamp();
    skimmer.stamp();
    return skimmer;
  }

  /** Reads a text as a number. An item without a text counts as 0. */
  private readNumber(skimmer: Skimmer): number {
    const textAt = skimmer.skip(Math.max(0, skimmer.varint() - 1));
    return numberIn(this.packed.bytes, textAt, skimmer.at);
  }

  private decodedText(index: number): string {
    const { items } = this.packed.entryAt(this.inState(index) as number);
    const hidden = this.census?.hidden;
    return textOfItems(this.type, hidden === undefined ? items : items.filter(({ life }) => !isHidden(life, hidden)));
  }
}

interface Sampled {
  /** The type and the expiry of the value, with only the entries of the sample. Undefined if the key has no value. */
  readonly value: Value | undefined;
  readonly shown: RedisState;
  readonly hidden: readonly Lifetime[];
}

function sampleAt({ sample }: Packed, nowMs: number, clockMs = nowMs): Sampled {
  const split = splitAt(sample, nowMs, clockMs);
  return { value: shownValue(split), shown: split.shown, hidden: split.hidden };
}

/** All entries of a value. Those of a string are in the sample. */
function entriesOf(packed: Packed, { type, entries }: Value, hidden: readonly Lifetime[]): ValueEntries {
  return type === "string" ? entries : new EditedEntries(storedEntriesOf(packed, type, censusOf(packed, hidden)));
}

/** The entries that each cached state has shown last. */
const SHOWN = new WeakMap<Packed, PackedEntries>();

function storedEntriesOf(packed: Packed, type: ValueType, census: Census | undefined): PackedEntries {
  const known = SHOWN.get(packed);
  if (known?.type === type && known.census === census) return known;
  const entries = new PackedEntries(packed, type, census);
  if (packed.onKept !== undefined) SHOWN.set(packed, entries);
  return entries;
}

/** The entries of a packed state that edits have not touched. */
class Untouched implements Undecoded {
  readonly entries: ValueEntries | undefined;
  /** The indexes of all other entries, or undefined once no entry is left. */
  private touched: Set<number> | undefined;

  constructor(
    private readonly packed: Packed,
    value: Value | undefined,
    private readonly hidden: readonly Lifetime[],
  ) {
    this.entries = value && entriesOf(packed, value, hidden);
    this.touched = new Set(packed.sampled);
  }

  /** The size of the entries outside the sample that are shown, as limits count it. */
  get sizeBefore(): number {
    const { packed, hidden } = this;
    const hiddenBytes = censusOf(packed, hidden)?.hiddenBytes.reduce((sum, bytes) => sum + bytes) ?? 0;
    return packed.size - PACKING.sizeOf(packed.sample.entries) - hiddenBytes;
  }

  /** The size of those of them that are untouched. */
  get size(): number {
    const { packed, touched, hidden } = this;
    if (touched === undefined) return 0;
    const sampled = new Set(packed.sampled);
    let size = this.sizeBefore;
    for (const index of touched) {
      const skimmed = sampled.has(index) ? undefined : packed.skim(index);
      if (skimmed && (hidden.length === 0 || !isHidden(skimmed.life, hidden))) size -= skimmed.size;
    }
    return size;
  }

  itemsOf(name: string): readonly Item[] | undefined {
    const index = this.packed.indexOf(name);
    return index >= 0 && this.touched?.has(index) === false ? this.packed.entryAt(index).items : undefined;
  }

  drop(name: string): void {
    const index = this.packed.indexOf(name);
    if (index >= 0) this.touched?.add(index);
  }

  dropAll(): void {
    this.touched = undefined;
  }

  restore(): void {
    this.touched = new Set(this.packed.sampled);
  }

  /** The state that has these entries and those of `part`. */
  joinedWith(part: RedisState): RedisState | Packed {
    return this.touched === undefined ? part : assemble(part, Rest.without(this.packed, ascending(this.touched)));
  }
}

/** The result of a change, whose `after` lacks the untouched entries. */
interface PartlyChanged extends Changed {
  readonly untouched: Untouched;
}

/** The result of each change, which is computed once for its refusal, its state and its responses. */
const CHANGED = new WeakMap<StampedChange, PartlyChanged>();

function changed(packed: Packed, change: StampedChange): OrWhole<PartlyChanged> {
  const { sample } = packed;
  const known = CHANGED.get(change);
  if (known?.before === sample) return known;
  const edits = editsOf(sample, change);
  if (edits === undefined) return WHOLE;
  const { value, shown, hidden } = sampleAt(packed, edits.nowMs, edits.clockMs);
  const hasOtherTypes = value && shown.entries.some(({ name }) => (typeOfEntry(name) ?? value.type) !== value.type);
  if (hasOtherTypes || hasSurplus(packed, hidden)) return WHOLE;
  const untouched = new Untouched(packed, value, hidden);
  const made = { ...applyEdits(sample, edits, change.stamp, untouched), untouched };
  CHANGED.set(change, made);
  return made;
}

/** Whether an edit would give up hidden items. An expiry that stays of a surplus lifetime is no reason to decode. */
function hasSurplus(packed: Packed, hidden: readonly Lifetime[]): boolean {
  const census = censusOf(packed, hidden);
  if (census === undefined) return false;
  const { sample } = packed;
  const bytesIn = (lifetime: Lifetime) =>
    bytesWithin(sample.entries, lifetime) + (census.hiddenBytes[hidden.indexOf(lifetime)] as number);
  const surplus = surplusOf(sample, hidden, bytesIn);
  return bytesOf({ base: sample.base, entries: withoutSurplus(sample.entries, hidden, surplus) }) < bytesOf(sample);
}

function viewInParts(packed: Packed, nowMs: number): View & { collection?: RedisCollection } {
  const { value, hidden } = sampleAt(packed, nowMs);
  const { context } = redis.view(packed.head, nowMs);
  if (value === undefined) return { contents: [], context };
  if (value.type === "string") return { contents: [contentOf(value)], context };
  const toValue = () => ({ ...value, entries: entriesOf(packed, value, hidden) });
  return { contents: [], context, collection: { bytes: packed.bytes.length, toValue } };
}

const OPERATIONS: PackedOperations<RedisState, Entry> = {
  packing: PACKING,
  refusal(packed, change, limits) {
    if (redis.isBlind?.(change.op)) return undefined;
    const made = changed(packed, change);
    if (made === WHOLE) return WHOLE;
    const { bytesBefore, bytesAfter, untouched } = made;
    return sizeRefusal(change.op, bytesBefore + untouched.sizeBefore, bytesAfter + untouched.size, limits);
  },
  mutate(packed, change) {
    if (redis.isBlind?.(change.op)) {
      return mergePacked(packed, new PackedState(PACKING, encode(redis.mutate(redis.bottom, change))), merge);
    }
    const last = redis.lastStamp(packed.head);
    if (last !== undefined && compareStamps(change.stamp, last) <= 0) return packed;
    const made = changed(packed, change);
    return made === WHOLE ? WHOLE : made.untouched.joinedWith(made.after);
  },
  responsesTo(packed, change) {
    const made = changed(packed, change);
    // See `responsesTo` in redis.ts.
    CHANGED.delete(change);
    return made;
  },
  seenBy: ({ head }, change) => redis.seenBy(head, change),
  view(packed, nowMs) {
    const view = viewInParts(packed, nowMs);
    if (view.collection === undefined) return view;
    return { contents: [contentOf(view.collection.toValue())], context: view.context };
  },
  viewInParts: (state, nowMs) => (state instanceof PackedState ? viewInParts(state, nowMs) : WHOLE),
};

/** The type `redis` with partial decoding of states whose entries have more than `bytesMin` bytes. */
export function packedRedis(bytesMin: number): Lattice<unknown> {
  return withPartialDecoding(redis, OPERATIONS, bytesMin) as Lattice<unknown>;
}
