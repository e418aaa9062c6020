import assert from "node:assert/strict";
import { test } from "node:test";
import { LAG_MS_MIN, lags, Slowness } from "../../src/util/lag.js";

const GROUPS: readonly (readonly [name: string, timesMs: number[], laggingMs: number[]])[] = [
  ["one slow node of three lags", [2, 200, 3], [200]],
  ["one slow node of two lags", [200, 2], [200]],
  ["two slow nodes of five lag", [2, 900, 3, 200, 4], [900, 200]],
  ["a short time is no lag, however quick the others are", [1, 1, LAG_MS_MIN], []],
  ["three times the median is no lag", [40, 40, 120], []],
  ["no node lags if all are slow", [300, 400, 500], []],
  ["a majority never lags", [2, 200, 200], []],
  ["a node does not lag behind itself", [5000], []],
];

for (const [name, timesMs, laggingMs] of GROUPS) {
  test(name, () => {
    const found = timesMs.filter((ms) => lags(ms, timesMs));
    assert.deepEqual(found, laggingMs);
  });
}

test("slowness fades with time", () => {
  const slowness = new Slowness(1000);
  slowness.note(400, 5000);
  assert.equal(slowness.msAt(5000), 400);
  assert.equal(slowness.msAt(7000), 100);
});

test("slowness outlasts one quick response, but not many", () => {
  const slowness = new Slowness(1000);
  slowness.note(400, 0);
  slowness.note(2, 0);
  assert.ok(slowness.msAt(0) > LAG_MS_MIN);
  for (let count = 0; count < 30; count++) slowness.note(2, 0);
  assert.equal(slowness.msAt(0), 2);
});
