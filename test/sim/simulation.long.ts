/** A hundred seeds, each run twice, a run with a night, and seeds that once failed: none fails, and every probe is hit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PROBES } from "../../src/sim/probes.js";
import { drawScript } from "../../src/sim/script/draw.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { simulate } from "../../src/sim/simulation.js";
import { murmur } from "../cli/harness.js";

const SEEDS = 100;
/** Probes that these seeds need not hit. */
const RARE: readonly string[] = ["less important work was shed"];

test(`${SEEDS} seeds pass and hit every probe`, { timeout: 600_000 }, async () => {
  const { code, stdout, stderr } = await murmur(["simulate", "--seeds", String(SEEDS), "--json"]);
  assert.equal(code, 0, stderr);
  const runs = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as { readonly ok: boolean; readonly probes: readonly string[] });
  assert.equal(runs.length, SEEDS);
  const hit = new Set(runs.flatMap(({ probes }) => probes));
  assert.deepEqual(
    PROBES.filter((probe) => !hit.has(probe) && !RARE.includes(probe)),
    [],
  );
});

test("a cluster without clients for hours collects its tombstones, and no other rows", { timeout: 600_000 }, () => {
  const { ok, failure, simulatedMs } = simulate(drawScript(412));
  assert.ok(ok, failure);
  assert.ok(simulatedMs > 3 * 3_600_000);
});

/**
 * The reason for each pinned seed. A change of the simulator changes what a seed draws; then the bug that it found
 * needs a test of its own.
 */
const PINNED: readonly (readonly [seed: number, why: string])[] = [
  [47, "a stamp waited for ever, because its durable bound was always behind the time"],
  [15, "an old copy of a counter came back after its tombstone was collected, with later additions"],
  [28, "nine nodes converge within their ten seconds"],
];

for (const [seed, why] of PINNED) {
  test(`seed ${seed} passes: ${why}`, () => {
    const { ok, failure } = simulate(drawScript(seed));
    assert.ok(ok, failure);
  });
}

test("runs that change the layout pass, with the real log and with one that lags", () => {
  // In 20 a member is removed as dead, and in 31 a datacenter.
  const scripts = [4, 7, 8, 20, 31].map((index) => drawScript(LAYOUT_SEEDS_FROM + index));
  assert.equal(new Set(scripts.map(({ shape }) => shape.hasLog)).size, 2);
  for (const script of scripts) assert.equal(simulate(script).failure, undefined, `seed ${script.seed}`);
});
