/**
 * The bytes of a session's token, which is their text in base64url.
 *
 *     token           format u8 | filters | quorum filters, only in format 2 | keys | checksum u32
 *     filters         count u8, then for each: until varint | bits
 *     quorum filters  count u8, then for each: until varint | is full u8 | bits, unless it is full
 *     keys            for each, the newest first: hash u53 | until varint | length varint | what was seen
 *     group token     format u8, which is 3 | until varint | group u8 | checksum u32
 *     local token     format u8, which is 4 | majorities | any other token, whose checksum covers all
 *     majorities      count u8, then for each: until varint | is of local buckets u8 | name
 *
 * A group token is short for a quorum filter with the bits of all keys in one group. Cookies have such tokens.
 * What is on a quorum is on a majority of all replicas, unless the token names its majorities (used-majorities.ts).
 *
 * A key whose `until` is 0 is a marker: its hash is 1 if the keys after it are on a quorum, and otherwise 0. Clients of
 * release 0.5.0 take a marker for an expired key, so they open every token of format 1. Their own tokens have no
 * markers. In format 2, the keys before the first marker are on a quorum.
 */

import { parseSeen } from "../../core/crdt/seen.js";
import { MalformedBytes, Reader, setBit, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { areUsual, MAJORITIES_MAX, type UsedMajority } from "./used-majorities.js";

export interface Remembered {
  /** What was seen, as the text that nodes take. */
  readonly seen: string;
  /** Whether a majority of the replicas had all of that, so that a read at QUORUM finds it. */
  readonly isOnQuorum: boolean;
  /** When the key is forgotten, in milliseconds since 1970. */
  untilMs: number;
}

export interface OverflowFilter {
  readonly bits: Uint8Array;
  /** Whether it has the keys that are on a quorum, or the others. */
  readonly isOnQuorum: boolean;
  /** When the last of its keys is forgotten. */
  untilMs: number;
}

export type KeyEntry = readonly [hash: number, remembered: Remembered];

export interface TokenContent {
  /** The newest first. */
  readonly keys: readonly KeyEntry[];
  readonly filters: readonly OverflowFilter[];
}

/** Of each kind. A busy session fills one filter while the other one waits for its end. */
export const FILTERS_MAX = 2;
export const TOKEN_CHARACTERS_MAX = 2800;
export const HASH_SEED = 0x73657373;
const FILTER_BYTES = 512;
/** A false hit in this filter costs only a read at QUORUM, so it can be smaller. */
const QUORUM_FILTER_BYTES = 128;
const CHECKSUM_BYTES = 4;
const GROUP_FORMAT = 3;
const LOCAL_FORMAT = 4;
/** The majorities come on top of `TOKEN_CHARACTERS_MAX`. Each takes about 15 characters, and with the longest name 100. */
const MAJORITIES_CHARACTERS_MAX = 100 * MAJORITIES_MAX;
/** Keys fall into so many groups by their hashes. The number divides that of a filter's bits, and is part of format 3. */
const GROUPS = 32;

export function emptyFilter(isOnQuorum: boolean, untilMs: number): OverflowFilter {
  return { bits: new Uint8Array(isOnQuorum ? QUORUM_FILTER_BYTES : FILTER_BYTES), isOnQuorum, untilMs };
}

/** The filter under which every key is read at QUORUM. */
export function fullFilter(untilMs: number): OverflowFilter {
  return { bits: new Uint8Array(QUORUM_FILTER_BYTES).fill(0xff), isOnQuorum: true, untilMs };
}

/** Returns how many of the keys fit into so many bytes, with the markers between them. */
export function countFitting(keys: readonly KeyEntry[], bytesMax: number): number {
  let bytes = 0;
  for (const [index, entry] of keys.entries()) {
    const [, before] = keys[index - 1] ?? entry;
    bytes += writeKey(new Writer(), entry, before.isOnQuorum).finish().length;
    if (bytes > bytesMax) return index;
  }
  return keys.length;
}

/** The token has the earliest format from `formatMin` on that can hold the content. */
export function encodeToken({ keys, filters }: TokenContent, formatMin: 1 | 2): string {
  if (keys.length === 0 && filters.length === 0) return "";
  const ofQuorum = filters.filter(({ isOnQuorum }) => isOnQuorum);
  const others = filters.filter(({ isOnQuorum }) => !isOnQuorum);
  const format = ofQuorum.length > 0 ? 2 : formatMin;

  const writer = new Writer().u8(format).u8(others.length);
  for (const { bits, untilMs } of others) writer.varint(untilMs).raw(bits);
  if (format === 2) writer.u8(ofQuorum.length);
  for (const { bits, untilMs } of ofQuorum) {
    const isFull = bits.every((byte) => byte === 0xff);
    writer.varint(untilMs).u8(Number(isFull));
    if (!isFull) writer.raw(bits);
  }

  let isOnQuorum = format === 2 || keys[0]?.[1].isOnQuorum === true;
  if (format === 1) writeMarker(writer, isOnQuorum);
  for (const entry of keys) {
    writeKey(writer, entry, isOnQuorum);
    isOnQuorum = entry[1].isOnQuorum;
  }
  return textOf(writer);
}

export function groupOf(hash: number): number {
  return hash % GROUPS;
}

/** The token under which all keys of one group are read at QUORUM. */
export function encodeGroupToken(group: number, untilMs: number): string {
  return textOf(new Writer().u8(GROUP_FORMAT).varint(untilMs).u8(group));
}

/** The token that names these majorities, if it has to. */
export function withMajorities(token: string, majorities: readonly UsedMajority[]): string {
  if (token === "" || areUsual(majorities)) return token;
  const writer = new Writer().u8(LOCAL_FORMAT).u8(majorities.length);
  for (const { untilMs, isOfLocalBuckets, name } of majorities)
    writer.varint(untilMs).u8(Number(isOfLocalBuckets)).text(name);
  return textOf(writer.raw(Buffer.from(token, "base64url").subarray(0, -CHECKSUM_BYTES)));
}

function textOf(writer: Writer): string {
  const content = writer.finish();
  return Buffer.concat([content, checksumOf(content)]).toString("base64url");
}

function writeKey(writer: Writer, [hash, { seen, isOnQuorum, untilMs }]: KeyEntry, wasOnQuorum: boolean): Writer {
  if (isOnQuorum !== wasOnQuorum) writeMarker(writer, isOnQuorum);
  const bytes = Buffer.from(seen, "base64url");
  return writer.u53(hash).varint(untilMs).varint(bytes.length).raw(bytes);
}

function writeMarker(writer: Writer, isOnQuorum: boolean): void {
  writer.u53(Number(isOnQuorum)).varint(0).varint(0);
}

/** Without `hasLevels` the token is of release 0.5.0, and does not say what is on a quorum. */
type Decoded = TokenContent & { readonly hasLevels: boolean };

/** Throws MalformedBytes. */
export function decodeToken(token: string): Decoded & { readonly majorities: readonly UsedMajority[] | undefined } {
  if (token.length > TOKEN_CHARACTERS_MAX + MAJORITIES_CHARACTERS_MAX) throw new MalformedBytes("it is too long");
  const bytes = Buffer.from(token, "base64url");
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  if (!bytes.subarray(-CHECKSUM_BYTES).equals(checksumOf(content))) throw new MalformedBytes("it was cut or changed");
  const reader = new Reader(content);
  const majorities = reader.skipIf(LOCAL_FORMAT) ? readMajorities(reader) : undefined;
  return { ...readContent(reader), majorities };
}

function readMajorities(reader: Reader): UsedMajority[] {
  const length = reader.u8();
  if (length > MAJORITIES_MAX) throw new MalformedBytes("it has too many parts");
  return Array.from({ length }, () => ({
    untilMs: reader.varint(),
    isOfLocalBuckets: reader.u8() === 1,
    name: reader.text(),
  }));
}

function readContent(reader: Reader): Decoded {
  const format = reader.u8();
  if (format === GROUP_FORMAT) return { keys: [], filters: [readGroupFilter(reader)], hasLevels: true };
  if (format !== 1 && format !== 2) throw new MalformedBytes("a later release has made it");
  const filters = [...readFilters(reader, false), ...(format === 2 ? readFilters(reader, true) : [])];

  const keys: KeyEntry[] = [];
  let isOnQuorum = format === 2 ? true : undefined;
  while (reader.remaining > 0) {
    const [hash, untilMs] = [reader.u53(), reader.varint()];
    const seen = Buffer.from(reader.raw(reader.varint())).toString("base64url");
    if (parseSeen(seen) === undefined) throw new MalformedBytes("one of its keys cannot be read");
    if (untilMs === 0) isOnQuorum = hash === 1;
    else keys.push([hash, { seen, isOnQuorum: isOnQuorum === true, untilMs }]);
  }
  return { keys, filters, hasLevels: isOnQuorum !== undefined };
}

function readFilters(reader: Reader, isOnQuorum: boolean): OverflowFilter[] {
  const length = reader.u8();
  if (length > FILTERS_MAX) throw new MalformedBytes("it has too many parts");
  return Array.from({ length }, () => {
    const untilMs = reader.varint();
    if (isOnQuorum && reader.u8() === 1) return fullFilter(untilMs);
    const filter = emptyFilter(isOnQuorum, untilMs);
    filter.bits.set(reader.raw(filter.bits.length));
    return filter;
  });
}

function readGroupFilter(reader: Reader): OverflowFilter {
  const filter = emptyFilter(true, reader.varint());
  const group = reader.u8();
  if (group >= GROUPS || reader.remaining > 0) throw new MalformedBytes("its group of keys cannot be read");
  for (let bit = group; bit < 8 * filter.bits.length; bit += GROUPS) setBit(filter.bits, bit);
  return filter;
}

/** A changed bit could otherwise hide a key, and its reads would be stale in silence. */
function checksumOf(content: Uint8Array): Uint8Array {
  return hash128(HASH_SEED, content).subarray(0, CHECKSUM_BYTES);
}
