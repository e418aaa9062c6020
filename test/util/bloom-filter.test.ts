/** A Bloom filter passes all of its keys, and few others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BLOOM_BYTES_MAX, bloomFilterOf, mayContain } from "../../src/util/bloom-filter.js";
import { asBuffer, utf8 } from "../../src/util/bytes.js";

const keysOf = (length: number, prefix: string) => Array.from({ length }, (_, index) => utf8(`${prefix}${index}`));

test("a filter of any size passes all of its keys", () => {
  for (const count of [1, 9, 1000, 5000]) {
    const keys = keysOf(count, "user:");
    const filter = bloomFilterOf(keys);
    assert.ok(filter.length <= BLOOM_BYTES_MAX && keys.every((key) => mayContain(filter, key)), `${count} keys`);
  }
});

test("a filter of up to a thousand keys passes few others", () => {
  for (const count of [1, 10, 100, 1000]) {
    const filter = bloomFilterOf(keysOf(count, "user:"));
    const passed = keysOf(2000, "user:other").filter((key) => mayContain(filter, key));
    assert.ok(passed.length < 40, `${passed.length} of 2000 passed a filter of ${count} keys`);
  }
});

test("the bits of a key never change, because clients and nodes of different releases share them", () => {
  assert.equal(
    asBuffer(bloomFilterOf([utf8("ada"), utf8("grace")])).toString("hex"),
    "00001000080000000100000140000000",
  );
});
