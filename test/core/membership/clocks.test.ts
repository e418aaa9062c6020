/** Which clock is right, also when too few nodes are left to decide. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { planOf, propose } from "../cluster-log/logged-cluster.js";

/** Three nodes. The clock of n2 is so far ahead, and all have noticed it. */
function withWrongClock(aheadMs: number): SimCluster {
  const cluster = new SimCluster({ seed: "clocks" });
  cluster.start("n2", aheadMs);
  cluster.startAll();
  cluster.run(5000);
  return cluster;
}

/** "ok", or the kind of failure. */
function put(cluster: SimCluster, at: string, level: "ONE" | "QUORUM"): string {
  const op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
  const request = { bucket: "b", key: utf8("ada"), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
  const outcome = cluster.write(at, request);
  return outcome.ok ? "ok" : outcome.failure.kind;
}

test("of two nodes whose clocks differ, the one with the right clock serves, if a third node has shown which it is", () => {
  for (const aheadMs of [15_000, 60_000]) {
    const cluster = withWrongClock(aheadMs);
    cluster.crash("n3");
    for (const forMs of [10_000, 600_000]) {
      cluster.run(forMs);
      assert.deepEqual([put(cluster, "n1", "ONE"), put(cluster, "n2", "ONE")], ["ok", "clock-skew"]);
    }
  }
});

test("a node whose clock is wrong does not trust it while it reaches no peer, but does once it is set", () => {
  const cluster = withWrongClock(3_600_000);
  cluster.network.partition([["n1", "n3"], ["n2"]]);
  cluster.run(60_000);
  assert.deepEqual([put(cluster, "n1", "QUORUM"), put(cluster, "n2", "ONE")], ["ok", "clock-skew"]);
  cluster.nodeClock("n2").jump(-3_600_000);
  cluster.run(5000);
  assert.equal(put(cluster, "n2", "ONE"), "ok");
});

test("a node that two wrong clocks have outvoted serves again when it is the last member", () => {
  const clock = (index: number) => ({ offsetMs: index === 0 ? 0 : 60_000 });
  const cluster = new SimCluster({ seed: "last", replication: 1, hasLog: true, clock });
  cluster.startAll(5000);
  assert.equal(put(cluster, "n1", "ONE"), "clock-skew");
  propose(cluster, "n2", planOf(cluster, "n2", ["n1"]));
  cluster.run(120_000);
  assert.deepEqual(cluster.members, ["n1"]);
  assert.equal(put(cluster, "n1", "ONE"), "ok");
});

test("a wrong clock is found, and accepted when it is set right, although each answer takes longer than a ping interval", () => {
  const cluster = new SimCluster({ seed: "slow" });
  const delayMs = 0.6 * cluster.config.limits.pingIntervalMs;
  cluster.network.weather = { ...cluster.network.weather, delayMsMin: delayMs, delayMsMax: delayMs };
  cluster.start("n2", 1_800_000);
  cluster.startAll();
  cluster.run(10_000);
  assert.deepEqual([put(cluster, "n1", "ONE"), put(cluster, "n2", "ONE")], ["ok", "clock-skew"]);
  cluster.nodeClock("n2").jump(-1_800_000);
  cluster.run(10_000);
  assert.deepEqual([put(cluster, "n1", "ONE"), put(cluster, "n2", "ONE")], ["ok", "ok"]);
});
