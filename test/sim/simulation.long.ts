/** Seeds of each kind: none fails, every check is made, and every probe is hit. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Checks } from "../../src/sim/checkers/checks.js";
import { PROBES } from "../../src/sim/probes.js";
import { drawScript } from "../../src/sim/script/draw.js";
import { FIRST_KEY } from "../../src/sim/script/draw-changes.js";
import { CONVERSION_SEEDS_FROM, LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { EXPIRING_SEEDS_FROM, REDIS_SEEDS_FROM } from "../../src/sim/script/draw-redis.js";
import { REGIONAL_SEEDS_FROM } from "../../src/sim/script/draw-regions.js";
import { SUSPENSION_SEEDS_FROM } from "../../src/sim/script/draw-suspensions.js";
import type { Script, ScriptStep } from "../../src/sim/script/script.js";
import { type RunResult, simulate } from "../../src/sim/simulation.js";
import { murmur } from "../cli/harness.js";

const FIRST_SEEDS = [1, LAYOUT_SEEDS_FROM];
const SEEDS_IN_A_ROW = 20;
const FURTHER_SEEDS = 10;
const SEEDS_IN_A_ROW_MAX = 60;
const CONVERSION_SEEDS = 6;
const REDIS_SEEDS = 8;
const EXPIRING_SEEDS = 6;
const SUSPENSION_SEEDS = 3;
const REGIONAL_SEEDS = 4;
const REPEATED_EVERY = 10;
/** Probes that these seeds need not hit. */
const RARE: readonly string[] = ["less important work was shed", "a field was raised"];

/** What those seeds draw too seldom to rely on. For each, the first few later seeds that have it run too. */
const SELDOM_DRAWN: readonly ((script: Script) => boolean)[] = [
  ({ shape, steps }) => shape.coalesceMs === 50 && steps.filter(addsToFirstCounter).length > 60,
  ({ shape, steps }) =>
    shape.feeds !== undefined && steps.some(({ deed }) => "clear" in deed && deed.clear.retries > 0),
  ({ shape, swarm }) => shape.limits.syncFetchRowsMin === 1 && swarm.includes("wipe"),
];
const SEEDS_FOR_EACH = 4;
const SEARCHED_SEEDS = { from: 100, to: 2000 };
/** Larger runs take many seconds. */
const STEPS_MAX = 1500;
const NODES_MAX = 7;

function addsToFirstCounter({ deed }: ScriptStep): boolean {
  return (
    "change" in deed && deed.change.kind === "add" && !deed.change.isNamed && deed.change.key === FIRST_KEY.counter
  );
}

function laterRunsWith(isWanted: (script: Script) => boolean): RunResult[] {
  const runs: RunResult[] = [];
  for (let seed = SEARCHED_SEEDS.from; seed < SEARCHED_SEEDS.to && runs.length < SEEDS_FOR_EACH; seed++) {
    const script = drawScript(seed);
    if (script.steps.length <= STEPS_MAX && script.shape.nodes <= NODES_MAX && isWanted(script))
      runs.push(simulate(script));
  }
  for (const { ok, seed, failure } of runs) assert.ok(ok, `seed ${seed}: ${failure}`);
  return runs;
}

function seedsFrom(first: number): number[] {
  return Array.from({ length: SEEDS_IN_A_ROW }, (_, index) => first + index);
}

async function runsOf(first: number, seeds: number): Promise<RunResult[]> {
  const words = ["simulate", "--seed", String(first), "--seeds", String(seeds), "--once", "--json"];
  const { code, stdout, stderr } = await murmur(words);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /each seed run once/);
  const lines = stdout.trim().split("\n");
  assert.equal(lines.length, seeds);
  return lines.map((line) => JSON.parse(line));
}

/** The checks that these runs have never made, and the probes that they have never hit. */
function gapsIn(runs: readonly RunResult[]): string[] {
  const checks = new Checks();
  for (const run of runs) checks.add(run.checks);
  const hit = new Set(runs.flatMap(({ probes }) => probes));
  return [...checks.neverMade, ...PROBES.filter((probe) => !hit.has(probe) && !RARE.includes(probe))];
}

test("seeds of each kind pass, make every check and hit every probe, and every tenth repeats in another thread", async (context) => {
  // The work of this one thread comes first, because the other long tests leave both cores idle only towards their end.
  const runs = SELDOM_DRAWN.flatMap(laterRunsWith);
  const seeds = [...runs.map(({ seed }) => seed), ...FIRST_SEEDS.flatMap(seedsFrom)];
  const repeats = seeds.filter((seed) => seed % REPEATED_EVERY === 0).map((seed) => simulate(drawScript(seed)));
  for (const first of FIRST_SEEDS) runs.push(...(await runsOf(first, SEEDS_IN_A_ROW)));
  runs.push(...(await runsOf(CONVERSION_SEEDS_FROM, CONVERSION_SEEDS)));
  runs.push(...(await runsOf(REDIS_SEEDS_FROM, REDIS_SEEDS)));
  runs.push(...(await runsOf(EXPIRING_SEEDS_FROM, EXPIRING_SEEDS)));
  runs.push(...(await runsOf(SUSPENSION_SEEDS_FROM, SUSPENSION_SEEDS)));
  runs.push(...(await runsOf(REGIONAL_SEEDS_FROM, REGIONAL_SEEDS)));

  // Each change of the core changes what a seed meets. So further seeds run while something is missing.
  for (let done = SEEDS_IN_A_ROW; done < SEEDS_IN_A_ROW_MAX && gapsIn(runs).length > 0; done += FURTHER_SEEDS) {
    context.diagnostic(`after ${runs.length} seeds, these are missing: ${gapsIn(runs).join("; ")}`);
    for (const first of FIRST_SEEDS) runs.push(...(await runsOf(first + done, FURTHER_SEEDS)));
  }
  assert.deepEqual(gapsIn(runs), []);
  for (const repeat of repeats)
    assert.deepEqual(
      repeat,
      runs.find(({ seed }) => seed === repeat.seed),
    );
});
