/**
 * Partial decoding (partial-decoding.ts) for the hashes, sets and sorted sets of the type `redis`.
 *
 * The type, the lives and the expiry of a key follow from its sample (packed-state.ts), which has the entry of the
 * expiry and one entry of each type and life. Edits run on that sample, and fetch other entries as they need them.
 *
 * The whole state is decoded only where concurrent writes have given a key several types, or several lives of which
 * some have expired. The next edit ends either condition.
 */
import { asBuffer } from "../../../util/bytes.js";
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
  bytesOf,
  type Changed,
  editsOf,
  hasSeen,
  ITEM_BYTES,
  merge,
  redis,
  sizeRefusal,
  textOfItems,
  type Undecoded,
  valueOfState,
  withoutExpired,
} from "./redis.js";
import { EditedEntries, type StoredEntries } from "./redis-entries.js";
import {
  type Entry,
  encode,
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
import { contentOf, isDecimal, isScore, numberIn, type Value, type ValueType } from "./redis-value.js";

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

/** The entries of one type in a packed state. */
class PackedEntries implements StoredEntries {
  readonly count: number;
  /** The index in the state of the first entry of this type. */
  private readonly first: number;
  private readonly letter: string;

  constructor(
    private readonly packed: Packed,
    private readonly type: ValueType,
  ) {
    this.letter = LETTERS[type];
    this.first = packed.placeOf(this.letter);
    this.count = packed.placeOf(String.fromCharCode(this.letter.charCodeAt(0) + 1)) - this.first;
  }

  indexOf(name: string): number {
    const index = this.packed.indexOf(this.letter + name);
    return index < 0 ? index : index - this.first;
  }

  nameAt(index: number): string {
    return this.packed.nameAt(this.first + index, this.letter.length);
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
    const skimmer = this.packed.behindName(this.first + index);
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
    return textOfItems(this.type, this.packed.entryAt(this.first + index).items);
  }
}

/** The type and the expiry of a collection, with only the entries of its sample. Undefined if the key has no value. */
function sampleValueOf({ sample }: Packed, nowMs: number): OrWhole<Value | undefined> {
  const living = withoutExpired(sample, nowMs);
  const value = valueOfState(living);
  return value === undefined || (value.type !== "string" && living.entries === sample.entries) ? value : WHOLE;
}

/** The entries of a packed state that edits have not touched. */
class Untouched implements Undecoded {
  readonly entries: EditedEntries;
  /** The indexes of all other entries, or undefined once no entry is left. */
  private touched: Set<number> | undefined;

  constructor(
    private readonly packed: Packed,
    type: ValueType,
  ) {
    this.entries = new EditedEntries(new PackedEntries(packed, type));
    this.touched = new Set(packed.sampled);
  }

  /** The size of the untouched entries, as limits count it. */
  get size(): number {
    const { packed, touched } = this;
    if (touched === undefined) return 0;
    const sampled = new Set(packed.sampled);
    let size = packed.size - PACKING.sizeOf(packed.sample.entries);
    for (const index of touched) if (!sampled.has(index)) size -= packed.skim(index).size;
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

  /** The state that has these entries and those of `part`. */
  joinedWith(part: RedisState): RedisState | Packed {
    return this.touched === undefined ? part : assemble(part, Rest.without(this.packed, ascending(this.touched)));
  }
}

/** The result of a change, whose `after` lacks the untouched entries. */
interface PartlyChanged extends Changed {
  /** Undefined if the key had no value, so that nothing is left of its entries. */
  readonly untouched: Untouched | undefined;
}

/** The result of each change, which is computed once for its refusal, its state and its responses. */
const CHANGED = new WeakMap<StampedChange, PartlyChanged>();

function changed(packed: Packed, change: StampedChange): OrWhole<PartlyChanged> {
  const { sample } = packed;
  const known = CHANGED.get(change);
  if (known?.before === sample) return known;
  const edits = editsOf(sample, change);
  const value = edits === undefined ? WHOLE : sampleValueOf(packed, edits.nowMs);
  if (edits === undefined || value === WHOLE) return WHOLE;
  const hasOtherTypes = value && sample.entries.some(({ name }) => (typeOfEntry(name) ?? value.type) !== value.type);
  if (hasOtherTypes) return WHOLE;
  const untouched = value && new Untouched(packed, value.type);
  const made = { ...applyEdits(sample, edits, change.stamp, untouched), untouched };
  CHANGED.set(change, made);
  return made;
}

function viewInParts(packed: Packed, nowMs: number): OrWhole<View & { collection?: RedisCollection }> {
  const value = sampleValueOf(packed, nowMs);
  if (value === WHOLE) return WHOLE;
  const { context } = redis.view(packed.head, nowMs);
  if (value === undefined) return { contents: [], context };
  const toValue = () => ({ ...value, entries: new EditedEntries(new PackedEntries(packed, value.type)) });
  return { contents: [], context, collection: { bytes: packed.bytes.length, toValue } };
}

const OPERATIONS: PackedOperations<RedisState, Entry> = {
  packing: PACKING,
  refusal(packed, change, limits) {
    if (redis.isBlind?.(change.op)) return undefined;
    const made = changed(packed, change);
    if (made === WHOLE) return WHOLE;
    const bytesAfter = bytesOf(made.after) + (made.untouched?.size ?? 0);
    return sizeRefusal(change.op, bytesOf(packed.head) + packed.size, bytesAfter, limits);
  },
  mutate(packed, change) {
    if (redis.isBlind?.(change.op)) {
      return mergePacked(packed, new PackedState(PACKING, encode(redis.mutate(redis.bottom, change))), merge);
    }
    const last = redis.lastStamp(packed.head);
    if (last !== undefined && compareStamps(change.stamp, last) <= 0) return packed;
    const made = changed(packed, change);
    return made === WHOLE ? WHOLE : (made.untouched?.joinedWith(made.after) ?? made.after);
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
    if (view === WHOLE || view.collection === undefined) return view;
    return { contents: [contentOf(view.collection.toValue())], context: view.context };
  },
  viewInParts: (state, nowMs) => (state instanceof PackedState ? viewInParts(state, nowMs) : WHOLE),
};

/** The type `redis` with partial decoding of states whose entries have more than `bytesMin` bytes. */
export function packedRedis(bytesMin: number): Lattice<unknown> {
  return withPartialDecoding(redis, OPERATIONS, bytesMin) as Lattice<unknown>;
}
