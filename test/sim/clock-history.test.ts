/** The simulator's record of wrong clocks, by which its checkers excuse early expiry. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClockHistory } from "../../src/sim/clock-history.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";

test("only the jump of a cluster's only member excuses an expiry beyond the limit for clocks", () => {
  const leadAfterJump = (members: number, node: string) => {
    const cluster = new SimCluster({ seed: 1, nodes: members + 1, spares: 1, replication: 1 });
    cluster.startAll(1000);
    const clocks = new ClockHistory(cluster);
    clocks.jump(node, 60_000);
    clocks.jump(node, -60_000);
    return Math.round(clocks.loneLeadMs(0) / 1000);
  };
  assert.equal(leadAfterJump(1, "n1"), 60);
  assert.equal(leadAfterJump(1, "n2"), 0);
  assert.equal(leadAfterJump(2, "n1"), 0);
});

test("a jump of the only member excuses no write that begins after its clock is right again", () => {
  const cluster = new SimCluster({ seed: 1, nodes: 1, replication: 1 });
  cluster.startAll(1000);
  const clocks = new ClockHistory(cluster);
  clocks.jump("n1", 60_000);
  clocks.jump("n1", -60_000);
  cluster.run(2 * cluster.config.limits.clockSkewMsMax);
  assert.equal(Math.round(clocks.loneLeadMs(clocks.nowMs()) / 1000), 0);
});
