/**
 * Large collections in agreed buckets, which store them as JSON (`VALUE_JSON`). A command finds its entries in the
 * bytes of that JSON, and a change copies all others, so that the whole value is neither parsed nor written out.
 *
 * That works for JSON exactly as `jsonOf` writes it. Any other, such as a client may have written over HTTP, is parsed.
 */
import { isUtf8 } from "node:buffer";
import type { Content } from "../../core/crdt/lattice.js";
import { PACKED_BYTES_MIN } from "../../core/crdt/packed/partial-decoding.js";
import { compareRuns } from "../../core/crdt/packed/skimmer.js";
import { EditedEntries, type StoredEntries } from "../../core/crdt/redis/redis-entries.js";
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
} from "../../core/crdt/redis/redis-value.js";
import { asBuffer, type NativeBuffer, utf8, Writer } from "../../util/bytes.js";
import { parseUpperLevels } from "../../util/json-levels.js";

const HEAD = /^\{"type":"(hash|set|zset)","entries":\[/;
const TAIL = /\](?:,"expiresAtMs":(0|[1-9][0-9]{0,14}))?\}$/;
/** Neither the head nor the tail is longer than this. */
const END_BYTES_MAX = 40;

/** Returns the same as `valueIn`, but leaves the entries of a large collection in their bytes. */
export function lazyValueIn(content: Content): Value | undefined {
  if (content.contentType !== VALUE_JSON || content.value.length <= PACKED_BYTES_MIN) return valueIn(content);
  const bytes = asBuffer(content.value);
  const head = HEAD.exec(bytes.latin1Slice(0, END_BYTES_MAX));
  const tail = TAIL.exec(bytes.latin1Slice(bytes.length - END_BYTES_MAX, bytes.length));
  if (head === null || tail === null || !isUtf8(bytes)) return valueIn(content);
  const type = head[1] as Collection;
  const expiresAtMs = tail[1] === undefined ? content.expiresAtMs : Number(tail[1]);
  const stored = new JsonEntries(bytes, type);
  const isUsual = (expiresAtMs ?? 0) <= EXPIRY_MS_MAX && stored.index(head[0].length, bytes.length - tail[0].length);
  return isUsual ? { type, entries: new EditedEntries(stored), expiresAtMs } : valueIn(content);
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

/** The entries `[name,text],[name,text]` of a collection's JSON. A *token* is the JSON of one name or text. */
class JsonEntries implements StoredEntries {
  /** The position of each entry's opening bracket, and at the end the position that a further entry would have. */
  private readonly offsets: number[] = [];
  /** The position of each entry's second token. */
  private readonly textOffsets: number[] = [];
  /** A hash table of the names, with linear probing. A slot has the index of an entry plus 1, or 0 if it is free. */
  private slots = new Int32Array(0);

  constructor(
    readonly bytes: NativeBuffer,
    private readonly type: Collection,
  ) {}

  get count(): number {
    return this.textOffsets.length;
  }

  /** Finds the entries from `from` up to `to`. Returns false unless they are valid, and as `jsonOf` writes them. */
  index(from: number, to: number): boolean {
    const { bytes, offsets, textOffsets } = this;
    for (let at = from; at <= to; ) {
      const nameEnd = bytes[at] === OPENING_BRACKET ? this.endOfToken(at + 1) : -1;
      const textEnd = nameEnd >= 0 && bytes[nameEnd] === COMMA ? this.endOfToken(nameEnd + 1) : -1;
      if (textEnd < 0 || bytes[textEnd] !== CLOSING_BRACKET || !this.fits(nameEnd + 1, textEnd)) return false;
      if (textEnd + 1 !== to && (textEnd + 1 > to || bytes[textEnd + 1] !== COMMA)) return false;
      offsets.push(at);
      textOffsets.push(nameEnd + 1);
      at = textEnd + 2;
    }
    offsets.push(to + 1);
    this.slots = new Int32Array(2 ** Math.ceil(Math.log2(2 * this.count + 1)));
    for (let index = 0; index < this.count; index++) {
      const slot = this.slotOf(bytes, (offsets[index] as number) + 1, (textOffsets[index] as number) - 1);
      if (this.slots[slot] !== 0) return false;
      this.slots[slot] = index + 1;
    }
    return this.count > 0;
  }

  indexOf(name: string): number {
    const token = utf8(JSON.stringify(toJson(name)));
    return (this.slots[this.slotOf(token, 0, token.length)] as number) - 1;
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

  /** The slot that has the name with this token, or else the free one where it belongs. The hash is FNV-1a. */
  private slotOf(token: Uint8Array, from: number, to: number): number {
    const { slots, bytes, offsets, textOffsets } = this;
    let hash = 0x811c9dc5 | 0;
    for (let at = from; at < to; at++) hash = Math.imul(hash ^ (token[at] as number), 0x01000193);
    for (let slot = (hash ^ (hash >>> 15)) & (slots.length - 1); ; slot = (slot + 1) & (slots.length - 1)) {
      const index = (slots[slot] as number) - 1;
      if (index < 0) return slot;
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
