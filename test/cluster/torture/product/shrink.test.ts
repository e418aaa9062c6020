/** Scripts follow from their seeds, and shrink to the steps and workloads that a failure needs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SEED } from "../../../seed.js";
import { drawScript, type Script } from "./script.js";
import { shrink } from "./shrink.js";

test("a seed gives the same script each time, and another seed another", () => {
  assert.deepEqual(drawScript(SEED), drawScript(SEED));
  assert.notDeepEqual(drawScript(SEED).steps, drawScript(SEED + 1).steps);
});

test("shrinking keeps only what the failure needs", async () => {
  const script = drawScript(SEED);
  const needed = script.steps.filter((_, index) => index === 3 || index === 11);
  const fails = async ({ steps, workloads }: Script) =>
    needed.every((step) => steps.includes(step)) && workloads.includes("redis");
  const shrunk = await shrink(script, { fails, onSmaller: () => {}, isOver: () => false });
  assert.deepEqual(shrunk, { ...script, steps: needed, workloads: ["redis"] });
});
