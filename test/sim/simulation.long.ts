/** A hundred seeds, half of which change the layout: none fails, every check is made, and every probe is hit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Checks } from "../../src/sim/checkers/checks.js";
import { PROBES } from "../../src/sim/probes.js";
import { drawScript } from "../../src/sim/script/draw.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { type RunResult, simulate } from "../../src/sim/simulation.js";
import { murmur } from "../cli/harness.js";

const SEEDS = 100;
const REPEATED_EVERY = 10;
/** Probes that these seeds need not hit. */
const RARE: readonly string[] = ["less important work was shed"];

async function runsOf(first: number, seeds: number): Promise<RunResult[]> {
  const words = ["simulate", "--seed", String(first), "--seeds", String(seeds), "--once", "--json"];
  const { code, stdout, stderr } = await murmur(words);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /each seed run once/);
  const lines = stdout.trim().split("\n");
  assert.equal(lines.length, seeds);
  return lines.map((line) => JSON.parse(line));
}

test(`${SEEDS} seeds pass, make every check and hit every probe, and every tenth repeats in another thread`, async () => {
  const runs = [...(await runsOf(1, SEEDS / 2)), ...(await runsOf(LAYOUT_SEEDS_FROM, SEEDS / 2))];
  const checks = new Checks();
  for (const run of runs) checks.add(run.checks);
  const hit = new Set(runs.flatMap(({ probes }) => probes));
  const neverHit = PROBES.filter((probe) => !hit.has(probe) && !RARE.includes(probe));
  assert.deepEqual({ neverMade: checks.neverMade, neverHit }, { neverMade: [], neverHit: [] });
  for (const run of runs) if (run.seed % REPEATED_EVERY === 0) assert.deepEqual(simulate(drawScript(run.seed)), run);
});
