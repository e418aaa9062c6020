/** How often the log tells that the process stood still. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Standstills } from "../../../src/core/membership/standstills.js";

test("a line a minute tells that the process stood still, and a longer time has one at once", () => {
  const lines: string[] = [];
  const standstills = new Standstills({
    info() {},
    warn: (sentence) => void lines.push(sentence.replace(/: it was .*/, "")),
  });
  for (const [atMs, durationMs] of [
    [0, 600],
    [1000, 500],
    [2000, 600],
    [30_000, 7000],
    [31_000, 6000],
    [91_000, 800],
  ] as const) {
    standstills.add(atMs, durationMs);
  }
  assert.deepEqual(lines, [
    "this process stood still for 0.6 s",
    "this process stood still for 7.0 s (times since the last such line: 3)",
    "this process stood still for 0.8 s (times since the last such line: 2)",
  ]);
});
