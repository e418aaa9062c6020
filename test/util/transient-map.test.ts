/** A map for entries that come and go behaves as a Map, whenever it moves its entries. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TransientMap } from "../../src/util/transient-map.js";

const step = fc.record({ key: fc.nat(300), does: fc.constantFrom("add", "add", "delete", "delete oldest") });

test("it has the same entries in the same order as a Map", async () => {
  const property = fc.property(fc.array(step, { minLength: 3_000, maxLength: 4_000 }), (steps) => {
    const map = new TransientMap<number, number>();
    const expected = new Map<number, number>();
    for (const [index, { key, does }] of steps.entries()) {
      if (does === "add") {
        map.set(key, index);
        expected.set(key, index);
      } else if (does === "delete oldest") {
        map.deleteOldest();
        expected.delete(expected.keys().next().value as number);
      } else assert.equal(map.delete(key), expected.delete(key));
      assert.equal(map.get(key), expected.get(key));
      assert.equal(map.has(key), expected.has(key));
    }
    assert.equal(map.size, expected.size);
    assert.deepEqual([...map.keys()], [...expected.keys()]);
    assert.deepEqual([...map.values()], [...expected.values()]);
    map.clear();
    assert.equal(map.size, 0);
  });
  await fc.assert(property, { numRuns: 20, seed: 1 });
});
