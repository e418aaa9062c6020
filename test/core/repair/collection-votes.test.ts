/** What a stored first vote survives, what voids it, and which expired values lose their bytes after it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { layoutHistoryOf } from "../../../src/core/cluster-log/layout-history.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { type AnyLattice, latticeNamed } from "../../../src/core/crdt/registry.js";
import type { StoreEntry } from "../../../src/core/ports.js";
import { ALL_RECORDS, encodeRecord, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import type { SimCluster, SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";
import { founded, planOf, propose, stateOf } from "../cluster-log/logged-cluster.js";
import {
  clusterOf,
  DELETE,
  LIMITS,
  putOf,
  readOf,
  recordCountOf,
  recordsOfAll,
  restart,
  write,
  writeMany,
} from "../replica/tombstone-cluster.js";

const WAIT_MS = 20_000;
const limits = { ...LIMITS, writeAgeMsMax: WAIT_MS, tombstoneCollectionIntervalMs: 200 };

/** Deletes twenty keys, and lets half of the wait pass. */
function halfWay(cluster: SimCluster): SimCluster {
  writeMany(cluster, "key", 20, DELETE);
  cluster.run(WAIT_MS / 2);
  return cluster;
}

/** The tombstones outlast the rest of their first wait, and go after another. */
function assertWaitsAnew(cluster: SimCluster): void {
  cluster.run(WAIT_MS * 0.75);
  assert.equal(recordCountOf(cluster, "n1"), 20);
  cluster.run(WAIT_MS * 2);
  assert.equal(recordCountOf(cluster, "n1"), 0);
}

for (const how of ["stop", "kill"] as const) {
  test(`nodes that restart more often than the wait still collect, also with a feed: ${how}`, () => {
    const cluster = halfWay(clusterOf({ seed: how, partitions: 4, limits, buckets: { b: { feed: true } } }));
    for (let round = 0; round < 4; round++) {
      for (const node of cluster.ids) restart(cluster, node, how, 100);
      cluster.run(WAIT_MS / 3);
    }
    assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
  });
}

test("a first vote waits in running time, whatever the wall clocks say after a restart", () => {
  const cluster = halfWay(clusterOf({ seed: "jump", partitions: 4, limits }));
  for (const node of cluster.ids) cluster.crash(node);
  for (const node of cluster.ids) cluster.start(node, 3_600_000);
  cluster.run(WAIT_MS * 0.45);
  assert.deepEqual(recordsOfAll(cluster), [20, 20, 20]);
  cluster.run(WAIT_MS * 0.3);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("if writeAgeMsMax is raised between the votes, the tombstones wait for longer", () => {
  const cluster = halfWay(clusterOf({ seed: "raised", partitions: 4, limits }));
  Object.assign(cluster.config.limits, { writeAgeMsMax: 1.5 * WAIT_MS });
  assertWaitsAnew(cluster);
});

test("a first vote is void when another owner has lost its disk", () => {
  const cluster = halfWay(clusterOf({ seed: "lost", partitions: 4, limits }));
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  assertWaitsAnew(cluster);
});

test("a first vote is void after a cancelled change of the layout", () => {
  const cluster = halfWay(founded({ spares: 1, partitions: 4, limits }));
  const { version } = stateOf(cluster, "n1").topology.old;
  assert.equal(propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids])).kind, "done");
  assert.equal(propose(cluster, "n1", { kind: "cancel" }).kind, "done");
  assertWaitsAnew(cluster);
  assert.equal(stateOf(cluster, "n1").topology.old.version, version);
});

test("a first vote survives new buckets", () => {
  const cluster = halfWay(founded({ partitions: 4, limits }));
  for (const name of ["new", "newer"]) {
    const settings = cluster.config.defaults;
    assert.equal(propose(cluster, "n1", { kind: "bucket", name, settings }).kind, "done");
  }
  cluster.run(WAIT_MS * 0.6);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("the layout counts as changed where the history cannot tell", () => {
  const history = [7, 8].map((index) => ({ index, voters: [] }));
  const { isUnchangedSince } = layoutHistoryOf({ topologyVersion: 5 }, () => ({ logId: "b", history }));
  assert.equal(isUnchangedSince({ step: 3, logId: "b", logIndex: 6 }), true);
  assert.equal(isUnchangedSince({ step: 3, logId: "b", logIndex: 5 }), false);
  assert.equal(isUnchangedSince({ step: 5, logId: "a", logIndex: 8 }), false);
  const withoutLog = layoutHistoryOf({ topologyVersion: 5 }, () => undefined);
  assert.equal(withoutLog.isUnchangedSince(withoutLog.now()), true);
  assert.equal(withoutLog.isUnchangedSince({ ...withoutLog.now(), step: 4 }), false);
});

/** A cluster with one large value that expires in three seconds. */
function withLargeValue(options: Partial<SimClusterOptions> = {}) {
  const cluster = clusterOf({ seed: "strip", partitions: 1, limits, ...options });
  assert.ok(write(cluster, "n1", "k", putOf("x".repeat(1000), cluster.clock.wallMs() + 3000), "ALL").ok);
  const isLargeAt = (node: string) =>
    cluster
      .disk(node)
      .scan(ALL_RECORDS.from, ALL_RECORDS.to, 1, 1)
      .map(({ value }) => value.length > 1000);
  return { cluster, areLarge: () => cluster.ids.flatMap(isLargeAt) };
}

test("a value gives back its bytes once every owner finds it expired by a trusted clock", () => {
  const { cluster, areLarge } = withLargeValue();
  const clock = cluster.nodeClock(cluster.member("n1").ring.replicasOf(0, 0)[2] as string);
  clock.jump(-60_000);
  cluster.run(8000);
  assert.deepEqual(areLarge(), [true, true, true]);
  clock.jump(60_000);
  cluster.run(10_000);
  assert.deepEqual(areLarge(), [false, false, false]);
  assert.equal(readOf(cluster, "n1", "k"), undefined);
  cluster.run(WAIT_MS + 1000);
  assert.deepEqual(areLarge(), []);
});

test("with clientStamps an expired value keeps its bytes until it is collected", () => {
  const { cluster, areLarge } = withLargeValue({ bucket: { clientStamps: true } });
  cluster.run(WAIT_MS);
  assert.deepEqual(areLarge(), [true, true, true]);
  cluster.run(5000);
  assert.deepEqual(areLarge(), []);
});

for (const owner of [1, 2])
  test(`a busy counter goes on forgetting ids after only owner ${owner} has forgotten some`, () => {
    const cluster = clusterOf({
      seed: "floor",
      partitions: 1,
      bucket: { type: "counter" },
      limits: { idKeptMs: 1000, syncIntervalMs: 3_600_000 },
    });
    const owners = cluster.member("n1").ring.replicasOf(0, 0);
    const [leader, ahead] = [owners[0], owners[owner]] as [string, string];
    const op = { kind: "add", by: 1 } as const;
    const add = (id: number) => {
      const request = {
        bucket: "b",
        key: utf8("k"),
        op,
        context: EMPTY_CONTEXT,
        level: "QUORUM",
        timeoutMs: 1000,
      } as const;
      assert.ok(cluster.write(leader, { ...request, id: changeIdOf(`${id}`, op) }).ok);
      cluster.run(100);
    };
    const lattice = latticeNamed("counter") as AnyLattice;
    const stored = (node: string) => cluster.disk(node).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1, 1)[0] as StoreEntry;
    const stateAt = (node: string) => lattice.decode(stateOfRecord(stored(node).key, stored(node).value));
    for (let id = 0; id < 5; id++) add(id);
    // This is what is left when the leader is killed in the middle of a collection.
    const { key } = stored(ahead);
    const value = encodeRecord(
      key,
      lattice.encode(lattice.forget(stateAt(ahead), lattice.oldestIdUs(stateAt(ahead)) ?? 0)),
    );
    cluster.disk(ahead).write(new Map([[bytesToMapKey(key), { key, value }]]));
    for (let id = 5; id < 80; id++) add(id);
    const ageMs = cluster.clock.wallMs() - (lattice.oldestIdUs(stateAt(leader)) ?? 0) / 1000;
    assert.ok(ageMs < 4000, `the oldest id is ${ageMs} ms old`);
  });

test("a lone node strips a value only if its clock has run steadily since the write", () => {
  const isLargeAfter = (act: (cluster: SimCluster) => void) => {
    const { cluster, areLarge } = withLargeValue({ nodes: 1 });
    act(cluster);
    cluster.run(8000);
    return areLarge()[0];
  };
  const startAhead = (cluster: SimCluster) => {
    cluster.crash("n1");
    cluster.start("n1", 60_000);
  };
  assert.equal(
    isLargeAfter(() => {}),
    false,
  );
  assert.equal(
    isLargeAfter((cluster) => cluster.nodeClock("n1").jump(60_000)),
    true,
  );
  assert.equal(isLargeAfter(startAhead), true);
});
