/**
 * The value of a key as Redis' clients see it, and what edits make of it. Nothing here knows of replicas: redis.ts merges.
 *
 * All texts are binary strings, with one character for each byte, because names and values may be any bytes.
 */

import { unreachable } from "../../../util/assert.js";
import { bytesToMapKey, type NativeBuffer, textOf, utf8 } from "../../../util/bytes.js";
import { parseUpperLevels } from "../../../util/json-levels.js";
import { entryNameOf } from "../encoding.js";
import type { Content } from "../lattice.js";

export const COLLECTIONS = ["hash", "set", "zset"] as const;
export type Collection = (typeof COLLECTIONS)[number];
export type ValueType = "string" | Collection;

/** The texts of entries by their names. This is a `Map`, or for a large value an `EditedEntries`, which acts like one. */
export interface ValueEntries extends Iterable<[name: string, text: string]> {
  readonly size: number;
  get(name: string): string | undefined;
  has(name: string): boolean;
  set(name: string, text: string): void;
  delete(name: string): void;
  keys(): Iterable<string>;
  values(): Iterable<string>;
}

export type ReadonlyEntries = Omit<ValueEntries, "set" | "delete">;

export interface Value {
  readonly type: ValueType;
  /**
   * The value's entries, of which there is at least one. A string is one entry without a name, the members of a set
   * have no text, and a score is written by `scoreText`.
   */
  readonly entries: ValueEntries;
  /** When the key expires, in milliseconds since 1970, or undefined if it never does. */
  expiresAtMs: number | undefined;
}

/** The latest expiry, the end of the year 9999. Later times have no date that all programs read. */
export const EXPIRY_MS_MAX = 253_402_300_799_999;

/** Which expiry a key must have to get a new one. `later` and `earlier` say what the new one is. */
export const EXPIRE_WHEN = ["always", "none", "some", "later", "earlier", "none-or-earlier"] as const;

type Pairs<Second> = readonly (readonly [name: string, Second])[];

export type Edit =
  /**
   * Makes the key a string. With `returnsOld` it must not be of another type, and the response is the former string.
   */
  | {
      readonly kind: "set";
      readonly text: string;
      readonly expiresAtMs: number | undefined;
      readonly keepsExpiry: boolean;
      readonly returnsOld: boolean;
    }
  | { readonly kind: "delete" }
  | { readonly kind: "expire"; readonly atMs: number | undefined; readonly when: (typeof EXPIRE_WHEN)[number] }
  | { readonly kind: "put"; readonly type: Collection; readonly entries: Pairs<string> }
  /** An entry that is named with a text is removed only if it still has that text. */
  | { readonly kind: "remove"; readonly type: Collection; readonly entries: Pairs<string | undefined> }
  | { readonly kind: "add"; readonly type: Exclude<ValueType, "set">; readonly name: string; readonly by: string };

/** The outcomes of an edit. `repeated` occurs only in messages: see `withoutRepeats` in redis-dependent-edits.ts. */
export const RESPONSE_STATUSES = ["done", "wrong-type", "not-a-number", "overflow", "repeated"] as const;

/** The outcome of an edit. Unless it is `done`, nothing has changed. */
export interface EditResponse {
  readonly status: (typeof RESPONSE_STATUSES)[number];
  /** The sum of an `add`, the former string of a `set`, or else how many keys or entries were added or changed. */
  readonly text: string | undefined;
}

/** A key that is being edited. */
export interface Editable {
  value: Value | undefined;
}

const done = (text: string | number | undefined): EditResponse => ({ status: "done", text: text?.toString() });
const refused = (status: EditResponse["status"]): EditResponse => ({ status, text: undefined });

/** Changes `key` in place. Its value must not have expired at `nowMs`. */
export function applyEdit(key: Editable, edit: Edit, nowMs: number): EditResponse {
  const response = "type" in edit ? editEntries(key, edit) : editWhole(key, edit);
  key.value = key.value?.entries.size === 0 ? undefined : unlessExpired(key.value, nowMs);
  return response;
}

export function unlessExpired(value: Value | undefined, nowMs: number): Value | undefined {
  return value?.expiresAtMs !== undefined && value.expiresAtMs <= nowMs ? undefined : value;
}

export function stringValue(text: string, expiresAtMs: number | undefined): Value {
  return { type: "string", entries: new Map<string, string>().set("", text), expiresAtMs };
}

function editWhole(key: Editable, edit: Exclude<Edit, { type: string }>): EditResponse {
  const { value } = key;
  switch (edit.kind) {
    case "set":
      if (edit.returnsOld && value !== undefined && value.type !== "string") return refused("wrong-type");
      key.value = stringValue(edit.text, edit.keepsExpiry ? value?.expiresAtMs : edit.expiresAtMs);
      return done(edit.returnsOld ? value?.entries.get("") : undefined);
    case "delete":
      key.value = undefined;
      return done(value === undefined ? 0 : 1);
    case "expire":
      if (value === undefined || !mayExpire(value.expiresAtMs, edit)) return done(0);
      value.expiresAtMs = edit.atMs && Math.min(edit.atMs, EXPIRY_MS_MAX);
      return done(1);
    default:
      return unreachable(edit);
  }
}

export function mayExpire(presentMs: number | undefined, edit: Extract<Edit, { kind: "expire" }>): boolean {
  const { when, atMs = Number.POSITIVE_INFINITY } = edit;
  if (when === "always") return true;
  if (presentMs === undefined) return when === "none" || when === "none-or-earlier";
  if (when === "some" || when === "none") return when === "some";
  return when === "later" ? atMs > presentMs : atMs < presentMs;
}

function editEntries(key: Editable, edit: Extract<Edit, { type: string }>): EditResponse {
  if (key.value !== undefined && key.value.type !== edit.type) return refused("wrong-type");
  key.value ??= { type: edit.type, entries: new Map(), expiresAtMs: undefined };
  const { entries } = key.value;
  const sizeBefore = entries.size;
  if (edit.kind === "add") return add(entries, edit);
  if (edit.kind === "put") {
    if (!edit.entries.every(([, text]) => isTextOf(edit.type, text))) return refused("not-a-number");
    for (const [name, text] of edit.entries) entries.set(name, text);
  } else {
    for (const [name, text] of edit.entries) if (text === undefined || entries.get(name) === text) entries.delete(name);
  }
  return done(Math.abs(entries.size - sizeBefore));
}

function add(entries: Value["entries"], { type, name, by }: Extract<Edit, { kind: "add" }>): EditResponse {
  const present = entries.get(name) ?? "0";
  const isNumber = type === "zset" ? isScore : isInt64;
  if (!isNumber(present) || !isNumber(by) || (type === "string" && name !== "")) return refused("not-a-number");
  const sum = sumOf(type, present, by);
  if (!isNumber(sum)) return refused("overflow");
  entries.set(name, sum);
  return done(sum);
}

/** Scores are doubles. All other numbers are integers, and their sum is exact. */
export function sumOf(type: ValueType, a: string, b: string): string {
  return type === "zset" ? scoreText(Number(a) + Number(b)) : String(BigInt(a) + BigInt(b));
}

/**
 * Whether `text` is an integer in its canonical spelling: without a plus sign, and without zeros or spaces before it.
 */
export function isInteger(text: string): boolean {
  return /^(0|-?[1-9][0-9]{0,39})$/.test(text);
}

export function isInt64(text: string): boolean {
  return isInteger(text) && (text.length < 19 || BigInt.asIntN(64, BigInt(text)) === BigInt(text));
}

/** The shortest text that gives the same double again. */
export function scoreText(score: number): string {
  return String(score);
}

export function isScore(text: string): boolean {
  return text !== "NaN" && scoreText(Number(text)) === text;
}

/** The most characters of a number that `scoreText` writes without an exponent. */
const DECIMAL_BYTES_MAX = 25;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;

/**
 * Whether the bytes from `from` up to `to` are a decimal number without needless zeros or signs. Nearly all scores are.
 * This is far quicker than `isScore`, but does not notice more digits than a double has.
 */
export function isDecimal(bytes: Uint8Array, from: number, to: number, mayHaveFraction: boolean): boolean {
  const first = bytes[from] === MINUS ? from + 1 : from;
  if (first >= to || to - from > DECIMAL_BYTES_MAX) return false;
  let point = to;
  for (let at = first; at < to; at++) {
    const digit = (bytes[at] as number) - ZERO;
    if (bytes[at] === POINT && point === to) point = at;
    else if (digit < 0 || digit > 9) return false;
  }
  if (point === first || (bytes[first] === ZERO && point > first + 1)) return false;
  if (point === to) return bytes[first] !== ZERO || first === from;
  return mayHaveFraction && point < to - 1 && bytes[to - 1] !== ZERO;
}

/** The number in the bytes from `from` up to `to`. Short integers are read without making a text of them. */
export function numberIn(bytes: NativeBuffer, from: number, to: number): number {
  let number = 0;
  for (let at = from; at < to; at++) {
    const digit = (bytes[at] as number) - ZERO;
    if (digit < 0 || digit > 9 || to - from > 15) return Number(bytes.latin1Slice(from, to));
    number = 10 * number + digit;
  }
  return number;
}

/** Whether an entry of a collection can have this text. */
export function isTextOf(type: Collection, text: string): boolean {
  return type === "hash" || (type === "set" ? text === "" : isScore(text));
}

export function bytesOfText(text: string): Uint8Array {
  return Buffer.from(text, "latin1");
}

/**
 * The content type of a value as JSON. HTTP and exports show collections so, and agreed buckets store them so: the form
 * never changes. Bytes that are no UTF-8 are `{"base64":"…"}`.
 *
 *     {"type":"hash","entries":[["name","Ada"]],"expiresAtMs":1800000000000}
 */
export const VALUE_JSON = "application/vnd.murmur.redis+json";
/** The levels of that form: the value, its entries, an entry, and bytes in base64. */
const VALUE_JSON_LEVELS = 4;

/**
 * The content that HTTP shows for a value: a string as its bytes, and any other value as JSON. The expiry stands beside
 * them.
 */
export function contentOf(value: Value): Content {
  const { type, entries, expiresAtMs } = value;
  if (type !== "string") return { ...jsonOf({ type, entries, expiresAtMs: undefined }), expiresAtMs };
  const text = entries.get("") as string;
  const bytes = bytesOfText(text);
  const isText = ASCII.test(text) || textOf(bytes) !== undefined;
  return { contentType: isText ? "text/plain" : "application/octet-stream", value: bytes, expiresAtMs };
}

export function jsonOf({ type, entries, expiresAtMs }: Value): Content {
  const shown = Array.from(entries, ([name, text]) => [toJson(name), toJson(text)]);
  return { contentType: VALUE_JSON, value: utf8(JSON.stringify({ type, entries: shown, expiresAtMs })) };
}

const ASCII = /^[^\u0080-\uffff]*$/;

/** A name or a text as it stands in `VALUE_JSON`. */
export function toJson(text: string): string | { base64: string } {
  if (ASCII.test(text)) return text;
  const bytes = Buffer.from(text, "latin1");
  return textOf(bytes) ?? { base64: bytes.toString("base64") };
}

/** The value in a content of any type; undefined if it has the type `VALUE_JSON`, and is no such JSON. */
export function valueIn({ contentType, value, expiresAtMs }: Content): Value | undefined {
  if (contentType !== VALUE_JSON) return stringValue(bytesToMapKey(value), expiresAtMs);
  const fields = (parseUpperLevels(value, VALUE_JSON_LEVELS) ?? {}) as Readonly<Record<string, unknown>>;
  const { type, entries: pairs, expiresAtMs: ownMs = expiresAtMs } = fields;
  const isType = type === "string" || COLLECTIONS.includes(type as Collection);
  const isTime =
    ownMs === undefined || (Number.isInteger(ownMs) && Number(ownMs) >= 0 && Number(ownMs) <= EXPIRY_MS_MAX);
  if (!isType || !isTime || !Array.isArray(pairs) || pairs.length === 0) return undefined;
  const entries = new Map<string, string>();
  for (const pair of pairs) {
    const [name, text] = Array.isArray(pair) ? pair.map(fromJson) : [];
    if (name === undefined || text === undefined) return undefined;
    if (type === "string" ? name !== "" : !isTextOf(type as Collection, text)) return undefined;
    entries.set(name, text);
  }
  return { type: type as ValueType, entries, expiresAtMs: ownMs as number | undefined };
}

/** The reverse of `toJson`. Returns undefined for anything that is no name or text. */
export function fromJson(shown: unknown): string | undefined {
  if (typeof shown === "string") return entryNameOf(shown);
  const base64 = (shown as { base64?: unknown } | null)?.base64;
  return typeof base64 === "string" ? Buffer.from(base64, "base64").toString("latin1") : undefined;
}
