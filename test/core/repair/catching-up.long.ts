/** What a node reads when it starts after a kill, and what all nodes read to repair the writes that it has missed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { TombstoneCollection } from "../../../src/core/repair/collection/tombstone-collection.js";
import { ALL_RECORDS, SPACE } from "../../../src/core/replica/storage-keys.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";

/** Sixteen leaves make a small store look large. Without hints, all repair is left to anti-entropy. */
const LIMITS = {
  treeLeavesMax: 16,
  syncBlockRowsMax: 8,
  hintRowsMax: 0,
  treeSaveIntervalMs: 3000,
};

function write(cluster: SimCluster, keys: number, value: string, at = "n1"): void {
  const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
  const request = { bucket: "b", op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 } as const;
  for (let index = 0; index < keys; index++) {
    cluster.member(at).write({ ...request, key: utf8(`key ${index}`) }, () => {});
    if (index % 100 === 0) cluster.run(20);
  }
  cluster.run(100);
}

function filled(keys: number): SimCluster {
  const cluster = new SimCluster({ seed: "catching up", partitions: 4, limits: LIMITS });
  cluster.startAll();
  write(cluster, keys, "first");
  cluster.run(5000);
  return cluster;
}

/** Starts n3, checks that all replicas are soon equal, and counts what the nodes have read until then. */
function readsOfStart(cluster: SimCluster): { rows: number; others: number } {
  const reads = { rows: 0, others: 0 };
  const count = (key: Uint8Array) => reads[key[0] === SPACE.records ? "rows" : "others"]++;
  for (const disk of cluster.ids.map((id) => cluster.disk(id))) {
    const { scan, read } = disk;
    disk.scan = (...bounds) => {
      const records = scan.apply(disk, bounds);
      for (const { key } of records) count(key);
      return records;
    };
    disk.read = (mapKey) => {
      count(Buffer.from(mapKey, "latin1"));
      return read.call(disk, mapKey);
    };
  }
  cluster.start("n3");
  cluster.run(10_000);
  const counted = { ...reads };
  assert.equal(whyDiverged(cluster), undefined);
  assert.equal(cluster.member("n3").treeFault(), undefined);
  return counted;
}

function miss(cluster: SimCluster, keys: number): void {
  cluster.crash("n3");
  write(cluster, keys, "missed");
  cluster.run(10_000);
}

for (const keys of [1000, 10_000]) {
  test(`a start after a kill and the repair of missed writes read little of ${keys} keys`, (t) => {
    // Its walk would blur the counts.
    t.mock.method(TombstoneCollection.prototype, "start", () => {});
    const cluster = filled(keys);
    write(cluster, 200, "in all leaves");
    cluster.crash("n3");
    const start = readsOfStart(cluster);
    miss(cluster, 20);
    const repair = readsOfStart(cluster);
    t.diagnostic(JSON.stringify({ start, repair }));
    assert.ok(start.rows < 10 && start.others < 200);
    assert.ok(repair.rows < 10 * 20);
  });
}

test("differences that no node remembers are found by reading the leaves", () => {
  const cluster = filled(500);
  miss(cluster, 20);
  for (const id of ["n1", "n2"]) {
    cluster.crash(id);
    cluster.start(id);
  }
  readsOfStart(cluster);
});

test("a torn copy that was written over the store is not ready before it has the rows that its trees count", () => {
  const cluster = filled(100);
  const disk = cluster.disk("n3");
  disk.copy();
  cluster.run(20_000);
  // Peers recognize an old copy by the stamps that its node has made since.
  write(cluster, 1, "later", "n3");
  cluster.run(5000);
  cluster.crash("n3");
  disk.restore("snapshot");
  const [key] = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1) as [Uint8Array];
  disk.write(new Map([[bytesToMapKey(key), { key, value: undefined }]]));
  cluster.start("n3");
  // The scrubber's reads never end here, because in a large store it would come hours later.
  const storage = cluster.storage("n3");
  storage.readAhead = (reads) => reads.some((read) => "to" in read && read.to === ALL_RECORDS.to);
  storage.isSlow = () => true;
  cluster.runUntil(() => cluster.member("n3").describe().rebuilding > 0);
  cluster.runUntil(() => cluster.member("n3").describe().rebuilding === 0);
  assert.ok(disk.holds(bytesToMapKey(key)));
});
