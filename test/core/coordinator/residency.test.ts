/** The keys and values of a bucket that lies in eu stay on the disks of eu. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { WITHHELD, withoutForeignKeys } from "../../../src/core/ring/residency.js";
import type { Ring } from "../../../src/core/ring/ring.js";
import { putOf } from "../../../src/sim/agreed/load.js";
import { foreignCopy, markOf } from "../../../src/sim/checkers/residency.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { planOf, propose, settle } from "../cluster-log/logged-cluster.js";
import { create, EU, get, partsOf, put, regional, US } from "../cluster-log/regional-cluster.js";

const KEY = markOf("people");
const IN_EU = { eu: 3 };

/** No anti-entropy runs, so only a hint brings a missed write. */
function withPeople(replication = IN_EU, spareIn: readonly string[] = []): SimCluster {
  const cluster = regional({ limits: { syncIntervalMs: 3_600_000 } }, spareIn);
  create(cluster, "people", { replication });
  return cluster;
}

const keepersIn = (cluster: SimCluster) =>
  cluster.ids.filter(
    (id) =>
      cluster.runs(id) &&
      cluster
        .member(id)
        .hints()
        .some(({ hints }) => hints > 0),
  );

function assertKeptInEu(cluster: SimCluster): void {
  assert.equal(foreignCopy(cluster, "people", IN_EU), undefined);
  assert.equal(keepersIn(cluster).length, 1);
}

function takeDown(cluster: SimCluster, ids: readonly string[]): void {
  for (const id of ids) cluster.crash(id);
  cluster.run(10_000);
}

/** Lets nodes take themselves for part of every datacenter, as those of the previous release do, while `work` runs. */
function asPreviousRelease(cluster: SimCluster, ids: readonly string[], work: () => void): void {
  const rings: Partial<Ring>[] = ids.map((id) => cluster.member(id).ring);
  for (const ring of rings) ring.isForeign = () => false;
  work();
  for (const ring of rings) delete ring.isForeign;
}

for (const at of ["n1", "n4"]) {
  test(`the hint for a replica that is down stays in its datacenter, if ${at} coordinates`, () => {
    const cluster = withPeople();
    takeDown(cluster, ["n2"]);
    assert.equal(put(cluster, at, "people", KEY), "ok");
    cluster.run(100);
    assertKeptInEu(cluster);
    assert.equal(cluster.meter("n4").sum("murmur_hints_refused_total"), 0);
    assert.equal(cluster.meter("n5").sum("murmur_hints_refused_total"), 0);
    cluster.startAll(10_000);
    assert.deepEqual([keepersIn(cluster), get(cluster, "n2", "people", KEY, "ONE")], [[], KEY]);
  });
}

test("a coordinator elsewhere has the hint for a silent replica kept in eu, also after its deadline", () => {
  const cluster = regional({ distanceMs: 40 });
  create(cluster, "people", { replication: IN_EU });
  cluster.crash("n2");
  const write = { bucket: "people", key: utf8(KEY), op: putOf(KEY), context: EMPTY_CONTEXT };
  assert.ok(cluster.write("n4", { ...write, level: "QUORUM", timeoutMs: 200 }).ok);
  cluster.run(1000);
  assertKeptInEu(cluster);
  assert.equal(
    cluster.meter("n1").sum("murmur_hints_kept_total") + cluster.meter("n3").sum("murmur_hints_kept_total"),
    1,
  );
});

test("a write at ANY needs a node in the datacenter of its bucket", () => {
  const cluster = withPeople({ eu: 1 });
  const [replica] = cluster.member("n4").ring.replicasOf(1, 0) as [string];
  takeDown(cluster, [replica]);
  const keys = Array.from({ length: 12 }, (_, index) => `${KEY} ${index}`);
  for (const key of keys) assert.equal(put(cluster, "n4", "people", key, "ANY"), "ok");
  assert.notDeepEqual(keepersIn(cluster), []);

  cluster.network.partition([EU, US]);
  assert.equal(put(cluster, "n4", "people", KEY, "ANY"), "timeout");
  cluster.run(10_000);
  assert.equal(put(cluster, "n4", "people", KEY, "ANY"), "unavailable");
  assert.equal(foreignCopy(cluster, "people", IN_EU), undefined);
});

test("a node elsewhere refuses the hint of a coordinator that does not know better", () => {
  const cluster = withPeople();
  takeDown(cluster, ["n2"]);
  asPreviousRelease(cluster, ["n1"], () => {
    assert.equal(put(cluster, "n1", "people", KEY), "ok");
    cluster.run(100);
  });
  assertKeptInEu(cluster);
});

/** Leaves the only copies of a write in hints in us. */
function withHintsAbroad(): SimCluster {
  const cluster = withPeople(IN_EU, ["eu", "eu", "eu"]);
  cluster.network.partition([[...EU, "n6", "n7", "n8"], US]);
  cluster.run(10_000);
  asPreviousRelease(cluster, US, () => {
    assert.equal(put(cluster, "n4", "people", KEY, "ANY"), "ok");
    cluster.run(100);
  });
  assert.match(foreignCopy(cluster, "people", IN_EU) ?? "", /n4 in us stores data/);
  return cluster;
}

test("hints that lie elsewhere already are delivered, also after a restart", () => {
  const cluster = withHintsAbroad();
  for (const id of US) cluster.crash(id);
  cluster.network.heal();
  cluster.startAll(20_000);
  assert.deepEqual([get(cluster, "n1", "people", KEY), foreignCopy(cluster, "people", IN_EU)], [KEY, undefined]);
});

test("hints that lie elsewhere already follow their key to new replicas, without a new hint there", () => {
  const cluster = withHintsAbroad();
  const keptInUs = () => US.map((id) => cluster.meter(id).sum("murmur_hints_kept_total"));
  const before = keptInUs();
  for (const id of US) partsOf(cluster, id).background.hintDelivery.stop();
  cluster.network.heal();
  cluster.run(10_000);
  propose(cluster, "n1", planOf(cluster, "n1", [...US, "n6", "n7", "n8"]));
  settle(cluster);
  assert.deepEqual([get(cluster, "n6", "people", KEY, "ALL"), foreignCopy(cluster, "people", IN_EU)], [KEY, undefined]);
  assert.deepEqual(keptInUs(), before);
});

test("a warning names a key only in the datacenters of its bucket", () => {
  const cluster = withPeople();
  const logged: unknown[] = [];
  for (const id of ["n1", "n4"]) {
    const log = { info() {}, warn: (_: string, facts = {}) => void logged.push(Object.values(facts)) };
    const keyLog = withoutForeignKeys(log, (bucket) => cluster.member(id).isForeignTo(bucket));
    for (const bucket of ["people", "others"]) keyLog.warn("a key is large", { bucket, key: "ada" });
  }
  assert.deepEqual(logged.flat(), ["people", "ada", "others", "ada", "people", WITHHELD, "others", "ada"]);
});
