/**
 * The terms of secondary indexes: the fields of a JSON value as bytes, whose order is the order of the values.
 *
 * A term has one part for each field of its index. A part is a tag for the type, and then:
 *
 *     null, false, true    nothing
 *     a number             its double in 8 bytes, changed so that the bytes order as the numbers do
 *     a text               its UTF-8 with 2 added to each byte, and then the byte 0
 *     a longer text        the first 256 of those bytes, the byte 1, and 8 bytes of a hash of the whole text
 *
 * The text of a typed field stays whole, however long it is.
 *
 * The part of a descending field has all its bits inverted. No part is the beginning of another one. So terms order by
 * their first field first, and whatever is stored behind a term does not change that order.
 *
 * Texts order by their code points. Long texts that begin with the same 256 bytes are in no order among themselves, but
 * their hashes keep them apart, so a query for one of them does not read the others. Terms are stored, so their bytes
 * never change.
 */

import { bytesToMapKey, compareBytes, utf8, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { parseUpperLevels } from "../../util/json-levels.js";
import { parseMembers } from "../../util/json-members.js";
import { essenceOf, JSON_TYPE } from "../../util/json-value.js";
import { counted } from "../../util/words.js";
import { fieldName, INDEX_FIELDS_MAX, type IndexField } from "../config/index-definition.js";
import type { Content } from "../crdt/lattice.js";

/** The values of fields that an index can have, in the order of their types. */
export type FieldValue = null | boolean | number | string;

export interface IndexQuery {
  /** The values of the first fields of the index. */
  readonly equal?: readonly FieldValue[] | undefined;
  /** The least value of the next field, whether that ascends or descends. Only values of the same type match. */
  readonly from?: FieldValue | undefined;
  /** The value below which the next field lies. Only values of the same type match. */
  readonly to?: FieldValue | undefined;
  /** The text with which the next field begins. */
  readonly prefix?: string | undefined;
}

/** The entries of a query have terms with `from` <= term < `to`. */
export interface TermBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

interface Indexed {
  readonly parsedFields: readonly IndexField[];
}

const TAGS = { null: 0x10, false: 0x20, true: 0x21, number: 0x30, text: 0x40 } as const;
const NUMBER_BYTES = 8;
const TEXT_BYTES_MAX = 256;
const END_OF_TEXT = 0;
const END_OF_CUT_TEXT = 1;
/** What is added to each byte of a text, so that none equals an end. UTF-8 has no byte above 0xf4. */
const TEXT_SHIFT = 2;
const HASH_BYTES = 8;
const HASH_SEED = 0x7465726d;
const INVERTED = 0xff;
const ASCII_MAX = 0x7f;

/** The longest term of an index without typed fields. */
export const TERM_BYTES_MAX = INDEX_FIELDS_MAX * (1 + TEXT_BYTES_MAX + 1 + HASH_BYTES);

/** Parses a stored value, at least down to `levels`. Returns undefined unless its type says JSON and it is JSON. */
export function jsonOfContent(
  { contentType, value }: Pick<Content, "contentType" | "value">,
  levels: number = Number.POSITIVE_INFINITY,
): unknown {
  const isJson = contentType === JSON_TYPE || essenceOf(contentType) === JSON_TYPE;
  return isJson ? parseUpperLevels(value, levels) : undefined;
}

/**
 * Parses as much of a stored value as these indexes of its bucket need. Only tables have typed fields, and nodes write the
 * JSON of their items, so those fields can be found without parsing the rest.
 */
export function jsonFor(indexes: readonly Indexed[], content: Content): unknown {
  if (indexes.some(({ parsedFields }) => parsedFields[0]?.type === undefined)) {
    return jsonOfContent(content, levelsFor(indexes));
  }
  const names = indexes.flatMap(({ parsedFields }) => parsedFields.map(({ path }) => path[0] as string));
  return parseMembers(content.value, names);
}

/** The levels of objects and arrays into which these indexes look. */
function levelsFor(indexes: readonly Indexed[]): number {
  let levels = 0;
  for (const { parsedFields } of indexes) {
    for (const { path, inElement } of parsedFields) {
      levels = Math.max(levels, path.length + (inElement === undefined ? 0 : 1 + inElement.length));
    }
  }
  return levels;
}

/** The term of a tuple (tuples.ts) in an index with these fields. */
export function termOf(fields: readonly IndexField[], tuple: readonly FieldValue[]): Uint8Array {
  const term = new Writer(64);
  for (const [at, value] of tuple.entries()) term.raw(directedPartOf(value, fields[at]));
  return term.finish();
}

/** The length of the term with which `bytes` begin, or undefined if they begin with none. */
export function termLength(fields: readonly IndexField[], bytes: Uint8Array): number | undefined {
  let at = 0;
  for (const { isDescending } of fields) {
    const mask = isDescending ? INVERTED : 0;
    if (at >= bytes.length) return undefined;
    const tag = (bytes[at++] as number) ^ mask;
    if (tag === TAGS.number) at += NUMBER_BYTES;
    else if (tag === TAGS.text) {
      while (at < bytes.length && ((bytes[at] as number) ^ mask) >= TEXT_SHIFT) at++;
      at += bytes[at] === (END_OF_CUT_TEXT ^ mask) ? 1 + HASH_BYTES : 1;
    } else if (tag !== TAGS.null && tag !== TAGS.false && tag !== TAGS.true) return undefined;
  }
  return at <= bytes.length ? at : undefined;
}

/** What is wrong with a query of an index with these fields, or undefined if nothing is. */
export function queryFault(fields: readonly IndexField[], query: IndexQuery): string | undefined {
  const { equal = [], from, to, prefix } = query;
  const names = fields.map(fieldName).join(", ");
  if (equal.length > fields.length) {
    return `equal has ${counted(equal.length, "value")}, but the index has only ${counted(fields.length, "field")}: ${names}`;
  }
  const bounds = [from, to, prefix].filter((bound) => bound !== undefined);
  if (bounds.length === 0) return undefined;
  if (equal.length === fields.length) {
    return `from, to and prefix bound the field after those that equal fixes, but equal fixes all fields of the index: ${names}`;
  }
  if (bounds.some((bound) => typeof bound !== "number" && typeof bound !== "string")) {
    return "from and to take a number or a text; find null, true or false with equal";
  }
  if (bounds.some((bound) => typeof bound !== typeof bounds[0])) {
    return "from, to and prefix must be all numbers or all texts, because a bound matches only values of its own type";
  }
  return undefined;
}

/**
 * The terms that a query has to look at, once `queryFault` has accepted it. They include all that match. They include
 * others only where a bound is a long text, so `matches` has the last word.
 */
export function boundsOf(fields: readonly IndexField[], query: IndexQuery): TermBounds {
  const { equal = [] } = query;
  const fixed = equal.map((value, at) => directedPartOf(value, fields[at]));
  const range = rangeOf(query, cutOf(fields[equal.length]));
  if (range === undefined) {
    // No tag is 0 or 0xff, in either direction.
    if (fixed.length === 0) return { from: Uint8Array.of(0), to: Uint8Array.of(INVERTED) };
    return { from: joined(fixed), to: behind(joined(fixed)) };
  }
  const isDescending = fields[equal.length]?.isDescending === true;
  const boundAt = ({ start, isBehind }: Edge) => {
    const bytes = joined([...fixed, directed(start, isDescending)]);
    return isBehind === isDescending ? bytes : behind(bytes);
  };
  const from = range[isDescending ? "upper" : "lower"].map(boundAt).sort(compareBytes).at(-1) as Uint8Array;
  const to = range[isDescending ? "lower" : "upper"].map(boundAt).sort(compareBytes)[0] as Uint8Array;
  return { from, to: compareBytes(from, to) < 0 ? to : from };
}

/** Whether several terms of one value may lie within bounds. They do not if the bounds fix all fields of the array. */
export function mayMatchSeveral(fields: readonly IndexField[], { from, to }: TermBounds): boolean {
  const last = fields.findLastIndex(({ inElement }) => inElement !== undefined);
  if (last < 0) return false;
  const length = termLength(fields.slice(0, last + 1), from);
  return length === undefined || compareBytes(to, behind(from.subarray(0, length))) > 0;
}

export function matches(query: IndexQuery, tuple: readonly FieldValue[]): boolean {
  const { equal = [], from, to, prefix } = query;
  if (equal.some((value, at) => value !== tuple[at])) return false;
  const value = tuple[equal.length];
  if (from !== undefined && !(differenceOf(value, from) >= 0)) return false;
  if (to !== undefined && !(differenceOf(value, to) < 0)) return false;
  if (prefix === undefined) return true;
  const start = bytesOfText(prefix);
  return typeof value === "string" && compareBytes(bytesOfText(value).subarray(0, start.length), start) === 0;
}

/** A place among ascending parts: before all that begin with `start`, or behind them. */
interface Edge {
  readonly start: Uint8Array;
  readonly isBehind: boolean;
}

/** The edges above and below which the bounded field of a query lies. Returns undefined if the query bounds no field. */
function rangeOf({ from, to, prefix }: IndexQuery, cut: number): { lower: Edge[]; upper: Edge[] } | undefined {
  const anyBound = from ?? to ?? prefix;
  if (anyBound === undefined) return undefined;
  const common =
    typeof anyBound === "number" ? Uint8Array.of(TAGS.number) : startOfText(bytesOfText(prefix ?? ""), cut);
  const lower: Edge[] = [{ start: common, isBehind: false }];
  const upper: Edge[] = [{ start: common, isBehind: true }];
  if (from !== undefined) lower.push({ start: withoutHash(partOf(from, cut), cut), isBehind: false });
  if (to !== undefined) {
    const part = partOf(to, cut);
    const start = withoutHash(part, cut);
    // Any text that begins like a long bound may lie below it.
    upper.push({ start, isBehind: start.length < part.length });
  }
  return { lower, upper };
}

export function isFieldValue(value: unknown): value is FieldValue {
  return value === null || typeof value === "string" || typeof value === "number" || typeof value === "boolean";
}

/** Negative, zero or positive as `value` lies below, at or above `bound`. It is NaN if their types differ. */
function differenceOf(value: unknown, bound: FieldValue): number {
  if (typeof value === "number" && typeof bound === "number") return value === bound ? 0 : value - bound;
  if (typeof value !== "string" || typeof bound !== "string") return Number.NaN;
  return compareBytes(bytesOfText(value), bytesOfText(bound));
}

/** After how many bytes the texts of a field are cut. */
function cutOf(field: IndexField | undefined): number {
  return field?.type === undefined ? TEXT_BYTES_MAX : Number.POSITIVE_INFINITY;
}

/** The part of a term that a field has with this value. */
export function directedPartOf(value: FieldValue, field: IndexField | undefined): Uint8Array {
  return directed(partOf(value, cutOf(field)), field?.isDescending === true);
}

const numberBytes = new DataView(new ArrayBuffer(NUMBER_BYTES));
const shortPart = Buffer.alloc(1 + TEXT_BYTES_MAX + 1);

/** The same part as a map key. An array has thousands, so those of numbers and of short ASCII texts allocate nothing else. */
export function mapKeyOfPart(value: FieldValue, field: IndexField): string {
  const mask = field.isDescending ? INVERTED : 0;
  if (typeof value === "number") {
    numberBytes.setFloat64(0, value === 0 ? 0 : value);
    const flipped = value < 0 ? mask ^ INVERTED : mask;
    const byte = (at: number) => numberBytes.getUint8(at) ^ flipped;
    const first = value < 0 ? byte(0) : byte(0) ^ 0x80;
    return String.fromCharCode(
      TAGS.number ^ mask,
      first,
      byte(1),
      byte(2),
      byte(3),
      byte(4),
      byte(5),
      byte(6),
      byte(7),
    );
  }
  if (typeof value !== "string" || value.length > TEXT_BYTES_MAX) return bytesToMapKey(directedPartOf(value, field));

  shortPart[0] = TAGS.text ^ mask;
  for (let at = 0; at < value.length; at++) {
    const code = value.charCodeAt(at);
    if (code > ASCII_MAX) return bytesToMapKey(directedPartOf(value, field));
    shortPart[1 + at] = (code + TEXT_SHIFT) ^ mask;
  }
  shortPart[1 + value.length] = END_OF_TEXT ^ mask;
  return shortPart.toString("latin1", 0, value.length + 2);
}

/** The part of an ascending field. */
function partOf(value: FieldValue, cut: number): Uint8Array {
  if (typeof value === "string") return partOfText(bytesOfText(value), cut);
  if (typeof value === "number") return partOfNumber(value);
  return Uint8Array.of(TAGS[`${value}`]);
}

function partOfNumber(value: number): Uint8Array {
  // -0 equals 0, but its bits differ.
  const part = new Writer(1 + NUMBER_BYTES)
    .u8(TAGS.number)
    .f64(value === 0 ? 0 : value)
    .finish();
  // A double is a sign and a magnitude. The greater the magnitude of a negative number, the earlier it must come.
  if (value < 0) for (let at = 1; at < part.length; at++) part[at] = (part[at] as number) ^ INVERTED;
  else part[1] = (part[1] as number) | 0x80;
  return part;
}

function partOfText(text: Uint8Array, cut: number): Uint8Array {
  const start = startOfText(text, cut);
  const part = new Writer(start.length + 1 + HASH_BYTES).raw(start);
  if (text.length <= cut) return part.u8(END_OF_TEXT).finish();
  return part.u8(END_OF_CUT_TEXT).raw(hash128(HASH_SEED, text).subarray(0, HASH_BYTES)).finish();
}

/** The bytes with which the parts of all texts begin that begin with this one. */
function startOfText(text: Uint8Array, cut: number): Uint8Array {
  const length = Math.min(text.length, cut);
  const start = new Writer(1 + length).u8(TAGS.text);
  for (let at = 0; at < length; at++) start.u8((text[at] as number) + TEXT_SHIFT);
  return start.finish();
}

function withoutHash(part: Uint8Array, cut: number): Uint8Array {
  return part.subarray(0, 1 + cut + 1);
}

/**
 * The UTF-8 of a text. JSON may have half of a surrogate pair, which is encoded here like any other code point (WTF-8).
 * An ordinary encoder would give all such halves the same bytes.
 */
function bytesOfText(text: string): Uint8Array {
  if (!/\p{Surrogate}/u.test(text)) return utf8(text);
  const bytes = new Writer(3 * text.length);
  for (const [at, piece] of text.split(/(\p{Surrogate})/u).entries()) {
    const code = piece.charCodeAt(0);
    const isHalf = at % 2 === 1;
    bytes.raw(isHalf ? Uint8Array.of(0xed, 0x80 | ((code >> 6) & 0x3f), 0x80 | (code & 0x3f)) : utf8(piece));
  }
  return bytes.finish();
}

function directed(part: Uint8Array, isDescending: boolean): Uint8Array {
  return isDescending ? part.map((byte) => byte ^ INVERTED) : part;
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Writer(64);
  for (const part of parts) bytes.raw(part);
  return bytes.finish();
}

/** The first bytes behind all that begin with `start`. That begins with a tag, so not all of its bytes are 0xff. */
function behind(start: Uint8Array): Uint8Array {
  let length = start.length;
  while (start[length - 1] === INVERTED) length--;
  const next = Uint8Array.from(start.subarray(0, length));
  next[length - 1] = (next[length - 1] as number) + 1;
  return next;
}
