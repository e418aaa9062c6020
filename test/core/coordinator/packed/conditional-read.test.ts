/** Reads of one element of a large collection: what they cost, and that the cache behind them changes no result. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { ReadRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { SetOrMap } from "../../../../src/core/crdt/lattice.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import { Skimmer } from "../../../../src/core/crdt/packed/skimmer.js";
import { ALL_RECORDS, isSoundRecord, SPACE } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";

const NAMES = Array.from({ length: 2000 }, (_, index) => `user:${index}`);
const REQUEST = { bucket: "set", key: utf8("k"), level: "ALL", timeoutMs: 2000 } as const;
const READ = { ...REQUEST, hedge: DEFAULT_HEDGE, readRepair: true, isInParts: true };
const WRITE = { ...REQUEST, context: EMPTY_CONTEXT, isMinimal: true };

const adding = (...add: string[]): Op => ({ kind: "edit-set", add, remove: [] });

/** A cluster with one large set, which all nodes have in their caches. */
function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const limits = { syncIntervalMs: 3_000_000, ...options.limits };
  const cluster = new SimCluster({ seed: "conditional", types: ["set", "map"], ...options, limits });
  cluster.startAll();
  assert.ok(cluster.write("n1", { ...WRITE, op: adding(...NAMES) }).ok);
  warm(cluster);
  return cluster;
}

function warm(cluster: SimCluster, request: Partial<ReadRequest> = {}): void {
  for (const node of cluster.ids) sizeAt(cluster, node, request);
}

function sizeAt(cluster: SimCluster, node: string, request: Partial<ReadRequest> = {}): number {
  const outcome = cluster.read(node, { ...READ, ...request });
  assert.ok(outcome.ok, JSON.stringify(outcome.ok || outcome.failure));
  return (outcome.view.collection as SetOrMap | undefined)?.size() ?? 0;
}

function recordAt(cluster: SimCluster, node: string): Uint8Array {
  return cluster.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)[0] as Uint8Array;
}

/** Counts the bytes that `work` sends, the records that it reads from disks, and the entries that it looks at. */
function costOf(cluster: SimCluster, work: () => void) {
  const cost = { sentBytes: 0, records: 0, entries: 0 };
  const depart = cluster.network.depart.bind(cluster.network);
  cluster.network.depart = (from, to, frames) => {
    for (const { length } of frames) cost.sentBytes += length;
    depart(from, to, frames);
  };
  for (const storage of cluster.ids.map((node) => cluster.storage(node))) {
    const durable = storage.durable.bind(storage);
    storage.durable = (key) => {
      if (key[0] === SPACE.records) cost.records++;
      return durable(key);
    };
  }

  const { begin } = Skimmer.prototype;
  Skimmer.prototype.begin = function (at) {
    cost.entries++;
    return begin.call(this, at);
  };
  try {
    work();
  } finally {
    Skimmer.prototype.begin = begin;
  }
  return { ...cost };
}

function assertFlat(cluster: SimCluster, size: number, request: Partial<ReadRequest> = {}): void {
  for (const level of ["ONE", "QUORUM"] as const) {
    for (const node of cluster.ids) {
      const cost = costOf(cluster, () => assert.equal(sizeAt(cluster, node, { ...request, level }), size));
      assert.ok(
        cost.records === 0 && cost.sentBytes < 2000 && cost.entries < 50,
        `${level} at ${node}: ${JSON.stringify(cost)}`,
      );
    }
  }
}

test("a large set is neither read, sent nor indexed again, also by a node without a copy, and in a session", () => {
  const cluster = clusterOf({ nodes: 5 });
  assertFlat(cluster, NAMES.length);

  const op = adding("new");
  const written = cluster.write("n2", { ...WRITE, op, id: changeIdOf("once", op) });
  assert.ok(written.ok);
  warm(cluster);
  assertFlat(cluster, NAMES.length + 1, { seen: written.context });
});

test("the fields of a large map with several kinds are counted once", () => {
  const cluster = clusterOf();
  const set = NAMES.map((name) => [name, "1"] as const);
  const op: Op = { kind: "edit-map", set, counters: [["n", { kind: "add", by: 1 }]], sets: [], maps: [], remove: [] };
  assert.ok(cluster.write("n1", { ...WRITE, bucket: "map", op }).ok);
  warm(cluster, { bucket: "map" });
  assertFlat(cluster, NAMES.length + 1, { bucket: "map" });
});

test("a write indexes a large set once at each replica, and leaves no work to the read after it", () => {
  const cluster = clusterOf();
  const write = costOf(cluster, () => assert.ok(cluster.write("n1", { ...WRITE, op: adding("new") }).ok));
  assert.ok(write.entries < 3.5 * NAMES.length, JSON.stringify(write));
  assertFlat(cluster, NAMES.length + 1);
});

test("the conditional reads of a batch share their messages", () => {
  const cluster = clusterOf();
  const keys = ["a", "b", "c", "d"].map(utf8);
  for (const [index, key] of keys.entries()) cluster.write("n1", { ...WRITE, key, op: adding(...NAMES.slice(index)) });
  const { sent } = cluster.network.statistics;
  const { reads } = cluster.batch("n2", { reads: keys.map((key) => ({ ...READ, key })), writes: [] });
  assert.deepEqual(
    reads.map((read) => read.ok && (read.view.collection as SetOrMap).size()),
    [2000, 1999, 1998, 1997],
  );
  assert.ok(cluster.network.statistics.sent - sent <= 8);
});

test("a coordinator that has missed a change of a cached set finds it, and repairs itself", () => {
  const cluster = clusterOf({ limits: { hintBytesMax: 0 } });
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  assert.ok(cluster.write("n2", { ...WRITE, level: "QUORUM", op: adding("new") }).ok);
  cluster.run(10);
  cluster.network.heal();
  const sizes = (["ONE", "QUORUM", "ONE"] as const).map((level) => sizeAt(cluster, "n1", { level }));
  assert.deepEqual(sizes, [2000, 2001, 2001]);
});

test("a cached set shows no change that is pending, or whose commit has failed", () => {
  const cluster = clusterOf({ nodes: 1 });
  const [storage, storageKey] = [cluster.storage("n1"), recordAt(cluster, "n1")];
  storage.commitMs = 100;
  cluster.member("n1").write({ ...WRITE, op: adding("new") }, () => {});
  cluster.runUntil(() => storage.latest(storageKey)?.length !== storage.durable(storageKey)?.length);
  assert.equal(sizeAt(cluster, "n1"), NAMES.length);

  cluster.disk("n1").fail(1, "full");
  cluster.run(1000);
  assert.equal(sizeAt(cluster, "n1"), NAMES.length);
});

test("a collected tombstone leaves the cache", () => {
  const limits = { writeAgeMsMax: 600, clockSkewMsMax: 200, tombstoneCollectionIntervalMs: 20 };
  const cluster = clusterOf({ limits, cacheBounds: { collectionBytesMin: 0, bytesMax: 1_000_000 } });
  assert.ok(cluster.write("n1", { ...WRITE, op: { kind: "delete" } }).ok);
  warm(cluster);
  cluster.runUntil(() => cluster.ids.every((node) => recordAt(cluster, node) === undefined));
  const outcome = cluster.read("n1", READ);
  assert.deepEqual(outcome.ok && outcome.view.context, EMPTY_CONTEXT);
});

const FINDERS: Record<string, (cluster: SimCluster) => unknown> = {
  "a repair": (cluster) => cluster.member("n1").repair({ isCheck: false, bucket: undefined }),
  "a write": (cluster) => cluster.write("n2", { ...WRITE, op: adding("new") }),
  "a whole read": (cluster) => cluster.read("n2", { ...READ, isInParts: undefined }),
  "a read a minute later": (cluster) => {
    cluster.run(60_000);
    cluster.read("n2", READ);
  },
};

for (const [name, find] of Object.entries(FINDERS)) {
  test(`the cache hides no damage from ${name}`, () => {
    const cluster = clusterOf();
    const [disk, storageKey] = [cluster.disk("n1"), recordAt(cluster, "n1")];
    disk.flip(storageKey, 1000);
    assert.equal(sizeAt(cluster, "n1"), NAMES.length);
    find(cluster);
    cluster.run(5000);
    assert.ok(isSoundRecord(storageKey, disk.peek(storageKey) as Uint8Array));
    assert.equal(cluster.meter("n1").sum("murmur_repaired_rows_total"), 1);
  });
}

test("a replica that is not ready does not count, although it has the same state", () => {
  const cluster = clusterOf({ durability: "os" });
  cluster.crash("n3");
  cluster.crash("n2");
  cluster.losePower("n2", 0);
  cluster.start("n2");
  cluster.run(3000);
  const sames = () => cluster.meter("n1").sum("murmur_conditional_reads_total", { outcome: "same" });
  const before = sames();
  assert.equal(cluster.read("n1", { ...READ, level: "QUORUM" }).ok, false);
  assert.equal(sames() - before, 2);
});

test("a full cache evicts the set that was used least recently", () => {
  const cluster = clusterOf({ nodes: 1, cacheBounds: { collectionBytesMin: 4096, bytesMax: 200_000 } });
  for (const key of ["a", "b", "c", "d"].map(utf8)) {
    assert.ok(cluster.write("n1", { ...WRITE, key, op: adding(...NAMES) }).ok);
    warm(cluster, { key });
    assertFlat(cluster, NAMES.length);
  }
  assert.equal(costOf(cluster, () => sizeAt(cluster, "n1", { key: utf8("a") })).records, 1);
});
