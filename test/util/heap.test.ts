import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Heap } from "../../src/util/heap.js";

test("an empty heap returns undefined", () => {
  const heap = new Heap<number>();
  assert.equal(heap.size, 0);
  assert.equal(heap.peek(), undefined);
  assert.equal(heap.pop(), undefined);
});

test("a heap agrees with a stably sorted array after any pushes and pops", async () => {
  const steps = fc.array(fc.option(fc.nat(20), { nil: undefined, freq: 3 }), { maxLength: 400 });
  await fc.assert(
    fc.property(steps, (keys) => {
      const heap = new Heap<string>();
      const model: { key: number; item: string }[] = [];
      for (const [index, key] of keys.entries()) {
        if (key === undefined) {
          assert.equal(heap.pop(), model.shift()?.item);
        } else {
          const item = `${key}, ${index}`;
          heap.push(item, key);
          model.push({ key, item });
          // Sorting is stable.
          model.sort((a, b) => a.key - b.key);
        }
        assert.equal(heap.size, model.length);
        assert.equal(heap.peek(), model[0]?.item);
      }
    }),
  );
});
