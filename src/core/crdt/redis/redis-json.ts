/**
 * Large collections in agreed buckets, which store them as JSON (`VALUE_JSON`). A command finds its entries in the
 * bytes of that JSON, and a change copies all others, so that the whole value is neither parsed nor written out.
 *
 * That works for JSON exactly as `jsonOf` writes it. Any other, such as a client may have written over HTTP, is parsed.
 */
import { asBuffer, type NativeBuffer, textOf, utf8, Writer } from "../../../util/bytes.js";
import { parseUpperLevels } from "../../../util/json-levels.js";
import { lowerBound } from "../../../util/sorted.js";
import type { Content } from "../lattice.js";
import type { OnKept } from "../packed/packed-state.js";
import { PACKED_BYTES_MIN } from "../packed/partial-decoding.js";
import { compareRuns } from "../packed/skimmer.js";
import { EditedEntries, StoredEntries } from "./redis-entries.js";
import {
  type Collection,
  contentOf,
  EXPIRY_MS_MAX,
  fromJson,
  isDecimal,
  isTextOf,
  jsonOf,
  numberIn,
  toJson,
  VALUE_JSON,
  type Value,
  valueIn,
} from "./redis-value.js";

const HEAD = /^\{"type":"(hash|set|zset)","entries":\[/;
const TAIL = /\](?:,"expiresAtMs":(0|[1-9][0-9]{0,14}))?\}$/;
/** Neither the head nor the tail is longer than this. */
const END_BYTES_MAX = 40;

/** Whether a content begins as `jsonOf` begins a hash, a set or a sorted set. */
export function isCollectionJson({ contentType, value }: Content): boolean {
  return contentType === VALUE_JSON && HEAD.test(asBuffer(value).toString("latin1", 0, END_BYTES_MAX));
}

/** Returns the same as `valueIn`, but leaves the entries of a large collection in their bytes. */
export function lazyValueIn(content: Content): Value | undefined {
  if (content.contentType !== VALUE_JSON || content.value.length <= PACKED_BYTES_MIN) return valueIn(content);
  return new IndexedJson(content.value, undefined, undefined).toValue(content.expiresAtMs);
}

/** The bytes of a `VALUE_JSON`, whose entries are found once, when the first command needs them. */
export class IndexedJson {
  /** Set by the first use. There are no entries if the JSON has to be parsed. */
  private found: { readonly entries?: JsonEntries; readonly expiresAtMs?: number | undefined } | undefined;
  /** Entries that make the search quicker. They are kept only until then. */
  private earlier: JsonEntries | undefined;

  /** `earlier` probably has most of the same entries. That saves time, and changes no result. */
  constructor(
    readonly bytes: Uint8Array,
    earlier: IndexedJson | undefined,
    private readonly onKept: OnKept | undefined,
  ) {
    this.earlier = earlier?.found?.entries ?? earlier?.earlier;
  }

  /** Returns the same as `valueIn` for these bytes with this expiry beside them. The caller may edit the value. */
  toValue(besideMs: number | undefined): Value | undefined {
    this.found ??= this.find();
    this.earlier = undefined;
    const { entries, expiresAtMs = besideMs } = this.found;
    if (entries === undefined || (expiresAtMs ?? 0) > EXPIRY_MS_MAX)
      return valueIn({ contentType: VALUE_JSON, value: this.bytes, expiresAtMs: besideMs });
    return { type: entries.type, entries: new EditedEntries(entries), expiresAtMs };
  }

  private find(): NonNullable<IndexedJson["found"]> {
    const bytes = asBuffer(this.bytes);
    const head = HEAD.exec(bytes.toString("latin1", 0, END_BYTES_MAX));
    const tail = TAIL.exec(bytes.toString("latin1", bytes.length - END_BYTES_MAX));
    if (head === null || tail === null) return {};
    const entries = new JsonEntries(bytes, head[1] as Collection, this.onKept);
    const to = bytes.length - tail[0].length;
    const isUsual = entries.indexLike(this.earlier, to) || entries.index(head[0].length, to);
    return isUsual ? { entries, expiresAtMs: tail[1] === undefined ? undefined : Number(tail[1]) } : {};
  }
}

/** Returns the same as `jsonOf`, but copies the entries that `lazyValueIn` has left in their bytes. */
export function editedJsonOf(value: Value): Content {
  const { type, entries, expiresAtMs } = value;
  if (!(entries instanceof EditedEntries && entries.stored instanceof JsonEntries)) return jsonOf(value);
  const { stored, replaced, added } = entries;
  const writer = new Writer(stored.bytes.length + SPARE_BYTES).latin1(`{"type":"${type}","entries":[`);
  const start = writer.written;
  const separated = () => (writer.written > start ? writer.u8(COMMA) : writer);
  const write = (name: string, text: string) => separated().raw(utf8(JSON.stringify([toJson(name), toJson(text)])));
  let from = 0;
  for (const index of [...replaced.keys(), stored.count].sort((a, b) => a - b)) {
    if (from < index) separated().raw(stored.between(from, index));
    const text = replaced.get(index);
    if (text !== undefined) write(stored.nameAt(index), text);
    from = index + 1;
  }
  for (const [name, text] of added) write(name, text);
  writer.latin1(expiresAtMs === undefined ? "]}" : `],"expiresAtMs":${expiresAtMs}}`);
  return { contentType: VALUE_JSON, value: writer.finish() };
}

/** Returns the same as `contentOf`, whose size does not depend on the expiry, but copies as `editedJsonOf` does. */
export function contentBesideExpiry(value: Value): Content {
  if (value.type === "string") return contentOf(value);
  return { ...editedJsonOf({ ...value, expiresAtMs: undefined }), expiresAtMs: value.expiresAtMs };
}

/** The room for new entries: most changes add less. */
const SPARE_BYTES = 256;

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPENING_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSING_BRACKET = 0x5d;
const CLOSING_BRACE = 0x7d;
/** The letters that `JSON.stringify` writes behind a backslash, but for `u`. */
const SHORT_ESCAPES: ReadonlySet<number> = new Set(Buffer.from('"\\bfnrt'));

const NO_NUMBERS = new Int32Array(0);

/** Where entries lie in the JSON, and the hashes of their names. A *token* is the JSON of one name or text. */
interface Places<Numbers> {
  /** The position of each entry's opening bracket. */
  readonly offsets: Numbers;
  /** The position of each entry's second token. */
  readonly textOffsets: Numbers;
  readonly hashes: Numbers;
}

/** FNV-1a. */
function hashOf(token: Uint8Array, from: number, to: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (token[at] as number), 0x01000193);
  return hash ^ (hash >>> 15);
}

/** The first `first` numbers, the new ones, and the numbers from the index `last` on, each raised by `shift`. */
function spliced(numbers: Int32Array, first: number, between: number[], last: number, shift: number): Int32Array {
  const behind = first + between.length;
  const all = new Int32Array(behind + numbers.length - last);
  all.set(numbers.subarray(0, first));
  all.set(between, first);
  for (let index = last; index < numbers.length; index++)
    all[behind + index - last] = (numbers[index] as number) + shift;
  return all;
}

/** The entries `[name,text],[name,text]` of a collection's JSON. */
class JsonEntries extends StoredEntries {
  /** See `Places`. The offsets end with the position that a further entry would have. */
  private offsets: Int32Array = NO_NUMBERS;
  private textOffsets: Int32Array = NO_NUMBERS;
  private hashes: Int32Array = NO_NUMBERS;
  /** A hash table of the names, with linear probing. A slot has the index of an entry plus 1, or 0 if it is free. */
  private slots = NO_NUMBERS;

  constructor(
    readonly bytes: NativeBuffer,
    readonly type: Collection,
    onKept: OnKept | undefined,
  ) {
    super(onKept);
  }

  get count(): number {
    return this.textOffsets.length;
  }

  /** Finds the entries from `from` up to `to`. Returns false unless they are valid, and as `jsonOf` writes them. */
  index(from: number, to: number): boolean {
    const places = this.placesBetween(from, to);
    if (places === undefined) return false;
    places.offsets.push(to + 1);
    this.offsets = new Int32Array(places.offsets);
    this.textOffsets = new Int32Array(places.textOffsets);
    this.hashes = new Int32Array(places.hashes);
    return this.fillSlots();
  }

  /**
   * Does what `index` does, but skips the entries at both ends whose bytes and commas `earlier` has too. If it returns
   * false, `index` may still succeed.
   */
  indexLike(earlier: JsonEntries | undefined, to: number): boolean {
    if (earlier?.type !== this.type) return false;
    const { bytes } = this;
    const { offsets, count } = earlier;
    const offsetOf = (index: number) => offsets[index] as number;
    const shift = to + 1 - offsetOf(count);
    const isEqual = (from: number, end: number, by: number) =>
      end + by <= to && earlier.bytes.compare(bytes, from + by, end + by, from, end) === 0;
    const first = lowerBound(0, count - 1, (index) => isEqual(0, offsetOf(index + 1), 0));
    const isKept = (index: number) =>
      offsetOf(index) + shift > offsetOf(first) && isEqual(offsetOf(index) - 1, to - shift, shift);
    const last = lowerBound(first + 1, count, (index) => !isKept(index));

    const places = this.placesBetween(offsetOf(first), offsetOf(last) + shift - 1);
    if (places === undefined) return false;
    this.offsets = spliced(offsets, first, places.offsets, last, shift);
    this.textOffsets = spliced(earlier.textOffsets, first, places.textOffsets, last, shift);
    this.hashes = spliced(earlier.hashes, first, places.hashes, last, 0);
    return this.fillSlots();
  }

  /** The entries that fill the bytes from `from` up to `to`. Undefined if there are none, or if any is unusual. */
  private placesBetween(from: number, to: number): Places<number[]> | undefined {
    const { bytes } = this;
    if (from >= to || textOf(bytes.subarray(from, to)) === undefined) return undefined;
    const places: Places<number[]> = { offsets: [], textOffsets: [], hashes: [] };
    for (let at = from; at <= to;) {
      const nameEnd = bytes[at] === OPENING_BRACKET ? this.endOfToken(at + 1) : -1;
      const textEnd = nameEnd >= 0 && bytes[nameEnd] === COMMA ? this.endOfToken(nameEnd + 1) : -1;
      if (textEnd < 0 || bytes[textEnd] !== CLOSING_BRACKET || !this.fits(nameEnd + 1, textEnd)) return undefined;
      if (textEnd + 1 !== to && (textEnd + 1 > to || bytes[textEnd + 1] !== COMMA)) return undefined;
      places.offsets.push(at);
      places.textOffsets.push(nameEnd + 1);
      places.hashes.push(hashOf(bytes, at + 1, nameEnd));
      at = textEnd + 2;
    }
    return places;
  }

  /** Makes the hash table. Returns false if a name comes twice. */
  private fillSlots(): boolean {
    const { bytes, offsets, textOffsets, hashes, count } = this;
    this.slots = new Int32Array(2 ** Math.ceil(Math.log2(2 * count + 1)));
    for (let index = 0; index < count; index++) {
      const nameAt = (offsets[index] as number) + 1;
      const slot = this.slotOf(hashes[index] as number, bytes, nameAt, (textOffsets[index] as number) - 1);
      if (this.slots[slot] !== 0) return false;
      this.slots[slot] = index + 1;
    }
    return true;
  }

  indexOf(name: string): number {
    const token = utf8(JSON.stringify(toJson(name)));
    return (this.slots[this.slotOf(hashOf(token, 0, token.length), token, 0, token.length)] as number) - 1;
  }

  nameAt(index: number): string {
    return this.read((this.offsets[index] as number) + 1, (this.textOffsets[index] as number) - 1);
  }

  textAt(index: number): string {
    return this.read(this.textOffsets[index] as number, (this.offsets[index + 1] as number) - 2);
  }

  scoreAt(index: number): number {
    return numberIn(this.bytes, (this.textOffsets[index] as number) + 1, (this.offsets[index + 1] as number) - 3);
  }

  /** The JSON of the entries from the index `from` up to `to`, with the commas between them. */
  between(from: number, to: number): Uint8Array {
    return this.bytes.subarray(this.offsets[from], (this.offsets[to] as number) - 1);
  }

  /** The slot that has the name with this token, or else the free one where it belongs. */
  private slotOf(hash: number, token: Uint8Array, from: number, to: number): number {
    const { slots, bytes, offsets, textOffsets, hashes } = this;
    for (let slot = hash & (slots.length - 1); ; slot = (slot + 1) & (slots.length - 1)) {
      const index = (slots[slot] as number) - 1;
      if (index < 0) return slot;
      if (hashes[index] !== hash) continue;
      const nameAt = (offsets[index] as number) + 1;
      if (compareRuns(token, from, to, bytes, nameAt, (textOffsets[index] as number) - 1) === 0) return slot;
    }
  }

  /** The position behind the token at `from`, or -1 unless that is a token as `jsonOf` writes it. */
  private endOfToken(from: number): number {
    const { bytes } = this;
    if (bytes[from] !== QUOTE) return this.ifCanonical(from, bytes.indexOf(CLOSING_BRACE, from) + 1);
    let isUsual = true;
    for (let at = from + 1; at < bytes.length; at++) {
      const byte = bytes[at] as number;
      if (byte === QUOTE) return isUsual ? at + 1 : this.ifCanonical(from, at + 1);
      if (byte < 0x20) return -1;
      if (byte === BACKSLASH && !SHORT_ESCAPES.has(bytes[++at] as number)) isUsual = false;
    }
    return -1;
  }

  /** Returns `to` if the bytes up to it are a token that `jsonOf` would write the same again, and otherwise -1. */
  private ifCanonical(from: number, to: number): number {
    const json = this.bytes.toString("utf8", from, to);
    const text = fromJson(parseUpperLevels(this.bytes.subarray(from, to), 1));
    return text !== undefined && JSON.stringify(toJson(text)) === json ? to : -1;
  }

  /** Whether an entry of this collection can have the text of a token. */
  private fits(from: number, to: number): boolean {
    const { type, bytes } = this;
    if (type !== "zset") return type === "hash" || to - from === '""'.length;
    return isDecimal(bytes, from + 1, to - 1, true) || isTextOf(type, this.read(from, to));
  }

  private read(from: number, to: number): string {
    const { bytes } = this;
    const inner = bytes.latin1Slice(from + 1, to - 1);
    if (bytes[from] === QUOTE && !inner.includes("\\")) return inner;
    return fromJson(JSON.parse(bytes.toString("utf8", from, to))) as string;
  }
}
