import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { PackedMap } from "../../src/util/packed-map.js";

/** Few parts and places, so that most keys collide. */
const keyOf = (index: number) => Uint8Array.of(index % 2, 0, 0, index, 0, 0, 0, index % 5, 99);

test("a packed map agrees with a Map after any changes", () => {
  const key = fc.nat(40);
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ set: key, value: fc.nat(255) }) },
    { weight: 3, arbitrary: fc.record({ delete: key }) },
    { weight: 1, arbitrary: fc.record({ below: fc.nat(255) }) },
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const map = new PackedMap(2);
      const model = new Map<number, number>();
      for (const each of steps) {
        if ("set" in each) {
          map.set(keyOf(each.set), Uint8Array.of(each.value, 7));
          model.set(each.set, each.value);
        } else if ("delete" in each) {
          map.delete(keyOf(each.delete));
          model.delete(each.delete);
        } else {
          const isWanted = ([value]: Uint8Array) => (value as number) < each.below;
          for (let from: number | undefined = 0; from !== undefined; ) from = map.keep(isWanted, from, 100);
          for (const [index, value] of model) if (value >= each.below) model.delete(index);
        }
        assert.equal(map.size, model.size);
      }
      for (let index = 0; index <= 40; index++) {
        const value = model.get(index);
        assert.deepEqual([...(map.get(keyOf(index)) ?? [])], value === undefined ? [] : [value, 7]);
      }
    }),
  );
});
