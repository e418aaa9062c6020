/** A simulated run in which a node is suspended for minutes, with writes in its sockets. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import { SimRandom } from "../../src/sim/random.js";
import { SUSPENSION_SEEDS_FROM, withSuspension } from "../../src/sim/script/draw-suspensions.js";
import type { Shape } from "../../src/sim/script/script.js";
import { simulate } from "../../src/sim/simulation.js";

const SHAPE: Shape = {
  ...{ nodes: 3, datacenters: 1, distanceMs: 0, replication: 3, partitions: 2, limits: {} },
  ...{ durability: "group", commitMs: 1, coalesceMs: undefined, clocks: [] },
};

test("a node that wakes after minutes undoes no write of the clients that have failed over", () => {
  const calm = { seed: SUSPENSION_SEEDS_FROM, shape: SHAPE, hedge: DEFAULT_HEDGE.after, swarm: [], steps: [] };
  const { failure, checks } = simulate(withSuspension(new SimRandom(1), calm, 5000));
  assert.equal(failure, undefined);
  assert.ok((checks.lateWrite?.made ?? 0) > 10, JSON.stringify(checks.lateWrite));
});
