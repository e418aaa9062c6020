/** When a starting node waits for its clock, and for how long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";

const STEP_MS = DEFAULT_LIMITS.stampBoundStepMs;
const RUN_MS = 100;

function delayAfterCrash(options: Partial<SimClusterOptions>, { downMs = 0, aheadMs = 0 } = {}): number | undefined {
  const cluster = new SimCluster({ seed: "start delay", ...options });
  cluster.start("n1", aheadMs);
  cluster.run(RUN_MS);
  cluster.crash("n1");
  cluster.run(downMs);
  return cluster.startDelayMs("n1");
}

test("a node with maps waits for the rest of its stored bound", () => {
  for (const options of [{ types: ["map"] }, { types: ["row of map"] }, { bucket: { type: "map" } }])
    assert.equal(delayAfterCrash(options), STEP_MS - RUN_MS);
  assert.equal(delayAfterCrash({ types: ["map"] }, { downMs: STEP_MS }), 0);
});

test("a clock that was far ahead delays the start by one step at most", () => {
  assert.equal(delayAfterCrash({ types: ["map"] }, { aheadMs: 3_600_000 }), STEP_MS);
});

test("a first start, a single node and a cluster without maps do not wait", () => {
  assert.equal(new SimCluster({ seed: "first", types: ["map"] }).startDelayMs("n1"), 0);
  assert.equal(delayAfterCrash({ types: ["map"], nodes: 1 }), undefined);
  assert.equal(delayAfterCrash({ types: ["siblings", "counter", "set"] }), undefined);
});
