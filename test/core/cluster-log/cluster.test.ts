/** The log on simulated clusters: founding, changes of the layout, voters, buckets and recovery. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterLog } from "../../../src/core/cluster-log/cluster-log.js";
import { clusterIdOf } from "../../../src/core/cluster-log/founding.js";
import type { ProposalOutcome } from "../../../src/core/cluster-log/log-api.js";
import type { ProgressReports } from "../../../src/core/cluster-log/next-command.js";
import type { ClusterState } from "../../../src/core/cluster-log/state.js";
import { nextVoterChange } from "../../../src/core/cluster-log/voters.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { StorageDamage } from "../../../src/core/ports.js";
import { whyNoLeader } from "../../../src/sim/invariants.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { putOf, readOf, write } from "../replica/tombstone-cluster.js";
import {
  clusterLogOf,
  founded,
  kindsOf,
  planOf,
  propose,
  resultOf,
  settle,
  stateOf,
  votersOf,
} from "./logged-cluster.js";

test("a new bucket does not send the others to any node, also while writes go on", () => {
  const buckets = Object.fromEntries(Array.from({ length: 200 }, (_, number) => [`tenant${number}`, {}]));
  const cluster = founded({ nodes: 7, buckets, commitMs: 3 });
  let longest = 0;
  const depart = cluster.network.depart.bind(cluster.network);
  cluster.network.depart = (from, to, frames) => {
    longest = Math.max(longest, ...frames.map(({ length }) => length));
    depart(from, to, frames);
  };
  const command = { kind: "bucket", name: "newcomer", settings: cluster.config.defaults } as const;
  clusterLogOf(cluster, "n2").propose(command, stateOf(cluster, "n2").revision, "ada", () => {});
  for (let ms = 0; ms < 100; ms++) {
    const request = { bucket: "tenant1", key: utf8(`k${ms}`), context: EMPTY_CONTEXT, timeoutMs: 2000 };
    for (const id of cluster.ids)
      cluster.member(id).write({ ...request, op: { kind: "delete" }, level: "ALL" }, () => {});
    cluster.run(1);
  }
  for (const id of cluster.ids) assert.ok(stateOf(cluster, id).buckets.has("newcomer"));
  assert.ok(longest < 2000, `a frame of ${longest} bytes`);
});

test("a cluster founds one log, and keeps it when all nodes lose their power", () => {
  const cluster = founded({ nodes: 4, durability: "os" });
  const { logId } = stateOf(cluster, "n4");
  assert.deepEqual(votersOf(cluster, "n4"), ["n1", "n2", "n3"]);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.losePower(id, 1000);
  cluster.startAll();
  assert.equal(
    resultOf<ClusterState | undefined>(cluster, (done) => clusterLogOf(cluster, "n4").read(done))?.logId,
    logId,
  );
});

test("a founder whose disk is slower than its timers founds one log, and that takes commands", () => {
  const cluster = founded({ nodes: 1, replication: 1, commitMs: 400 });
  assert.deepEqual(propose(cluster, "n1", { kind: "stage", wanted: undefined }), { kind: "done" });
});

test("there is no log before all members run, and the node says who is missing", () => {
  const cluster = new SimCluster({ seed: 1, hasLog: true });
  for (const id of ["n1", "n2"]) cluster.start(id);
  cluster.run(10_000);
  assert.equal(clusterLogOf(cluster, "n1").state, undefined);
  assert.match(clusterLogOf(cluster, "n1").whyNoState, /are up: start n3$/);
});

test("a leader is elected though a round trip takes longer than the election timer", () => {
  const place = (index: number) => ({ datacenter: `dc${index}`, rack: "r" });
  const cluster = founded({ place, distanceMs: 250, limits: { pingIntervalMs: 100, peerSilenceMsMax: 5000 } });
  assert.deepEqual(propose(cluster, "n2", { kind: "stage", wanted: undefined }), { kind: "done" });
});

test("members come and go, and the voters follow", () => {
  const cluster = founded({ nodes: 5, spares: 2 });
  assert.match(cluster.member("n5").waitsFor() ?? "", /murmur layout add n5/);
  assert.deepEqual(propose(cluster, "n5", planOf(cluster, "n5", [...cluster.ids])), { kind: "done" });
  settle(cluster);
  assert.deepEqual(votersOf(cluster, "n1"), cluster.ids);
  assert.equal(cluster.member("n5").waitsFor(), undefined);
  assert.ok(cluster.member("n1").opinionOf("n5").alive);
  propose(cluster, "n2", planOf(cluster, "n2", ["n3", "n4", "n5"]));
  settle(cluster);
  assert.deepEqual(votersOf(cluster, "n3"), ["n3", "n4", "n5"]);
  assert.deepEqual(
    cluster.member("n3").config.nodes.map(({ id }) => id),
    ["n3", "n4", "n5"],
  );
});

test("a voter that leaves stays one until its successor answers", () => {
  const cluster = founded({ nodes: 4, spares: 1 });
  cluster.crash("n4");
  propose(cluster, "n1", planOf(cluster, "n1", ["n1", "n2", "n4"]));
  cluster.run(10_000);
  assert.deepEqual(votersOf(cluster, "n1"), ["n1", "n2", "n3"]);
});

test("of two operators who act at once, one is told that the state has changed", () => {
  const cluster = founded({ nodes: 5, spares: 2 });
  const outcomes: string[] = [];
  for (const [at, added] of Object.entries({ n2: "n4", n3: "n5" })) {
    const plan = planOf(cluster, at, ["n1", "n2", "n3", added]);
    clusterLogOf(cluster, at).propose(plan, stateOf(cluster, at).revision, "ada", ({ kind }) => outcomes.push(kind));
  }
  settle(cluster);
  assert.deepEqual(outcomes.sort(), ["done", "stale"]);
});

test("a dead leader is replaced, and told so when it comes back", () => {
  const cluster = founded({ nodes: 4, spares: 1 });
  cluster.crash("n1");
  assert.deepEqual(propose(cluster, "n2", planOf(cluster, "n2", ["n2", "n3", "n4"], ["n1"])), { kind: "done" });
  settle(cluster);
  assert.deepEqual(votersOf(cluster, "n2"), ["n2", "n3", "n4"]);
  cluster.startAll(5000);
  assert.ok(cluster.logLines.some((line) => line.includes("n1 n1 was removed from the cluster as dead")));
});

test("the new disk of a removed node is not barred when a snapshot from before the removal reaches it first", (context) => {
  const cluster = founded({ nodes: 4 });
  cluster.crash("n4");
  propose(cluster, "n2", planOf(cluster, "n2", ["n1", "n2", "n3"], ["n4"]));
  settle(cluster);
  cluster.wipe("n4");
  const lostQuestions = context.mock.method(ClusterLog.prototype, "onAsk", () => {});
  propose(cluster, "n2", planOf(cluster, "n2", [...cluster.ids]));
  cluster.startAll(5000);
  lostQuestions.mock.restore();
  settle(cluster);
  assert.equal(cluster.member("n4").waitsFor(), undefined);
  assert.ok(!cluster.logLines.some((line) => line.includes("was removed from the cluster")));
});

/** n1 and n2 are in dc1, and the others in dc2. */
const TWO_DATACENTERS = {
  nodes: 4,
  spares: 1,
  partitions: 2,
  place: (index: number) => ({ datacenter: index < 2 ? "dc1" : "dc2", rack: `r${index}` }),
};

for (const [what, before, members, after] of [
  ["the only owner in its datacenter is replaced", 3, ["n1", "n2", "n4"], 3],
  ["the only replica of a datacenter is replaced", { dc1: 2, dc2: 1 }, ["n1", "n2", "n4"], { dc1: 2, dc2: 1 }],
  ["a whole datacenter is removed", { dc1: 2, dc2: 1 }, ["n1", "n2"], { dc1: 2 }],
] as const) {
  test(`${what} as dead`, () => {
    const cluster = founded({ ...TWO_DATACENTERS, replication: before });
    assert.ok(write(cluster, "n1", "key", putOf("value")).ok);
    cluster.crash("n3");
    propose(cluster, "n1", planOf(cluster, "n1", [...members], ["n3"], after));
    settle(cluster);
    assert.equal(readOf(cluster, "n1", "key", "ALL"), "value");
  });
}

test("a change that waits for a dead newcomer can be cancelled", () => {
  const cluster = founded({ nodes: 4, spares: 1, bucket: { isAgreed: true } });
  assert.ok(write(cluster, "n1", "key", putOf("value")).ok);
  cluster.crash("n4");
  propose(cluster, "n2", planOf(cluster, "n2", [...cluster.ids]));
  cluster.run(10_000);
  assert.equal(stateOf(cluster, "n2").topology.phase, "copy");
  assert.deepEqual(propose(cluster, "n2", { kind: "cancel" }), { kind: "done" });
  assert.ok(stateOf(cluster, "n2").topology.aboveUs > 0);
  assert.equal(propose(cluster, "n2", { kind: "cancel" }).kind, "refused");
  propose(cluster, "n2", { kind: "left", node: "n4", isDead: true });
  settle(cluster);
});

test("a voter that loses its disk votes as another store", () => {
  const cluster = founded();
  const before = clusterLogOf(cluster, "n1").voters;
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.startAll();
  settle(cluster);
  const { stores } = stateOf(cluster, "n2").topology;
  assert.deepEqual([...clusterLogOf(cluster, "n1").voters].sort(), Object.values(stores));
  assert.ok(!before.some((voter) => voter === stores.n2));
  assert.deepEqual(kindsOf(stateOf(cluster, "n2")), ["found", "disk"]);
});

test("a report that a dead voter gave just before its removal does not make room for a new voter", () => {
  const cluster = founded({ nodes: 4, spares: 1, partitions: 1 });
  const clusterLog = clusterLogOf(cluster, "n1");
  const { voters } = clusterLog;
  const reports = resultOf<ProgressReports>(cluster, (done) => clusterLog.collectReports(done));
  assert.deepEqual([...reports.keys()].sort(), ["n1", "n2", "n3", "n4"]);

  cluster.crash("n3");
  propose(cluster, "n1", planOf(cluster, "n1", ["n1", "n2", "n4"], ["n3"]));
  // With n4 as a fourth voter, the log would have no majority if that node died too.
  const change = nextVoterChange(stateOf(cluster, "n1").topology, voters, reports);
  assert.deepEqual(change, { kind: "remove-voter", voterId: reports.get("n3")?.voterId });
});

test("when most voters have lost their disks and all members run, a new log goes on with the newest state", () => {
  const cluster = founded();
  propose(cluster, "n3", { kind: "bucket", name: "tags", settings: { ...cluster.config.defaults, type: "set" } });
  for (const id of ["n1", "n2"]) cluster.crash(id);
  for (const id of ["n1", "n2"]) cluster.wipe(id);
  cluster.startAll();
  settle(cluster);
  assert.equal(cluster.member("n1").config.buckets.get("tags")?.type, "set");
  assert.deepEqual(kindsOf(stateOf(cluster, "n1")), ["found", "bucket", "recover", "disk", "disk"]);
});

test("a new log begins when most voters are lost, and the first member has only the founding snapshot", () => {
  const cluster = founded();
  cluster.crash("n1");
  cluster.wipe("n1");
  cluster.run(15_000);
  const leader = clusterLogOf(cluster, "n2").leader as string;
  cluster.start("n1");
  cluster.runUntil(() => clusterLogOf(cluster, "n1").state !== undefined);
  cluster.crash(leader);
  cluster.wipe(leader);
  cluster.run(100);
  assert.deepEqual(votersOf(cluster, "n1"), []);
  cluster.startAll(30_000);
  assert.equal(whyNoLeader(cluster), undefined);
});

test("a new log begins when the only voter gets back a disk from before the others had left", () => {
  const cluster = founded();
  propose(cluster, "n2", planOf(cluster, "n2", ["n2", "n3"], [], 2));
  const isLeaving = () => stateOf(cluster, "n2").topology.leaving.includes("n1");
  cluster.runUntil(() => stateOf(cluster, "n2").topology.phase === "stable" && isLeaving());
  cluster.disk("n2").copy();
  settle(cluster);
  assert.deepEqual(votersOf(cluster, "n2"), ["n2"]);
  for (const id of ["n1", "n2"]) cluster.crash(id);
  cluster.disk("n2").restore("files");
  cluster.start("n2");
  assert.ok(isLeaving());
  cluster.run(60_000);
  assert.equal(whyNoLeader(cluster), undefined);
  assert.deepEqual(propose(cluster, "n3", { kind: "stage", wanted: undefined }), { kind: "done" });
});

test("recovery is refused while a majority answers, and former voters join the new log", () => {
  const cluster = founded();
  const recover = () => resultOf<ProposalOutcome>(cluster, (done) => clusterLogOf(cluster, "n3").recover("ada", done));
  assert.equal(recover().kind, "refused");
  const clusterId = clusterIdOf(stateOf(cluster, "n1"));
  for (const id of ["n1", "n2"]) cluster.crash(id);
  assert.deepEqual(propose(cluster, "n3", { kind: "stage", wanted: undefined }), { kind: "no-majority" });
  assert.deepEqual(recover(), { kind: "done" });
  assert.deepEqual(propose(cluster, "n3", { kind: "stage", wanted: undefined }), { kind: "done" });
  cluster.startAll();
  settle(cluster);
  assert.deepEqual(kindsOf(stateOf(cluster, "n1")), ["found", "recover", "stage"]);
  assert.equal(clusterIdOf(stateOf(cluster, "n1")), clusterId);
  assert.deepEqual(votersOf(cluster, "n1"), cluster.ids);
});

for (const [nodes, joined] of [
  [3, "voter"],
  [4, "learner"],
] as const) {
  test(`all find a leader when the founder of the log loses its disk after one ${joined} has heard of it`, () => {
    const cluster = new SimCluster({ seed: 1, nodes, hasLog: true });
    cluster.startAll(0);
    cluster.runUntil(() => clusterLogOf(cluster, "n1").state !== undefined);
    for (const id of cluster.ids.slice(1, -1)) cluster.network.cut("n1", id);
    cluster.run(3000);
    cluster.crash("n1");
    cluster.wipe("n1");
    cluster.network.heal();
    cluster.startAll(15_000);
    assert.equal(whyNoLeader(cluster), undefined);
    assert.deepEqual(propose(cluster, `n${nodes}`, { kind: "stage", wanted: undefined }), { kind: "done" });
  });
}

test("a node gets the present layout if one read of its stored state fails at its start", (context) => {
  const cluster = founded({ nodes: 4, spares: 1 });
  assert.deepEqual(propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids])), { kind: "done" });
  settle(cluster);
  cluster.crash("n2");
  const disk = cluster.disk("n2");
  const read = disk.read.bind(disk);
  const { mock } = context.mock.method(disk, "read", (key: string) => {
    if (!key.endsWith("cluster-state")) return read(key);
    mock.restore();
    throw new StorageDamage("this read fails once");
  });
  cluster.startAll();
  settle(cluster);
  assert.equal(cluster.member("n2").ring.topologyVersion, cluster.member("n1").ring.topologyVersion);
});
