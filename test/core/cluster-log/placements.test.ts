/** A running cluster gets placements for new replications. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AddPlacement, placementCommand } from "../../../src/core/cluster-log/placements.js";
import { apply, type ClusterState, type Command } from "../../../src/core/cluster-log/state.js";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { placedBuckets } from "../../../src/core/node/bucket-definitions.js";
import { hasNote } from "../../../src/core/replica/store-notes.js";
import { PLACEMENTS_MAX } from "../../../src/core/ring/layout.js";
import { missingCopiesOf, missingCopiesText } from "../../../src/core/ring/missing-copies.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { planOf, propose, settle, stateOf } from "./logged-cluster.js";
import { addPlacement, create, EU, get, partsOf, put, regional, US } from "./regional-cluster.js";

const IN_EU = { replication: { eu: 3 } };
const KEYS = ["a", "b", "c", "d", "e", "f", "g", "h"];

function assertWorks(cluster: SimCluster, at: string, bucket: string): void {
  for (const key of KEYS) assert.deepEqual([put(cluster, at, bucket, key), get(cluster, at, bucket, key)], ["ok", key]);
}

function after(state: ClusterState, command: Command): ClusterState {
  return apply(state, { ...command, by: "ada", atMs: 0, after: state.revision }) as ClusterState;
}

test("a new replication moves no other bucket, leaves all nodes ready, and gives each store the new format", () => {
  const cluster = regional();
  const before = stateOf(cluster, "n1").topology.old;
  const haveFormat = () => cluster.ids.map((id) => hasNote(cluster.storage(id), "version-13"));
  assert.ok(!haveFormat().includes(true));
  cluster.logLines.length = 0;

  create(cluster, "wallets", { ...IN_EU, isAgreed: true });

  const { old } = stateOf(cluster, "n4").topology;
  assert.deepEqual([old.version, old.owners[0]], [before.version, before.owners[0]]);
  assert.notEqual(old.digest, before.digest, "clients learn the ring again");
  assert.ok(!haveFormat().includes(false));
  assert.doesNotMatch(cluster.logLines.join("\n"), /not complete/);
  cluster.network.partition([EU, US]);
  assertWorks(cluster, "n2", "wallets");
});

test("a replica that is down holds up no new placement, and gets its writes afterwards", () => {
  const cluster = regional();
  cluster.crash("n3");
  cluster.run(10_000);
  create(cluster, "people", IN_EU);
  assertWorks(cluster, "n1", "people");
  cluster.startAll(20_000);
  for (const key of KEYS) assert.equal(get(cluster, "n3", "people", key, "ONE"), key);
  for (const id of cluster.ids) assert.equal(cluster.member(id).treeFault(), undefined);
});

test("a new disk that learns of a placement late does not count in it before it has synced", () => {
  const cluster = regional();
  const { topology } = stateOf(cluster, "n3");
  create(cluster, "people", IN_EU);
  const later = cluster.member("n3").ring.topology;
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.network.partition([["n1", "n2", ...US], ["n3"]]);
  cluster.start("n3");
  // This is what the node has after it has caught up with peers that are behind.
  const member = cluster.member("n3");
  member.follow(topology);
  partsOf(cluster, "n3").incarnation.readiness.makeAllReady();
  cluster.run(100);
  assert.equal(member.describe().rebuilding, 0);
  member.follow(later);
  assert.equal(member.describe().rebuilding, later.old.partitions);
});

test("from another datacenter, the local levels mean those of the bucket's own", () => {
  const cluster = regional();
  create(cluster, "people", IN_EU);
  create(cluster, "wallets", { ...IN_EU, isAgreed: true });
  create(cluster, "visits", { ...IN_EU, type: "counter" });
  for (const bucket of ["people", "wallets"]) {
    assert.equal(put(cluster, "n4", bucket, "ada", "LOCAL_QUORUM"), "ok");
    for (const at of ["n1", "n5"]) assert.equal(get(cluster, at, bucket, "ada", "LOCAL_QUORUM"), "ada");
  }
  assert.equal(get(cluster, "n5", "people", "ada", "LOCAL_ONE"), "ada");
  const visit = { bucket: "visits", key: utf8("k"), context: EMPTY_CONTEXT, timeoutMs: 1000 };
  for (const op of [{ kind: "add", by: 1 }, { kind: "delete" }] as const)
    assert.ok(cluster.write("n4", { ...visit, op, level: "LOCAL_QUORUM" }).ok);

  for (const id of ["n2", "n3"]) cluster.crash(id);
  assert.notEqual(put(cluster, "n4", "people", "bob", "LOCAL_QUORUM"), "ok", "one replica is no majority");
});

test("a datacenter that was added later gets a bucket when its change has ended", () => {
  const cluster = regional({}, ["sa", "sa"]);
  assert.match(String(placementCommand(stateOf(cluster, "n1"), { sa: 2 })), /no member is in datacenter sa/);
  propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids]));
  assert.match(String(placementCommand(stateOf(cluster, "n1"), { sa: 2 })), /the running change .*--wait/);
  settle(cluster);
  create(cluster, "wallets", { replication: { sa: 2 }, isAgreed: true });
  assertWorks(cluster, "n1", "wallets");
  cluster.network.partition([
    [...EU, ...US],
    ["n6", "n7"],
  ]);
  assertWorks(cluster, "n6", "wallets");
});

for (const end of ["ends", "is cancelled"]) {
  test(`a bucket that is created during a change keeps its keys when that ${end}`, () => {
    const cluster = regional({}, ["eu"]);
    cluster.crash("n6");
    propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids]));
    create(cluster, "people", { replication: { eu: 2 } });
    assert.notEqual(stateOf(cluster, "n1").topology.phase, "stable");
    assertWorks(cluster, "n4", "people");
    if (end !== "ends") assert.equal(propose(cluster, "n1", { kind: "cancel" }).kind, "done");
    cluster.startAll();
    settle(cluster);
    // The next change moves the new placement like any other.
    propose(cluster, "n1", planOf(cluster, "n1", ["n1", "n2", "n6", ...US], [], { eu: 3, us: 2 }));
    settle(cluster);
    for (const key of KEYS) assert.equal(get(cluster, "n6", "people", key, "ALL"), key);
  });
}

test("staged edits stay staged, and can be committed", () => {
  const state = stateOf(regional(), "n1");
  const { partitions, members, placements } = state.topology.old;
  const staged = after(state, { kind: "stage", wanted: { partitions, placements, members: members.slice(1) } });
  const placed = after(staged, placementCommand(staged, { us: 1 }) as AddPlacement);
  assert.deepEqual(placed.staged, {
    partitions,
    members: members.slice(1),
    placements: placed.topology.old.placements,
  });
});

test("after the last number, only a placement without buckets is used again", () => {
  const cluster = regional({ partitions: 2 });
  create(cluster, "people", IN_EU);
  while (stateOf(cluster, "n1").topology.old.placements.length < PLACEMENTS_MAX) addPlacement(cluster, { eu: 1 });
  for (const unused of [[], [1]])
    assert.match(String(placementCommand(stateOf(cluster, "n1"), { us: 2 }, unused)), /255 different replications/);

  assertWorks(cluster, "n1", "people");
  propose(cluster, "n1", cluster.member("n1").dropCommand("people"));
  addPlacement(cluster, { us: 2 }, [1]);
  create(cluster, "people", { replication: { us: 2 } });
  assert.equal(cluster.member("n1").ring.placementOf("people"), 1);
  assert.equal(get(cluster, "n1", "people", "a", "ALL"), "");
  assertWorks(cluster, "n1", "people");
});

test("a new line gets the replication that it names, also if the defaults have begun with that one", () => {
  const cluster = regional({ replication: { eu: 3 } });
  propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids], [], { eu: 3, us: 2 }));
  settle(cluster);
  const line: BucketConfig = cluster.config.defaults;
  const buckets = new Map([
    ["named", line],
    ["inherited", line],
  ]);
  const file = { defaults: line, buckets, writtenKeys: new Map([["named", ["replication"]]]) };
  const placementsIn = (state: ClusterState) =>
    [...placedBuckets(file, cluster.layout, state).values()].map(({ placement }) => placement);
  assert.deepEqual(placementsIn(stateOf(cluster, "n1")), [0, -1, 0]);
  addPlacement(cluster, { eu: 3 });
  assert.deepEqual(placementsIn(stateOf(cluster, "n1")), [0, 1, 0]);

  // The same line for a bucket that lies in both datacenters already has no effect, and its operator is told so.
  const warnings = missingCopiesOf(file, () => ({ eu: 3, us: 2 })).map((each) => missingCopiesText(each));
  assert.equal(warnings.length, 1);
  assert.match(warnings.join(), /eu:3 for the bucket named, but the layout has eu:3,us:2, so its keys lie in other/);
});
