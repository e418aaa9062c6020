/**
 * The state of a key of the type `redis`, and its bytes. redis.ts says what the parts mean.
 *
 *   state  | tag | length and bytes of the base, a register | if the key was ever edited: table of stamps, context, sinceUs, entries
 *   entry  | name | number of items | items
 *   item   | dot | life | text, or none | number of sums | for each sum: its stamp, its text
 *
 * Canonical: names, dots and the actors of sums ascend, and no entry is empty.
 */
import { MalformedBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { type Context, covers, EMPTY_CONTEXT, isEmptyContext } from "../causal-context.js";
import type { Head } from "../packed/packed-state.js";
import { type Register, register } from "../register.js";
import { compareStamps, type Stamp } from "../stamp.js";
import { StampPacker, StampUnpacker } from "../stamp-encoding.js";
import { bytesOfText, isDecimal, isInteger, isScore, isTextOf, type ValueType } from "./redis-value.js";

/** All that one replica has added to an item, with the stamp of its last addition. */
export interface Sum extends Stamp {
  readonly text: string;
}

/** One write of an entry. */
export interface Item {
  readonly dot: Stamp;
  /** The stamp at which the life of the key began to which this item belongs (see redis.ts). */
  readonly life: Stamp;
  /** The text that was written. It is undefined if an increment has made the item, or if the expiry was taken away. */
  readonly text: string | undefined;
  /** What each replica has added to the item, in ascending order of actors. */
  readonly sums: readonly Sum[];
}

export interface Entry {
  /** The letter of the entry's type followed by its own name, or `EXPIRY`. */
  readonly name: string;
  /** The writes of the entry, in ascending order of dots. There are several if they were concurrent. */
  readonly items: readonly Item[];
}

export interface RedisState {
  /** The last SET or DEL. */
  readonly base: Register;
  /** The dots of all edits. */
  readonly context: Context;
  /**
   * The time of the first edit that this state knows, or infinity without one. The context says nothing of earlier
   * edits.
   */
  readonly sinceUs: number;
  /** The fields, members, increments and expiry that edits have written, in ascending order of names. */
  readonly entries: readonly Entry[];
}

export const LETTERS: Readonly<Record<ValueType, string>> = { string: "n", hash: "h", set: "s", zset: "z" };
/** The name of the entry whose text is the expiry, in milliseconds since 1970. It is before all other names. */
export const EXPIRY = "e";

const TYPES = new Map(Object.entries(LETTERS).map(([type, letter]) => [letter, type as ValueType]));

/** The type of value to which an entry belongs, or undefined for the entry of the expiry. */
export function typeOfEntry(name: string): ValueType | undefined {
  return TYPES.get(name.charAt(0));
}

export const TAG = 9;
export const BOTTOM: RedisState = {
  base: undefined,
  context: EMPTY_CONTEXT,
  sinceUs: Number.POSITIVE_INFINITY,
  entries: [],
};

/** About the bytes of an item's stamps and lengths. */
export const ITEM_BYTES = 16;

/** The size of a key, as limits count it. */
export function bytesOf({ base, entries }: Pick<RedisState, "base" | "entries">): number {
  let bytes = base?.value.length ?? 0;
  for (const { name, items } of entries) {
    for (const { text = "", sums } of items) bytes += name.length + text.length + ITEM_BYTES * (1 + sums.length);
  }
  return bytes;
}

export function encode(state: RedisState): Uint8Array {
  const { base, context, entries } = state;
  if (base === undefined && isEmptyContext(context)) throw new TypeError("bottom is not encoded");
  const writer = new Writer(128 + (base?.value.length ?? 0));
  const stamps = new StampPacker();
  stamps.noteContext(context);
  noteEntries(stamps, entries);
  writeHead(writer, stamps, state);
  for (const entry of entries) writeEntry(writer, stamps, entry);
  return writer.finish();
}

/** Writes what comes before the entries. */
export function writeHead(writer: Writer, stamps: StampPacker, { base, context, sinceUs }: RedisState): void {
  const baseBytes = base === undefined ? NO_BYTES : register.encode(base);
  writer.u8(TAG).varint(baseBytes.length).raw(baseBytes);
  if (isEmptyContext(context)) return;
  stamps.writeTable(writer);
  stamps.writeContext(writer, context);
  writer.varint(sinceUs);
}

export function noteEntries(stamps: StampPacker, entries: readonly Entry[]): void {
  for (const { items } of entries) {
    for (const { dot, life, sums } of items) {
      stamps.note(dot);
      stamps.note(life);
      for (const sum of sums) stamps.note(sum);
    }
  }
}

export function writeEntry(writer: Writer, stamps: StampPacker, { name, items }: Entry): void {
  writeText(writer, name);
  writer.varint(items.length);
  for (const item of items) writeItem(writer, stamps, item);
}

function writeItem(writer: Writer, stamps: StampPacker, { dot, life, text, sums }: Item): void {
  stamps.write(writer, dot);
  stamps.write(writer, life);
  writeText(writer, text);
  writer.varint(sums.length);
  for (const sum of sums) {
    stamps.write(writer, sum);
    writeText(writer, sum.text);
  }
}

/** Writes a text behind its length plus 1. A length of 0 stands for undefined. */
function writeText(writer: Writer, text: string | undefined): void {
  writer.varint(text === undefined ? 0 : text.length + 1);
  if (text) writer.latin1(text);
}

function readText(reader: Reader): string | undefined {
  const length = reader.varint() - 1;
  return length < 0 ? undefined : length === 0 ? "" : reader.mapKey(length);
}

function expect(isRight: boolean, fault: string): asserts isRight {
  if (!isRight) throw new MalformedBytes(fault);
}

export function decode(bytes: Uint8Array): RedisState {
  const reader = new Reader(bytes);
  const { state, stamps } = readHead(reader);
  if (stamps === undefined) return state;
  const entries: Entry[] = [];
  while (reader.remaining > 0) {
    const entry = readEntry(reader, stamps, state);
    expect(entry.name > (entries.at(-1)?.name ?? ""), "names out of order");
    entries.push(entry);
  }
  stamps.end();
  return { ...state, entries };
}

/** Reads what comes before the entries. A key that was never edited has no table of stamps. */
export function readHead(reader: Reader): Head<RedisState> {
  expect(reader.u8() === TAG, "not a key of the type redis");
  const baseLength = reader.varint();
  const base = baseLength === 0 ? undefined : register.decode(reader.raw(baseLength));
  if (base !== undefined && reader.remaining === 0) return { state: { ...BOTTOM, base }, stamps: undefined };
  const stamps = new StampUnpacker(reader);
  const context = stamps.readContext();
  expect(context.vector.length > 0 && context.dots.length === 0, "edits without a version vector");
  return { state: { base, context, sinceUs: reader.varint(), entries: [] }, stamps };
}

export function readEntry(reader: Reader, stamps: StampUnpacker, { base, context, sinceUs }: RedisState): Entry {
  const name = readText(reader) ?? "";
  const items: Item[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const item = readItem(reader, stamps, context);
    const last = items.at(-1);
    expect(last === undefined || compareStamps(last.dot, item.dot) < 0, "dots out of order");
    expect(base === undefined || compareStamps(item.life, base.stamp) >= 0, "an item of a life that is over");
    expect(item.dot.timeUs >= sinceUs, "an item from before the first edit");
    expect(fits(name, item), "an item that does not fit its entry");
    items.push(item);
  }
  expect(items.length > 0, "an entry of nothing");
  return { name, items };
}

export const NO_SUMS: readonly Sum[] = [];

function readItem(reader: Reader, stamps: StampUnpacker, context: Context): Item {
  const dot = stamps.read();
  const life = stamps.read();
  const text = readText(reader);
  expect(covers(context, dot), "a dot that its context does not cover");
  const sums: Sum[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const { timeUs, actor } = stamps.read();
    expect(actor > (sums.at(-1)?.actor ?? -1n), "actors out of order");
    sums.push({ timeUs, actor, text: readText(reader) ?? "" });
  }
  return { dot, life, text, sums: sums.length === 0 ? NO_SUMS : sums };
}

function fits(name: string, { text, sums }: Item): boolean {
  if (name === EXPIRY) return sums.length === 0 && (text === undefined || /^[1-9][0-9]{0,14}$/.test(text));
  const type = typeOfEntry(name);
  if (type === undefined) return false;
  // Skimming accepts any decimal number as a score, and what it has accepted must be decodable.
  const isDecimalScore = (score: string) => type === "zset" && isDecimal(bytesOfText(score), 0, score.length, true);
  if (!sums.every((sum) => isSum(type, sum.text) || isDecimalScore(sum.text))) return false;
  if (type === "string") return name.length === 1 && text === undefined;
  return text === undefined ? type !== "set" : isTextOf(type, text) || isDecimalScore(text);
}

/**
 * Whether `text` is a valid sum for a value of this type. Sums of scores are finite, so that no merge of them gives
 * NaN.
 */
export function isSum(type: ValueType, text: string): boolean {
  return type === "zset" ? isScore(text) && Number.isFinite(Number(text)) : type !== "set" && isInteger(text);
}
