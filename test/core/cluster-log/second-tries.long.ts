/** Changes of members that go wrong or are undone: nodes die in the middle, are given up, and are added again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { indispensable, type ProgressReports } from "../../../src/core/cluster-log/next-command.js";
import { ALL_RECORDS, ownKey, ownRecord } from "../../../src/core/replica/storage-keys.js";
import type { Phase } from "../../../src/core/ring/topology.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, Writer } from "../../../src/util/bytes.js";
import { putOf, readOf, write } from "../replica/tombstone-cluster.js";
import { clusterLogOf, founded, planOf, propose, resultOf, settle, stateOf, votersOf } from "./logged-cluster.js";

const DONE = { kind: "done" };
const KEYS = Array.from({ length: 20 }, (_, index) => `key ${index}`);

function restart(cluster: SimCluster, id: string): void {
  cluster.crash(id, "kept");
  cluster.start(id);
}

function change(cluster: SimCluster, members: readonly string[], dead: string[] = [], replication?: number): void {
  assert.deepEqual(propose(cluster, "n1", planOf(cluster, "n1", [...members], dead, replication)), DONE);
}

function runUntilPhase(cluster: SimCluster, phase: Phase): void {
  cluster.runUntil(() => stateOf(cluster, "n1").topology.phase === phase);
}

function writeKeys(cluster: SimCluster, value: string): void {
  for (const key of KEYS) assert.ok(write(cluster, "n1", key, putOf(value)).ok, key);
}

function assertKeys(cluster: SimCluster, value: string): void {
  for (const key of KEYS) assert.equal(readOf(cluster, "n1", key, "QUORUM"), value);
}

function assertSettledWithin(cluster: SimCluster, ms: number): void {
  cluster.run(ms);
  assert.equal(stateOf(cluster, "n1").topology.phase, "stable");
}

for (const how of ["removed", "cancelled"]) {
  test(`no member doubts its store when a node that was ${how} is added again`, () => {
    const cluster = founded({ nodes: 4, spares: 1 });
    const old = cluster.members;
    for (const id of old) restart(cluster, id);
    cluster.run(5000);
    // The new node cannot copy yet.
    cluster.network.partition([["n3"], ["n4"]]);
    change(cluster, cluster.ids);
    writeKeys(cluster, "first");
    cluster.run(3000);
    if (how === "cancelled") assert.deepEqual(propose(cluster, "n1", { kind: "cancel" }), DONE);
    cluster.network.heal();
    settle(cluster);
    if (how === "removed") change(cluster, old);
    settle(cluster);
    change(cluster, cluster.ids);
    cluster.run(5000);
    for (const id of old) assert.equal(cluster.meter(id).sum("murmur_incarnations_total"), 0, id);
    settle(cluster);
    assertKeys(cluster, "first");
  });
}

test("a node that comes back with an empty folder under a former name agrees at once, as a new one does", () => {
  const cluster = founded({ nodes: 2, spares: 1, bucket: { isAgreed: true } });
  change(cluster, ["n1", "n2"]);
  settle(cluster);
  change(cluster, ["n1"]);
  settle(cluster);
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.startAll();
  change(cluster, ["n1", "n2"]);
  assertSettledWithin(cluster, 5000);
  writeKeys(cluster, "agreed");
});

test("a new node that was restarted while it waited agrees at once when it is added", () => {
  const cluster = founded({ nodes: 2, spares: 1, bucket: { isAgreed: true } });
  restart(cluster, "n2");
  cluster.run(1000);
  change(cluster, ["n1", "n2"]);
  assertSettledWithin(cluster, 5000);
  writeKeys(cluster, "agreed");
});

test("a member that has lost its disk does not pass for a new node after a restart", () => {
  const cluster = founded({ bucket: { isAgreed: true } });
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.startAll(10_000);
  restart(cluster, "n3");
  cluster.run(5000);
  assert.ok(cluster.member("n3").describe().missesPromises);
});

test("the clock of a node that has left is forgotten", () => {
  const cluster = founded({ nodes: 4, clock: (index) => ({ offsetMs: index === 3 ? 900 : 0 }) });
  assert.ok((cluster.member("n1").opinionOf("n4").clockOffsetMs ?? 0) > 800);
  cluster.crash("n4");
  change(cluster, ["n1", "n2", "n3"], ["n4"]);
  settle(cluster);
  assert.equal(cluster.member("n1").opinionOf("n4").clockOffsetMs, undefined);
});

test("a lone survivor takes updates without another restart, also after it has planned to grow", () => {
  const cluster = founded({ nodes: 3, spares: 1, bucket: { type: "counter" } });
  const add = () => write(cluster, "n1", "visits", { kind: "add", by: 1 }).ok;
  for (const id of ["n2", "n3"]) cluster.crash(id);
  restart(cluster, "n1");
  change(cluster, ["n1"], ["n2"], 1);
  settle(cluster);
  assert.ok(add());
  change(cluster, ["n1", "n3"]);
  assert.deepEqual(propose(cluster, "n1", { kind: "cancel" }), DONE);
  assert.ok(add());
});

for (const [what, nodes, spares, members] of [
  ["one node grows to three", 3, 2, ["n1", "n2", "n3"]],
  ["three nodes are replaced by three others", 6, 3, ["n4", "n5", "n6"]],
  ["two of three nodes are replaced", 5, 2, ["n1", "n4", "n5"]],
] as const) {
  test(`a change is cancelled after all new nodes have died: ${what}`, () => {
    const cluster = founded({ nodes, spares });
    const old = cluster.members;
    const added = cluster.ids.slice(old.length);
    writeKeys(cluster, "kept");
    change(cluster, members, [], 3);
    runUntilPhase(cluster, "copy");
    for (const id of added) cluster.crash(id);
    cluster.run(5000);
    assert.deepEqual(propose(cluster, "n1", { kind: "cancel" }), DONE);
    assertKeys(cluster, "kept");
    for (const node of added) propose(cluster, "n1", { kind: "left", node, isDead: true });
    settle(cluster);
    assert.deepEqual(votersOf(cluster, "n1"), old);
  });
}

test("the log keeps its majority at whatever moment the successor of a dead voter dies too", () => {
  for (let afterMs = 0; afterMs <= 300; afterMs += 50) {
    const cluster = founded({ nodes: 4, spares: 1, partitions: 1 });
    cluster.crash("n3");
    cluster.run(5000);
    // The new node cannot copy, so the change can be cancelled all the time.
    cluster.network.partition([["n2"], ["n4"]]);
    change(cluster, ["n1", "n2", "n4"], ["n3"]);
    cluster.run(afterMs);
    cluster.crash("n4");
    assert.notEqual(propose(cluster, "n1", { kind: "cancel" }).kind, "no-majority", `after ${afterMs} ms`);
  }
});

for (const phase of ["read-new", "pause", "write-new"] as const) {
  test(`most old owners die in the phase ${phase}, and the change ends when they are given up`, () => {
    const cluster = founded({ nodes: 5, bucket: { isAgreed: true } });
    writeKeys(cluster, "before");
    change(cluster, ["n1", "n2", "n3"]);
    runUntilPhase(cluster, phase);
    for (const id of ["n4", "n5"]) cluster.crash(id);
    cluster.run(5000);
    assert.equal(stateOf(cluster, "n1").topology.phase, phase);
    for (const node of ["n4", "n5"]) propose(cluster, "n1", { kind: "left", node, isDead: true });
    assertSettledWithin(cluster, 5000);
    assertKeys(cluster, "before");
    writeKeys(cluster, "after");
  });
}

test("leavers cannot be given up while the new owners need their rows", () => {
  const cluster = founded({ nodes: 5 });
  for (const id of ["n4", "n5"]) cluster.crash(id);
  change(cluster, ["n1", "n2", "n3"]);
  const reports = resultOf<ProgressReports>(cluster, (done) => clusterLogOf(cluster, "n1").collectReports(done));
  assert.deepEqual(indispensable(stateOf(cluster, "n1"), reports, ["n4"]), []);
  assert.deepEqual(indispensable(stateOf(cluster, "n1"), reports, ["n4", "n5"]), ["n4", "n5"]);
});

test("a dead node is removed though another owner is killed, and misses a row before it reaches a peer", () => {
  const cluster = founded({ nodes: 4, spares: 1, partitions: 1 });
  writeKeys(cluster, "kept");
  cluster.crash("n3");
  cluster.network.partition([["n2"], ["n4"]]);
  change(cluster, ["n1", "n2", "n4"], ["n3"]);
  runUntilPhase(cluster, "copy");
  cluster.run(1000);
  cluster.crash("n2");
  const [storageKey] = cluster.disk("n2").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.losePower("n2", 0);
  cluster.disk("n2").flipKey(storageKey as Uint8Array, 8 * 14);
  cluster.network.partition([["n2"], ["n1"]]);
  cluster.start("n2");
  cluster.run(10_000);
  cluster.network.heal();
  assertSettledWithin(cluster, 20_000);
  assert.ok(cluster.meter("n2").sum("murmur_scrub_found_total") > 0);
  assertKeys(cluster, "kept");
});

test("a cancel waits for a missing replica if a wrong clock would otherwise stop the agreed buckets", () => {
  const cluster = founded({ nodes: 4, spares: 1, bucket: { isAgreed: true } });
  writeKeys(cluster, "before");
  // n2 has raised the floor of its ballots by a clock that was an hour ahead.
  cluster.crash("n2", "kept");
  const floorUs = (cluster.clock.wallMs() + 3_600_000) * 1000;
  const floor = ownRecord(ownKey("agreement-floor"), new Writer(8).u53(floorUs).finish());
  cluster.disk("n2").write(new Map([[bytesToMapKey(floor.key), floor]]));
  cluster.start("n2");
  cluster.run(10_000);
  cluster.crash("n3", "kept");
  change(cluster, cluster.ids);
  cluster.run(5000);
  const refusal = propose(cluster, "n1", { kind: "cancel" });
  assert.match(refusal.kind === "refused" ? refusal.message : refusal.kind, /far ahead.*: n3$/);
  cluster.crash("n4", "kept");
  cluster.start("n3");
  cluster.run(10_000);
  assert.deepEqual(propose(cluster, "n1", { kind: "cancel" }), DONE);
  cluster.run(1000);
  writeKeys(cluster, "after");
});
