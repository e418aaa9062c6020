/** Patches of byte strings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SimRandom } from "../../src/sim/random.js";
import { patched, patchOf } from "../../src/util/byte-patch.js";
import { MalformedBytes } from "../../src/util/bytes.js";
import { below, pick, type Random } from "../../src/util/seeded-random.js";
import { SEED } from "../seed.js";

function drawBytes(random: Random, length: number, letters = 256): Buffer {
  return Buffer.from(Array.from({ length }, () => below(random, letters)));
}

/** Replaces a few short stretches. */
function edited(random: Random, bytes: Buffer, edits: number): Buffer {
  let result = bytes;
  for (let edit = 0; edit < edits; edit++) {
    const at = below(random, result.length + 1);
    const added = drawBytes(random, below(random, 40));
    result = Buffer.concat([result.subarray(0, at), added, result.subarray(at + below(random, 40))]);
  }
  return result;
}

test("a patch makes its target of its base, also of empty and of repetitive bytes", () => {
  const random = new SimRandom(SEED);
  for (let round = 0; round < 300; round++) {
    const base = drawBytes(random, pick(random, [0, 1, 11, 12, 300, 2000]), pick(random, [1, 2, 256]));
    const target = edited(random, base, below(random, 6));
    const patch = patchOf(base, target, Number.POSITIVE_INFINITY) as Uint8Array;
    assert.deepEqual(Buffer.from(patched(base, patch)), target);
  }
});

test("a patch grows with the changes, and not with its base", () => {
  const random = new SimRandom(SEED);
  const base = drawBytes(random, 200_000);
  assert.notEqual(patchOf(base, edited(random, base, 10), 10 * 60), undefined);
  assert.notEqual(patchOf(base, Buffer.concat([base.subarray(0, 100), base.subarray(150_000)]), 60), undefined);
});

test("strings with little in common have no short patch", () => {
  const random = new SimRandom(SEED);
  assert.equal(patchOf(drawBytes(random, 10_000), drawBytes(random, 10_000), 5000), undefined);
});

test("a patch that is cut short, or goes beyond its base, is malformed", () => {
  const base = Uint8Array.of(1, 2, 3);
  for (const patch of [
    [5, 1],
    [0, 0],
    [0, 0, 4],
    [0, 4, 0],
    [0, 0, 3, 0, 0, 1],
  ])
    assert.throws(() => patched(base, Uint8Array.from(patch)), MalformedBytes);
});
