import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { copyOf, equalBytes, MalformedBytes, Reader, textOf, utf8, Writer } from "../../src/util/bytes.js";

const varint = (value: number) => new Writer(1).varint(value).finish();

test("a varint takes one byte for each seven bits, and is read back", async () => {
  const sizes = [0, 127, 128, 2 ** 14, 2 ** 32, Number.MAX_SAFE_INTEGER].map((value) => varint(value).length);
  assert.deepEqual(sizes, [1, 1, 2, 3, 5, 8]);
  await fc.assert(
    fc.property(fc.maxSafeNat(), (value) => {
      const reader = new Reader(varint(value));
      assert.equal(reader.varint(), value);
      reader.end();
    }),
  );
});

test("a varint has only one valid form, and is below 2^53", () => {
  const malformed = [[], [0x80], [0x80, 0], [0xff, 0x80, 0x00], [255, 255, 255, 255, 255, 255, 255, 0x10]];
  for (const bytes of malformed) assert.throws(() => new Reader(Uint8Array.from(bytes)).varint(), MalformedBytes);
});

/** These lengths lie on both sides of each bound at which a loop gives way to native code. */
const LENGTHS = Array.from({ length: 70 }, (_, length) => length);

test("bytes are copied, written and compared alike at every length", () => {
  const source = Buffer.from(Array.from({ length: 80 }, (_, at) => 255 - 3 * at));
  for (const length of LENGTHS) {
    const bytes = source.subarray(0, length);
    const written = new Writer(1)
      .raw(bytes)
      .part(source, 3, 3 + length)
      .latin1(bytes.toString("latin1"));
    assert.deepEqual(written.finish(), Buffer.concat([bytes, source.subarray(3, 3 + length), bytes]));

    const copy = copyOf(source, length);
    assert.deepEqual(copy, bytes);
    assert.ok(equalBytes(copy, bytes));
    if (length === 0) continue;
    copy[length - 1] = (copy[length - 1] as number) ^ 1;
    assert.ok(!equalBytes(copy, bytes));
  }
});

test("texts are read back at every length, whether they repeat or not", () => {
  const texts = LENGTHS.flatMap((length) => ["a", "a", "b", "ü"].map((last) => "x".repeat(length) + last));
  const writer = new Writer(1);
  for (const text of texts) writer.shortText(text);

  const reader = new Reader(writer.finish());
  for (const text of texts) {
    assert.equal(reader.shortText(), text);
    assert.equal(textOf(utf8(text)), text);
  }
  reader.end();
});
