/**
 * The encoding of dot stores (dot-store.ts): items and named entries.
 *
 *   state  | tag | table of stamps | context | its store
 *   entry  | 2 * length of the name + 1 if it remembers removals | name | removals, if any | its store
 *   items  | their number | for each: its stamp (stamp-encoding.ts), its data
 *
 * Canonical: names and dots ascend, empty entries are left out, and the context beside a store covers its dots.
 * `PartialReader` skips entries without decoding them.
 */
import { bytesToMapKey, MalformedBytes, Reader, textOf, utf8, Writer } from "../../util/bytes.js";
import { type Context, covers, EMPTY_CONTEXT, isEmptyContext, joinContexts } from "./causal-context.js";
import { type Causal, type DotStoreKind, type Entries, type Entry, subtractContext } from "./dot-store.js";
import type { Lattice } from "./lattice.js";
import { compareStamps, type Stamp } from "./stamp.js";
import { StampPacker, StampUnpacker } from "./stamp-encoding.js";

/** How a type writes and reads its store. */
interface StoreEncoding<Store> {
  write(writer: Writer, stamps: StampPacker, store: Store): void;
  read(reader: Reader, stamps: StampUnpacker, place: EnclosingContexts): Store;
}

/** `encode` and `decode` of a type whose state is a context and a dot store. `noun` names it in errors. */
export function causalEncoding<Store>(
  tag: number,
  noun: string,
  stores: DotStoreKind<Store>,
  { write, read }: StoreEncoding<Store>,
): Pick<Lattice<Causal<Store>>, "encode" | "decode"> {
  return {
    encode({ context, store }) {
      if (isEmptyContext(context)) throw new TypeError("bottom is not encoded");
      const stamps = new StampPacker();
      stamps.noteContext(context);
      stores.note(stamps, store);
      const writer = new Writer().u8(tag);
      stamps.writeTable(writer);
      stamps.writeContext(writer, context);
      write(writer, stamps, store);
      return writer.finish();
    },
    decode(bytes) {
      const reader = new Reader(bytes);
      if (reader.u8() !== tag) throw new MalformedBytes(`not ${noun}`);
      const stamps = new StampUnpacker(reader);
      const context = stamps.readContext();
      if (isEmptyContext(context)) throw new MalformedBytes(`${noun} without a context`);
      const store = read(reader, stamps, { context, removed: EMPTY_CONTEXT });
      stamps.end();
      return { context, store };
    },
  };
}

/**
 * The name of an entry: a text as a string with one character for each byte of its UTF-8.
 *
 * Such strings are in the order of their bytes, which is the same on all platforms. They compare fast, and are copied
 * to bytes and back without a decoder.
 */
export function entryNameOf(text: string): string {
  return isAscii(text) ? text : bytesToMapKey(utf8(text));
}

/** Whether the bytes of `name` are UTF-8. */
function isName(name: string): boolean {
  return isAscii(name) || textOf(bytesOfName(name)) !== undefined;
}

export function textOfName(name: string): string {
  return isAscii(name) ? name : (textOf(bytesOfName(name)) as string);
}

function bytesOfName(name: string): Uint8Array {
  return Buffer.from(name, "latin1");
}

function isAscii(text: string): boolean {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 0x7f) return false;
  return true;
}

/** The surroundings of a store while it is read: they decide which dots it may have. */
export interface EnclosingContexts {
  /** The context beside the store. */
  readonly context: Context;
  /** What the entries around the store remember of removals. */
  readonly removed: Context;
}

/** The flag of an entry that remembers removals. It is added to twice the length of the entry's name. */
const HAS_REMOVED = 1;

export function noteEntries<Inner extends readonly unknown[]>(
  stamps: StampPacker,
  entries: Entries<Inner>,
  note: (entry: Entry<Inner>) => void,
): void {
  for (const entry of entries) {
    if (!isEmptyContext(entry.removed)) stamps.noteContext(entry.removed);
    note(entry);
  }
}

/** Writes the entries without their number. */
export function writeEachEntry<Inner extends readonly unknown[]>(
  writer: Writer,
  stamps: StampPacker,
  entries: Entries<Inner>,
  write: (entry: Entry<Inner>) => void,
): void {
  for (const entry of entries) {
    const isPlain = isEmptyContext(entry.removed);
    writer.varint(2 * entry.name.length + (isPlain ? 0 : HAS_REMOVED)).raw(bytesOfName(entry.name));
    if (!isPlain) stamps.writeContext(writer, entry.removed);
    write(entry);
  }
}

/**
 * Reads a list of entries. `read` reads the store of one entry, given its name and the contexts around it. `count` is
 * the number of entries, if the bytes do not begin with it.
 */
export function readEntries<Inner extends readonly unknown[]>(
  reader: Reader,
  stamps: StampUnpacker,
  place: EnclosingContexts,
  read: (name: string, within: EnclosingContexts) => Inner,
  count = reader.varint(),
): Entries<Inner> {
  const entries: Entry<Inner>[] = [];
  let last = "";
  for (let left = count; left > 0; left--) {
    const head = reader.varint();
    const name = reader.mapKey(Math.floor(head / 2));
    if (entries.length > 0 && last >= name) throw new MalformedBytes("names out of order");
    if (!isName(name)) throw new MalformedBytes("a name that is not UTF-8");
    const isPlain = head % 2 !== HAS_REMOVED;
    const removed = isPlain ? EMPTY_CONTEXT : readRemoved(stamps, place);
    const store = read(name, isPlain ? place : { ...place, removed: joinContexts(place.removed, removed) });
    if (store.length === 0 && isPlain) throw new MalformedBytes("an entry of nothing");
    entries.push({ name, store, removed });
    last = name;
  }
  return entries;
}

function readRemoved(stamps: StampUnpacker, { context, removed }: EnclosingContexts): Context {
  const more = stamps.readContext();
  if (isEmptyContext(more) || subtractContext(more, joinContexts(context, removed)) !== more) {
    throw new MalformedBytes("a removal that its context covers");
  }
  return more;
}

/** Writes a list of items. `write` writes the data of one item, after its dot. */
export function writeItems<Item extends Stamp>(
  writer: Writer,
  stamps: StampPacker,
  kept: readonly Item[],
  write?: (one: Item) => void,
): void {
  writer.varint(kept.length);
  for (const one of kept) {
    stamps.write(writer, one);
    write?.(one);
  }
}

export function readItems<Item extends Stamp>(
  reader: Reader,
  stamps: StampUnpacker,
  { context, removed }: EnclosingContexts,
  read: (dot: Stamp) => Item,
): readonly Item[] {
  const kept: Item[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const dot = stamps.read();
    const last = kept.at(-1);
    if (last !== undefined && compareStamps(last, dot) >= 0) throw new MalformedBytes("dots out of order");
    if (!covers(context, dot)) throw new MalformedBytes("a dot that its context does not cover");
    if (!isEmptyContext(removed) && covers(removed, dot)) throw new MalformedBytes("a dot that was removed");
    kept.push(read(dot));
  }
  return kept;
}

/**
 * Skips the store of one entry, `depth` levels deep; `letter` is the first byte of its name. Returns its size, as
 * limits count it.
 */
export type SkimStore = (reader: PartialReader, letter: number, depth: number) => number;

/** An entry that was skipped. Its name is in the bytes from `nameAt` to `nameEnd`. */
export interface Skimmed {
  readonly nameAt: number;
  readonly nameEnd: number;
  /** The size of the entry's store, as limits count it. */
  readonly storeBytes: number;
}

/**
 * Skips encoded entries without decoding them: to find one among many takes a twentieth of the time that decoding all
 * takes.
 *
 * It does not check the entries. They are this node's own bytes, or equal to its own, or decoded as well.
 */
export class PartialReader extends Reader {
  /** Whether a stamp had the earliest time of the table. */
  metEarliest = false;
  /** Whether an entry remembered removals. */
  metRemoved = false;

  get position(): number {
    return this.offset;
  }

  moveTo(position: number): void {
    this.offset = position;
  }

  skip(length: number): void {
    this.take(length);
  }

  /** Skips one entry. */
  entry(skipStore: SkimStore, depth = 1): Skimmed {
    const head = this.varint();
    const nameAt = this.take(Math.floor(head / 2));
    const nameEnd = this.offset;
    if (head % 2 === HAS_REMOVED) {
      this.metRemoved = true;
      this.stamps();
      this.stamps();
    }
    return { nameAt, nameEnd, storeBytes: skipStore(this, this.buffer[nameAt] ?? 0, depth) };
  }

  /** Skips a list of stamps and returns their number. */
  stamps(): number {
    const count = this.varint();
    for (let left = count; left > 0; left--) this.stamp();
    return count;
  }

  stamp(): void {
    this.varint();
    if (this.varint() === 0) this.metEarliest = true;
  }

  /** Negative, zero or positive: whether the entry's name is before `name`, equal or after it. */
  compareName({ nameAt, nameEnd }: Skimmed, name: string): number {
    const length = Math.min(nameEnd - nameAt, name.length);
    for (let index = 0; index < length; index++) {
      const order = (this.buffer[nameAt + index] as number) - name.charCodeAt(index);
      if (order !== 0) return order;
    }
    return nameEnd - nameAt - name.length;
  }
}
