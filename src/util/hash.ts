/**
 * MurmurHash3 in two variants: tokens, which place keys on the ring, and digests of rows.
 *
 * Tokens come from the library murmurhash3js, which only this file uses. The
 * library hashes strings only, one byte per character, so a key is passed as
 * Latin-1.
 *
 * Digests are computed for every row of every write, so they have their own
 * implementation, which hashes bytes. It is the x86 variant of 128 bits, because
 * JavaScript multiplies 32-bit integers natively, but not 64-bit ones. The tests
 * compare it with the library.
 */
import murmurhash from "murmurhash3js";
import { assert } from "./assert.js";
import { bytesToMapKey, putWord } from "./bytes.js";

/** 16 bytes: the four words of a hash, each big-endian, so that the hexadecimal form is the usual one. */
export type Digest = Uint8Array;

export const DIGEST_BYTES = 16;

const C1 = 0x239b961b;
const C2 = 0xab0e9789;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93;

// The input is copied here and read as words. This is faster than to compose each word from four bytes,
// or to create a view of every input.
const SCRATCH_BYTES = 64 * 1024;
const BLOCK_BYTES = 16;
const SCRATCH = inputOf(SCRATCH_BYTES);

interface Input {
  readonly bytes: Uint8Array;
  readonly words: DataView;
}

// A cache of tokens, of at most 3 MB: the library's 64-bit arithmetic takes as long as a read.
const KEPT_TOKENS_MAX = 16 * 1024;
const KEPT_KEY_BYTES_MAX = 64;
let tokens = new Map<string, bigint>();

/** The position of a partition key on the ring: the first 64 bits of MurmurHash3 x64-128, signed. */
export function tokenOf(key: Uint8Array): bigint {
  const mapKey = bytesToMapKey(key);
  const known = tokens.get(mapKey);
  if (known !== undefined) return known;
  const token = BigInt.asIntN(64, BigInt(`0x${murmurhash.x64.hash128(mapKey).slice(0, 16)}`));
  if (key.length <= KEPT_KEY_BYTES_MAX) {
    if (tokens.size >= KEPT_TOKENS_MAX) tokens = new Map();
    tokens.set(mapKey, token);
  }
  return token;
}

/** MurmurHash3 x86_128 of the bytes. */
export function hash128(seed: number, bytes: Uint8Array): Digest {
  const input = inputFor(bytes.length);
  const digest = new Uint8Array(DIGEST_BYTES);
  input.bytes.set(bytes);
  hashInto(digest, seed, input, bytes.length);
  return digest;
}

/** Hashes the length of `first` in four bytes, `first` and `second`, and writes the digest at the start of `target`. */
export function hashPairInto(target: Uint8Array, seed: number, first: Uint8Array, second: Uint8Array): void {
  const length = 4 + first.length + second.length;
  const input = inputFor(length);
  input.words.setUint32(0, first.length);
  input.bytes.set(first, 4);
  input.bytes.set(second, 4 + first.length);
  hashInto(target, seed, input, length);
}

function inputFor(length: number): Input {
  return length <= SCRATCH_BYTES ? SCRATCH : inputOf(length);
}

/** Allocates room for `length` bytes, and for the zeros that pad them to a whole block. */
function inputOf(length: number): Input {
  const bytes = new Uint8Array(length + BLOCK_BYTES);
  return { bytes, words: new DataView(bytes.buffer) };
}

function hashInto(digest: Uint8Array, seed: number, { words }: Input, length: number): void {
  let h1 = seed | 0;
  let h2 = h1;
  let h3 = h1;
  let h4 = h1;
  const whole = length - (length % BLOCK_BYTES);
  for (let at = 0; at < whole; at += BLOCK_BYTES) {
    h1 ^= scramble(words.getInt32(at, true), C1, 15, C2);
    h1 = (Math.imul(rotate(h1, 19) + h2, 5) + 0x561ccd1b) | 0;
    h2 ^= scramble(words.getInt32(at + 4, true), C2, 16, C3);
    h2 = (Math.imul(rotate(h2, 17) + h3, 5) + 0x0bcaa747) | 0;
    h3 ^= scramble(words.getInt32(at + 8, true), C3, 17, C4);
    h3 = (Math.imul(rotate(h3, 15) + h4, 5) + 0x96cd1c35) | 0;
    h4 ^= scramble(words.getInt32(at + 12, true), C4, 18, C1);
    h4 = (Math.imul(rotate(h4, 13) + h1, 5) + 0x32ac3b17) | 0;
  }
  // The last bytes, padded with zeros. A word of zeros scrambles to zero and changes nothing.
  for (let at = 0; at < BLOCK_BYTES; at += 4) words.setInt32(length + at, 0);
  h1 ^= scramble(words.getInt32(whole, true), C1, 15, C2);
  h2 ^= scramble(words.getInt32(whole + 4, true), C2, 16, C3);
  h3 ^= scramble(words.getInt32(whole + 8, true), C3, 17, C4);
  h4 ^= scramble(words.getInt32(whole + 12, true), C4, 18, C1);
  h2 ^= length;
  h3 ^= length;
  h4 ^= length;
  h1 = ((h1 ^ length) + h2 + h3 + h4) | 0;
  h2 = avalanche(h2 + h1);
  h3 = avalanche(h3 + h1);
  h4 = avalanche(h4 + h1);
  h1 = (avalanche(h1) + h2 + h3 + h4) | 0;
  putWord(digest, 0, h1);
  putWord(digest, 4, h2 + h1);
  putWord(digest, 8, h3 + h1);
  putWord(digest, 12, h4 + h1);
}

/** Adds a row to the digest of a set of rows, or removes it: that digest is the xor of the rows' digests. */
export function xorInto(target: Uint8Array, other: Uint8Array): void {
  assert(target.length === DIGEST_BYTES && other.length === DIGEST_BYTES, "a digest has 16 bytes");
  for (let at = 0; at < DIGEST_BYTES; at++) target[at] = (target[at] as number) ^ (other[at] as number);
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}

function scramble(value: number, first: number, bits: number, second: number): number {
  return Math.imul(rotate(Math.imul(value, first), bits), second);
}

/** The last step of MurmurHash3: each bit of the input changes about half of the bits of the result. */
function avalanche(value: number): number {
  let mixed = value ^ (value >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
