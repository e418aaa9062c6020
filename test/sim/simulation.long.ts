/** A hundred seeds: none fails, every probe is hit, and a seed repeats. Among them are seeds that once failed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PROBES } from "../../src/sim/probes.js";
import type { RunResult } from "../../src/sim/simulation.js";
import { murmur } from "../cli/harness.js";

/**
 * These seeds have found bugs. A change of the simulator changes what a seed draws; then each needs a test of its own.
 * - 15: an old copy of a counter came back after its tombstone was collected, with later additions.
 * - 28: nine nodes did not converge within their ten seconds.
 * - 47: a stamp waited for ever, because its durable bound was always behind the time.
 */
const SEEDS = 100;
const REPEATED = 10;
/** Probes that these seeds need not hit. */
const RARE: readonly string[] = ["less important work was shed"];

async function runsOf(seeds: number): Promise<RunResult[]> {
  const { code, stdout, stderr } = await murmur(["simulate", "--seeds", String(seeds), "--once", "--json"]);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /each seed run once/);
  const lines = stdout.trim().split("\n");
  assert.equal(lines.length, seeds);
  return lines.map((line) => JSON.parse(line));
}

test(`${SEEDS} seeds pass and hit every probe, and the first ones repeat in other threads`, async () => {
  const runs = await runsOf(SEEDS);
  const hit = new Set(runs.flatMap(({ probes }) => probes));
  assert.deepEqual(
    PROBES.filter((probe) => !hit.has(probe) && !RARE.includes(probe)),
    [],
  );
  assert.deepEqual(await runsOf(REPEATED), runs.slice(0, REPEATED));
});
