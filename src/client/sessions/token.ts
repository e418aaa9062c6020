/**
 * The bytes of a session's token, which is their text in base64url.
 *
 *     token           format u8 | filters | quorum filters, only in format 2 | keys | carriers | checksum u32
 *     filters         count u8, then for each: until varint | bits
 *     quorum filters  count u8, then for each: until varint | is full u8 | bits, unless it is full
 *     keys            for each, the newest first: hash u53 | until varint | length varint | what was seen
 *     group token     format u8, which is 3 | until varint | group u8 | majorities, unless usual | checksum u32
 *     majorities      count u8, then for each: until varint | is of local buckets u8 | division u32 | name
 *
 * A group token is short for a quorum filter with the bits of all keys in one group. Cookies have such tokens.
 * What is on a quorum is on a majority of all replicas, unless the token names its majorities (used-majorities.ts).
 *
 * A key whose `until` is 0 is a marker: its hash is 1 if the keys after it are on a quorum, and otherwise 0. Clients of
 * release 0.5.0 take a marker for an expired key, so they open every token of format 1. Their own tokens have no
 * markers. In format 2, the keys before the first marker are on a quorum.
 *
 * Two versions of an application share their tokens, so clients of release 0.12.0 must open one that names majorities.
 * Its marker for a quorum is 2, which they take for none. The *carriers* are markers without keys, which they ignore:
 * each has six bytes of the majorities in its hash. They take a cookie with majorities for one of all keys.
 */

import { parseSeen } from "../../core/crdt/seen.js";
import { MalformedBytes, NO_BYTES, Reader, setBit, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import { areUsual, inAnyMajority, MAJORITIES_MAX, type UsedMajority } from "./used-majorities.js";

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
const MARKERS = { noQuorum: 0, usualQuorum: 1, namedQuorum: 2 };
const CARRIED_BYTES = 6;
/** The hash of a carrier is its bytes plus this. */
const CARRIER_BASE = 2 ** (8 * CARRIED_BYTES);
const MARKER_BYTES = 10;
/** The majorities take their room from the keys. This is enough for eight names of 10 characters. */
const MAJORITIES_BYTES_MAX = 192;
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
    if (before.isOnQuorum !== entry[1].isOnQuorum) bytes += MARKER_BYTES;
    bytes += writeKey(new Writer(), entry).finish().length;
    if (bytes > bytesMax) return index;
  }
  return keys.length;
}

/** The bytes that these majorities add to a token at most. */
export function roomFor(majorities: readonly UsedMajority[]): number {
  const carriers = carriersOf(majorities).length;
  return carriers === 0 ? 0 : MARKER_BYTES * (carriers + 1);
}

/** The token has the earliest format from `formatMin` on that can hold the content. */
export function encodeToken(
  { keys, filters }: TokenContent,
  formatMin: 1 | 2,
  majorities: readonly UsedMajority[] = [],
): string {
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

  const carriers = carriersOf(majorities);
  const quorumMarker = carriers.length === 0 ? MARKERS.usualQuorum : MARKERS.namedQuorum;
  let marker = format === 2 ? MARKERS.usualQuorum : undefined;
  if (marker === undefined && keys.length === 0) writeMarker(writer, MARKERS.noQuorum);
  for (const entry of keys) {
    const own = entry[1].isOnQuorum ? quorumMarker : MARKERS.noQuorum;
    if (own !== marker) writeMarker(writer, own);
    marker = own;
    writeKey(writer, entry);
  }
  for (const carrier of carriers) writeMarker(writer, carrier);
  return textOf(writer);
}

export function groupOf(hash: number): number {
  return hash % GROUPS;
}

/** The token under which all keys of one group are read at a quorum. */
export function encodeGroupToken(group: number, untilMs: number, majorities: readonly UsedMajority[]): string {
  return textOf(new Writer().u8(GROUP_FORMAT).varint(untilMs).u8(group).raw(bytesOf(majorities)));
}

/** There are no bytes if the token need not name these majorities. */
function bytesOf(majorities: readonly UsedMajority[]): Uint8Array {
  if (areUsual(majorities)) return NO_BYTES;
  const writer = new Writer().u8(majorities.length);
  for (const { untilMs, isOfLocalBuckets, division, name } of majorities)
    writer.varint(untilMs).u8(Number(isOfLocalBuckets)).u32(division).text(name);
  const bytes = writer.finish();
  return bytes.length <= MAJORITIES_BYTES_MAX ? bytes : bytesOf(inAnyMajority(majorities));
}

function carriersOf(majorities: readonly UsedMajority[]): number[] {
  const bytes = bytesOf(majorities);
  const length = Math.ceil(bytes.length / CARRIED_BYTES);
  if (length === 0) return [];
  const padded = Buffer.concat([bytes], length * CARRIED_BYTES);
  return Array.from({ length }, (_, index) => CARRIER_BASE + padded.readUIntBE(index * CARRIED_BYTES, CARRIED_BYTES));
}

function textOf(writer: Writer): string {
  const content = writer.finish();
  return Buffer.concat([content, checksumOf(content)]).toString("base64url");
}

function writeKey(writer: Writer, [hash, { seen, untilMs }]: KeyEntry): Writer {
  const bytes = Buffer.from(seen, "base64url");
  return writer.u53(hash).varint(untilMs).varint(bytes.length).raw(bytes);
}

function writeMarker(writer: Writer, hash: number): void {
  writer.u53(hash).varint(0).varint(0);
}

interface Decoded extends TokenContent {
  /** Without this the token is of release 0.5.0, and does not say what is on a quorum. */
  readonly hasLevels: boolean;
  /** Undefined if the token names none. */
  readonly majorities: readonly UsedMajority[] | undefined;
}

/** Throws MalformedBytes. */
export function decodeToken(token: string): Decoded {
  if (token.length > TOKEN_CHARACTERS_MAX) throw new MalformedBytes("it is too long");
  const bytes = Buffer.from(token, "base64url");
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  if (!bytes.subarray(-CHECKSUM_BYTES).equals(checksumOf(content))) throw new MalformedBytes("it was cut or changed");
  const reader = new Reader(content);
  const format = reader.u8();
  if (format === GROUP_FORMAT)
    return { keys: [], filters: [readGroupFilter(reader)], hasLevels: true, majorities: readMajorities(reader) };
  if (format !== 1 && format !== 2) throw new MalformedBytes("a later release has made it");
  const filters = [...readFilters(reader, false), ...(format === 2 ? readFilters(reader, true) : [])];

  const keys: KeyEntry[] = [];
  const carried = new Writer();
  let isOnQuorum = format === 2 ? true : undefined;
  while (reader.remaining > 0) {
    const [hash, untilMs] = [reader.u53(), reader.varint()];
    const seen = Buffer.from(reader.raw(reader.varint())).toString("base64url");
    if (parseSeen(seen) === undefined) throw new MalformedBytes("one of its keys cannot be read");
    if (untilMs !== 0) keys.push([hash, { seen, isOnQuorum: isOnQuorum === true, untilMs }]);
    else if (hash >= CARRIER_BASE) carried.raw(bytesInCarrier(hash));
    else isOnQuorum = hash === MARKERS.usualQuorum || hash === MARKERS.namedQuorum;
  }
  const majorities = readMajorities(new Reader(carried.finish()));
  return { keys, filters, hasLevels: isOnQuorum !== undefined, majorities };
}

function bytesInCarrier(hash: number): Uint8Array {
  return new Writer().u53(hash).finish().subarray(-CARRIED_BYTES);
}

function readMajorities(reader: Reader): UsedMajority[] | undefined {
  if (reader.remaining === 0) return undefined;
  const length = reader.u8();
  if (length === 0 || length > MAJORITIES_MAX) throw new MalformedBytes("its majorities cannot be read");
  return Array.from({ length }, () => ({
    untilMs: reader.varint(),
    isOfLocalBuckets: reader.u8() === 1,
    division: reader.u32(),
    name: reader.text(),
  }));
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
  if (group >= GROUPS) throw new MalformedBytes("its group of keys cannot be read");
  for (let bit = group; bit < 8 * filter.bits.length; bit += GROUPS) setBit(filter.bits, bit);
  return filter;
}

/** A changed bit could otherwise hide a key, and its reads would be stale in silence. */
function checksumOf(content: Uint8Array): Uint8Array {
  return hash128(HASH_SEED, content).subarray(0, CHECKSUM_BYTES);
}
