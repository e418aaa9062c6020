/** Two datacenters of three nodes each, with `replication: { dc1: 3, dc2: 3 }`, on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { countsOf, datacenters, get, KEY, put, read, tallied, watchCrossings, write } from "./datacenter-cluster.js";

const DC1 = ["n1", "n3", "n5"];
const DC2 = ["n2", "n4", "n6"];

function twoDatacenters(seed: string): SimCluster {
  return datacenters(2, seed);
}

test("a datacenter that is cut off serves LOCAL_QUORUM, and both agree when the network is whole again", () => {
  const cluster = twoDatacenters("cut");
  assert.equal(put(cluster, "n1", "before", "EACH_QUORUM"), "ok");
  cluster.network.partition([DC1, DC2]);
  cluster.run(3000);
  assert.equal(put(cluster, "n1", "in dc1", "LOCAL_QUORUM"), "ok");
  assert.equal(get(cluster, "n3", "LOCAL_QUORUM"), "in dc1");
  assert.equal(get(cluster, "n2", "LOCAL_QUORUM"), "before");
  const refused = [
    ["EACH_QUORUM", "unavailable 0/4 of 2"],
    ["QUORUM", "unavailable 0/4 of 3"],
    ["ALL", "unavailable 0/6 of 3"],
  ] as const;
  for (const [level, counts] of refused) {
    const fromMs = cluster.clock.nowMs();
    assert.equal(countsOf(write(cluster, "n2", "too few", level)), counts);
    assert.equal(countsOf(read(cluster, "n2", level)), counts);
    assert.equal(cluster.clock.nowMs(), fromMs, "at once, and nothing was sent");
  }
  cluster.network.heal();
  cluster.run(10_000);
  for (const id of cluster.ids) assert.equal(get(cluster, id, "LOCAL_ONE"), "in dc1");
});

test("spare answers of one datacenter do not count for another, in lists and ranges too", () => {
  const cluster = twoDatacenters("spare");
  cluster.network.partition([DC1, DC2]);
  const hedge = { after: { kind: "always" }, budgetPercent: 100 } as const;
  const request = { bucket: "b", level: "EACH_QUORUM", timeoutMs: 1000, hedge } as const;
  const listed = cluster.list("n1", { ...request, keysMax: 10, after: undefined });
  const bounds = { from: undefined, to: undefined, cellsMax: 10 };
  const ranged = cluster.range("n1", { ...request, ...bounds, key: KEY, readRepair: true });
  for (const outcome of [listed, ranged]) {
    assert.ok(!outcome.ok);
    const { kind, received, required } = outcome.failure;
    assert.deepEqual([kind, received, required], ["timeout", 2, 4]);
  }
});

test("an EACH_QUORUM write is seen by a LOCAL_QUORUM read in either datacenter, one node down in each", () => {
  const cluster = twoDatacenters("each");
  cluster.crash("n5");
  cluster.crash("n6");
  cluster.run(3000);
  for (let round = 0; round < 10; round++) {
    assert.equal(put(cluster, round % 2 === 0 ? "n1" : "n2", `round ${round}`, "EACH_QUORUM"), "ok");
    for (const id of ["n1", "n2", "n3", "n4"]) assert.equal(get(cluster, id, "LOCAL_QUORUM"), `round ${round}`);
  }
});

test("a wiped node must sync in its own datacenter too before it is ready", () => {
  const cluster = twoDatacenters("wiped");
  assert.equal(put(cluster, "n1", "local", "LOCAL_QUORUM"), "ok");
  cluster.crash("n1");
  cluster.wipe("n1");
  cluster.network.partition([["n1"], ["n3", "n5"]]);
  cluster.start("n1");
  cluster.run(10_000);
  assert.ok(cluster.member("n1").describe().rebuilding > 0);
  cluster.network.heal();
  cluster.run(10_000);
  assert.equal(cluster.member("n1").describe().rebuilding, 0);
  assert.equal(get(cluster, "n1", "LOCAL_ONE"), "local");
});

test("reads at LOCAL_QUORUM and LOCAL_ONE never leave their datacenter, however late an owner is", () => {
  const cluster = twoDatacenters("late");
  assert.equal(put(cluster, "n1", "value", "ALL"), "ok");
  cluster.run(3000);
  cluster.network.slow("n3", 100);
  cluster.network.pause("n5");
  const crossings = watchCrossings(cluster);
  const hedge = { after: { kind: "always" }, budgetPercent: 100 } as const;
  for (const level of ["LOCAL_ONE", "LOCAL_QUORUM"] as const) {
    const rest = { level, hedge, timeoutMs: 1000, readRepair: true };
    assert.ok(cluster.read("n1", { bucket: "b", key: KEY, ...rest }).ok);
    cluster.list("n1", { bucket: "b", ...rest, keysMax: 10, after: undefined });
  }
  assert.deepEqual(tallied(crossings).frames, {});
});

test("a read at EACH_QUORUM repairs owners that are behind in both datacenters", () => {
  const cluster = datacenters(2, "mended", { limits: { hintRowsMax: 0, settleMs: 60_000 } });
  cluster.network.partition([["n1", "n3", "n2", "n4"], ["n5"], ["n6"]]);
  cluster.run(3000);
  assert.equal(put(cluster, "n1", "value", "EACH_QUORUM"), "ok");
  cluster.network.heal();
  cluster.run(3000);
  cluster.crash("n3");
  cluster.crash("n4");
  cluster.run(3000);
  const outcome = read(cluster, "n1", "EACH_QUORUM");
  assert.ok(outcome.ok);
  assert.deepEqual(outcome.repaired.toSorted(), ["n5", "n6"]);
});

test("of two values written at LOCAL_QUORUM on both sides of a network partition, the lost one is listed once", () => {
  const cluster = twoDatacenters("apart");
  cluster.network.partition([DC1, DC2]);
  cluster.run(3000);
  assert.equal(put(cluster, "n1", "lost", "LOCAL_QUORUM"), "ok");
  cluster.run(100);
  assert.equal(put(cluster, "n2", "kept", "LOCAL_QUORUM"), "ok");
  cluster.network.heal();
  cluster.run(10_000);
  assert.deepEqual(
    cluster.ids.map((id) => get(cluster, id, "LOCAL_ONE")),
    cluster.ids.map(() => "kept"),
  );
  const listed = cluster.ids.flatMap((id) => cluster.member(id).lostUpdates(undefined, 10));
  assert.deepEqual(
    listed.map(({ kind, lost, kept }) => [kind, lost.node, kept.node]),
    [["apart", "n1", "n2"]],
  );
});

test("increments on both sides of a network partition all count once", () => {
  const cluster = datacenters(2, "counted", { bucket: { type: "counter" } });
  const add = (at: string, level: Level) => {
    const op = { kind: "add", by: 1 } as const;
    const request = { bucket: "b", key: KEY, op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
    return countsOf(cluster.write(at, request));
  };
  for (const id of cluster.ids) assert.equal(add(id, "EACH_QUORUM"), "ok");
  cluster.network.partition([DC1, DC2]);
  cluster.run(3000);
  for (const id of cluster.ids) assert.equal(add(id, "LOCAL_QUORUM"), "ok");
  assert.equal(add("n1", "EACH_QUORUM"), "unavailable 0/4 of 2");
  cluster.network.heal();
  cluster.run(10_000);
  for (const id of cluster.ids) assert.equal(get(cluster, id, "LOCAL_QUORUM"), '{"value":12}');
});

test("a delete at EACH_QUORUM removes what LOCAL_QUORUM has acknowledged in another datacenter", () => {
  for (const behind of DC1) {
    const cluster = datacenters(2, "deleted", { bucket: { type: "counter" } });
    const change = (at: string, op: Op, level: Level) => {
      const request = { bucket: "b", key: KEY, op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
      assert.ok(cluster.write(at, request).ok);
    };
    change("n1", { kind: "add", by: 1 }, "ALL");
    const holders = DC1.filter((id) => id !== behind);
    cluster.network.partition([holders, [behind, ...DC2]]);
    change(holders[0] as string, { kind: "add", by: 5 }, "LOCAL_QUORUM");
    cluster.network.heal();
    change("n2", { kind: "delete" }, "EACH_QUORUM");
    assert.equal(get(cluster, holders[0] as string, "LOCAL_QUORUM"), "");
  }
});
