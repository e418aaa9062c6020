/** The choice of a rate, on models of machines. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { busyWarningOf } from "../../../src/cli/bench/verdict.js";
import { fitRate } from "../../../src/testing/load/fit-rate.js";
import { fraction, SeededRandom } from "../../../src/util/seeded-random.js";

const BOUNDS = { first: 1000, least: 100, most: 1000 };

/** A machine that is half idle at `halfRate`. An exponent below 1 makes requests cheaper under load, as batches do. */
function machine(halfRate: number, basePercent: number, exponent: number): (rate: number) => number {
  return (rate) => Math.max(0, 100 - basePercent - (50 - basePercent) * (rate / halfRate) ** exponent);
}

async function fit(idleAt: (rate: number) => number | undefined, first = BOUNDS.first) {
  const tried: number[] = [];
  const trial = await fitRate({ ...BOUNDS, first }, async (rate) => {
    tried.push(rate);
    return idleAt(rate);
  });
  return { ...trial, tried };
}

test("a slow machine stays about half idle, from any first guess and with noisy trials", async () => {
  const random = new SeededRandom("noise");
  for (const halfRate of [120, 200, 300, 500, 800]) {
    for (const idleAt of [machine(halfRate, 0, 1), machine(halfRate, 10, 0.7), machine(halfRate, 25, 0.6)]) {
      for (const first of [0, 400, Infinity]) {
        const { rate, tried } = await fit((each) => idleAt(each) + 6 * fraction(random) - 3, first);
        assert.ok(idleAt(rate) >= 42 && idleAt(rate) <= 63, `${halfRate}: ${tried} ends with ${idleAt(rate)} %`);
      }
    }
  }
});

test("a fast machine gets the most after one trial, and a full one the least", async () => {
  assert.deepEqual(await fit(() => 100), { rate: 1000, idlePercent: 100, tried: [1000] });
  assert.deepEqual(await fit(() => 0), { rate: 100, idlePercent: 0, tried: [1000, 350, 120, 100] });
});

test("a search that never settles ends with the fastest trial that had room", async () => {
  const { rate, tried } = await fit((each) => (each > 400 ? 0 : 70));
  assert.deepEqual([rate, tried.length], [350, 5]);
});

test("where the system tells no idle time, the first guess holds", async () => {
  assert.deepEqual(await fit(() => undefined, 640), { rate: 640, idlePercent: undefined, tried: [640] });
});

test("a machine that is busy even at the least rate is warned of", async () => {
  const warningAt = async (idlePercent: number | undefined) =>
    busyWarningOf(await fitRate({ first: 500, least: 100, most: 1000 }, async () => idlePercent));
  assert.match(String(await warningAt(0)), /too busy: a trial of 100 a second left only 0 %/);
  assert.deepEqual([await warningAt(35), await warningAt(undefined)], [undefined, undefined]);
});
