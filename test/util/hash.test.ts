/** Hashes: fixed test vectors, and our own implementation compared with the library. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import murmurhash from "murmurhash3js";
import { bytesToMapKey, utf8 } from "../../src/util/bytes.js";
import { DIGEST_BYTES, hash128, hashPairInto, tokenOf, xorInto } from "../../src/util/hash.js";

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
const digests = fc.uint8Array({ minLength: DIGEST_BYTES, maxLength: DIGEST_BYTES });

test("a token is the first 64 bits of MurmurHash3 x64-128, signed", () => {
  assert.equal(tokenOf(utf8("hello")), -3758069500696749310n);
  assert.equal(tokenOf(utf8("")), 0n);
  const text = "The quick brown fox jumps over the lazy dog";
  assert.equal(tokenOf(utf8(text)), BigInt.asIntN(64, 0xe34bbc7bbc071b6cn));
});

test("a token equals the library's, for keys of every length and after any other hash", async () => {
  const assertEqual = (key: Uint8Array) => {
    const expected = BigInt.asIntN(64, BigInt(`0x${murmurhash.x64.hash128(bytesToMapKey(key)).slice(0, 16)}`));
    // This leaves other bytes than zeros in the memory that all hashes share.
    hash128(0, Buffer.alloc(400, 0xff));
    assert.equal(tokenOf(key), expected);
  };
  for (let length = 0; length <= 300; length++) assertEqual(Buffer.alloc(length, 0xfe));
  // There are so many runs that the later ones meet V8's optimized code.
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 300, size: "max" }), assertEqual), { numRuns: 3000 });
});

test("the token of a text that is not ASCII is that of its UTF-8 bytes", () => {
  assert.notEqual(tokenOf(utf8("ü")), tokenOf(Uint8Array.of(0xfc)));
  assert.equal(tokenOf(utf8("ü")), tokenOf(Uint8Array.of(0xc3, 0xbc)));
});

test("digests have not changed", () => {
  const text = "The quick brown fox jumps over the lazy dog";
  assert.equal(hex(hash128(0, utf8(""))), "00000000000000000000000000000000");
  assert.equal(hex(hash128(1, utf8(""))), "88c4adec54d201b954d201b954d201b9");
  assert.equal(hex(hash128(0, utf8("hello"))), "2b2444a0db91def79adb31b69adb31b6");
  assert.equal(hex(hash128(0, utf8(text))), "2f1583c3ecee2c675d7bf66ce5e91d2c");
});

test("the hash has SMHasher's verification value for MurmurHash3_x86_128", () => {
  const hashes = Buffer.alloc(256 * DIGEST_BYTES);
  for (let length = 0; length < 256; length++) {
    const key = Uint8Array.from({ length }, (_, index) => index);
    hashes.set(hash128(256 - length, key), length * DIGEST_BYTES);
  }
  // The reference writes its words in the order of the machine, which is little-endian.
  hashes.swap32();
  assert.equal(hex(hash128(0, hashes)).slice(0, 8), "b3ece62a");
});

test("our own 128-bit hash equals the library's, for every seed and length", async () => {
  const long = fc.integer({ min: 4090, max: 8200 }).map((length) => Uint8Array.from({ length }, (_, at) => at * 31));
  const bytes = fc.oneof({ weight: 4, arbitrary: fc.uint8Array({ maxLength: 100 }) }, long);
  await fc.assert(
    fc.property(fc.integer({ min: -(2 ** 31), max: 2 ** 32 - 1 }), bytes, (seed, input) => {
      assert.equal(hex(hash128(seed, input)), murmurhash.x86.hash128(bytesToMapKey(input), seed));
    }),
    { numRuns: 1000 },
  );
});

test("a pair is hashed as the length of its first part and both parts, also beyond the scratch memory", () => {
  for (const length of [0, 9, 65_528, 65_529, 65_530, 70_000]) {
    const first = utf8("row");
    const second = Uint8Array.from({ length }, (_, at) => at * 31);
    const joined = Buffer.concat([Uint8Array.of(0, 0, 0, 3), first, second]);
    const digest = new Uint8Array(DIGEST_BYTES);
    hashPairInto(digest, 7, first, second);
    assert.equal(hex(digest), murmurhash.x86.hash128(bytesToMapKey(joined), 7));
    assert.deepEqual(hash128(7, joined), digest);
  }
});

test("a hash does not depend on the position of the bytes in their buffer", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 64 }), fc.nat(63), (bytes, start) => {
      const view = bytes.subarray(Math.min(start, bytes.length));
      assert.deepEqual(hash128(7, view), hash128(7, Uint8Array.from(view)));
    }),
  );
});

test("xorInto adds and removes rows, in any order", async () => {
  await fc.assert(
    fc.property(digests, digests, digests, (a, b, c) => {
      const one = Uint8Array.from(a);
      xorInto(one, b);
      xorInto(one, c);
      const other = Uint8Array.from(c);
      xorInto(other, b);
      xorInto(other, a);
      assert.deepEqual(one, other);
      xorInto(one, c);
      xorInto(one, b);
      assert.deepEqual(one, a);
    }),
  );
  assert.throws(() => xorInto(new Uint8Array(15), new Uint8Array(16)), /16 bytes/);
});
