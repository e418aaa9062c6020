import assert from "node:assert/strict";
import { test } from "node:test";
import { append, maxOf, minOf } from "../../src/util/long-lists.js";
import { Trampoline } from "../../src/util/trampoline.js";

test("a million steps that begin each other have run when the first call returns", () => {
  const steps = new Trampoline();
  let count = 0;
  const step = () => {
    if (++count < 1_000_000) steps.run(step);
  };
  steps.run(step);
  assert.equal(count, 1_000_000);
});

test("steps keep their order, also behind one that throws", () => {
  const steps = new Trampoline();
  const seen: string[] = [];
  const first = () => {
    steps.run(() => seen.push("second"));
    seen.push("first");
    throw new Error("broken");
  };
  assert.throws(() => steps.run(first), /broken/);
  steps.run(() => seen.push("third"));
  assert.deepEqual(seen, ["first", "second", "third"]);
});

test("a list may be longer than the stack", () => {
  const list = [7];
  append(list, Array(500_000).keys());
  assert.deepEqual([list.length, minOf(list), maxOf(list)], [500_001, 0, 499_999]);
});
