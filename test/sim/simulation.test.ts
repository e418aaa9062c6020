/**
 * Simulated clusters with all faults that a seed draws: no response is wrong, and afterwards all replicas are equal and
 * no write is lost. simulation.long.ts has many more seeds, and those that once failed.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PROBES } from "../../src/sim/probes.js";
import { drawScript } from "../../src/sim/script/draw.js";
import { FAULT_KINDS } from "../../src/sim/script/draw-faults.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { operationsOf, type Script, type ScriptStep } from "../../src/sim/script/script.js";
import { shrink } from "../../src/sim/shrink.js";
import { replayTwice, simulate } from "../../src/sim/simulation.js";
import { BATCH_SENT, LARGE_VALUE } from "../../src/sim/workload.js";
import { SEED } from "../seed.js";

test("a seed passes, with the same trace in two runs, and another seed has another trace", () => {
  // The smallest of some, because a large cluster or a night takes many seconds.
  const first = SEED % (LAYOUT_SEEDS_FROM - 20);
  const scripts = Array.from({ length: 20 }, (_, index) => drawScript(first + index));
  const costOf = ({ steps, shape }: Script) => shape.nodes * (steps.length + (steps.at(-1)?.atMs ?? 0) / 100);
  const [one, other] = scripts.sort((a, b) => costOf(a) - costOf(b)) as [Script, Script];
  const runs = [replayTwice(one), simulate(other)] as const;
  for (const { ok, failure, seed } of runs) {
    assert.ok(ok, `${failure}\nreplay it with: murmur simulate --seed ${seed} --trace`);
  }
  assert.notEqual(runs[0].traceHash, runs[1].traceHash);
});

test("a hundred seeds have every kind of fault, and no seed has all of them", () => {
  const swarms = Array.from({ length: 100 }, (_, seed) => drawScript(seed).swarm);
  for (const kind of FAULT_KINDS)
    assert.ok(
      swarms.some((swarm) => swarm.includes(kind)),
      kind,
    );
  for (const swarm of swarms) assert.ok(swarm.length < FAULT_KINDS.length);
});

test("some runs have one night, in which hours pass without requests", () => {
  const hourMs = 3_600_000;
  const nightsOf = (seed: number) => {
    const { steps } = drawScript(seed);
    return steps.flatMap(({ atMs }, index) => {
      const gapMs = atMs - (steps[index - 1]?.atMs ?? 0);
      return gapMs >= hourMs ? gapMs / hourMs : [];
    });
  };
  const [length, ...others] = nightsOf(412);
  assert.ok(length !== undefined && length < 7);
  assert.deepEqual([others, nightsOf(413)], [[], []]);
  assert.ok((drawScript(412).shape.limits.writeAgeMsMax ?? 0) >= hourMs);
});

test("a heavy caller's batches and large values pass the checks", () => {
  const isHeavy = ({ deed }: ScriptStep) => "batch" in deed || operationsOf(deed).some(({ valueBytes }) => valueBytes);
  const isWanted = ({ shape, steps }: Script) => shape.nodes === 3 && steps.filter(isHeavy).length >= 10;
  let seed = 0;
  while (seed < 1000 && !isWanted(drawScript(seed))) seed++;
  const script = drawScript(seed);
  const { failure, probes } = simulate({ ...script, steps: script.steps.filter(isHeavy) });
  assert.equal(failure, undefined);
  for (const probe of [BATCH_SENT, LARGE_VALUE]) assert.ok(probes.includes(probe), probe);
});

test("no two probes have the same name", () => assert.equal(new Set(PROBES).size, PROBES.length));

test("shrinking keeps only the steps that the failure needs", () => {
  const script = drawScript(3);
  const isNeeded = (step: ScriptStep) => "operation" in step.deed && step.deed.operation.kind === "delete";
  const needed = script.steps.filter(isNeeded).slice(0, 2);
  const fails = ({ steps }: Script) => needed.every((step) => steps.includes(step));
  const { script: smallest, runs } = shrink(script, fails, 2000);
  assert.deepEqual(smallest.steps, needed);
  assert.ok(runs < 2000);
  assert.equal(smallest.shape.partitions, 1);
});

test("shrinking keeps only as many nodes as the failure needs", () => {
  const script = drawScript(28);
  assert.equal(script.shape.nodes, 9);
  const { script: smallest } = shrink(script, ({ shape }) => shape.nodes >= 7, 2000);
  assert.equal(smallest.shape.nodes, 7);
});
