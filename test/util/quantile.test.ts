import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { QUANTILE_ERROR, Quantiles } from "../../src/util/quantile.js";

const HALF_LIFE_MS = 1000;

function of(durationsMs: readonly number[], nowMs = 0): Quantiles {
  const quantiles = new Quantiles(HALF_LIFE_MS);
  for (const durationMs of durationsMs) quantiles.record(durationMs, nowMs);
  return quantiles;
}

/** The exact quantile, by sorting: the smallest duration that the share does not exceed. */
function sortedQuantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.ceil(share * sorted.length - 1e-9) - 1] as number;
}

const durations = fc.array(fc.double({ min: 0.05, max: 60_000, noNaN: true }), { minLength: 100, maxLength: 400 });

test("a quantile is never below the exact one, and at most the width of a bucket above it", async () => {
  await fc.assert(
    fc.property(durations, fc.constantFrom(0.5, 0.9, 0.95, 0.99), (values, share) => {
      const exact = sortedQuantile(values, share);
      const estimate = of(values).quantile(share) as number;
      assert.ok(estimate >= exact * (1 - 1e-9) && estimate <= exact * QUANTILE_ERROR * (1 + 1e-9));
    }),
  );
});

test("too few samples give no quantile: a p95 needs 20, a p99 100", () => {
  assert.equal(new Quantiles(HALF_LIFE_MS).quantile(0.5), undefined);
  assert.equal(of(new Array(19).fill(1)).quantile(0.95), undefined);
  assert.notEqual(of(new Array(20).fill(1)).quantile(0.95), undefined);
  assert.equal(of(new Array(99).fill(1)).quantile(0.99), undefined);
  assert.notEqual(of(new Array(100).fill(1)).quantile(0.99), undefined);
});

test("a cancelled duration counts as longer than its age, so cancelling does not lower the estimate", () => {
  const givenUp = new Quantiles(HALF_LIFE_MS);
  const quickOnly = new Quantiles(HALF_LIFE_MS);
  const asIfEnded = new Quantiles(HALF_LIFE_MS);
  // Eight of ten take 1 ms, one 10 ms, one 100 ms; some of the slow ones are cancelled at 2 ms.
  for (let round = 0; round < 100; round++) {
    for (let quick = 0; quick < 8; quick++) for (const each of [givenUp, quickOnly, asIfEnded]) each.record(1, 0);
    for (const slowMs of [10, 100]) {
      if (round % 2 === 0) {
        givenUp.recordCensored(2, 0);
        asIfEnded.record(2, 0);
      } else for (const each of [givenUp, quickOnly, asIfEnded]) each.record(slowMs, 0);
    }
  }
  const truth = 100;
  const estimate = givenUp.quantile(0.95) as number;
  assert.ok(estimate >= truth && estimate <= truth * QUANTILE_ERROR);
  // Both simple ways give far too low an estimate.
  assert.ok((quickOnly.quantile(0.94) as number) < truth / 2);
  assert.ok((asIfEnded.quantile(0.94) as number) < truth / 2);
});

test("if all the longest durations were cancelled, the estimate is the highest known age", () => {
  const quantiles = of(new Array(80).fill(1));
  for (let count = 0; count < 20; count++) quantiles.recordCensored(30, 0);
  const estimate = quantiles.quantile(0.95) as number;
  assert.ok(estimate >= 30 && estimate <= 30 * QUANTILE_ERROR);
});

test("old durations count less, and a long idle time loses no precision", () => {
  const quantiles = of(new Array(1000).fill(100));
  for (let count = 0; count < 100; count++) quantiles.record(1, 10 * HALF_LIFE_MS);
  assert.ok((quantiles.quantile(0.9) as number) < 2);
  for (let count = 0; count < 100; count++) quantiles.record(7, 10_000 * HALF_LIFE_MS);
  assert.ok(Math.abs(quantiles.samples - 100) < 1);
  assert.ok((quantiles.quantile(0.5) as number) >= 7);
});

test("durations below the first bucket and above the last one count in these", () => {
  assert.ok((of([0, 0, 0]).quantile(0.5) as number) <= 0.05);
  assert.ok((of([1e12, 1e12, 1e12]).quantile(0.5) as number) > 100_000);
});
