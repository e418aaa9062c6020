/** Restored disks, and whole clusters in new incarnations, while tombstones are collected. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Op } from "../../../src/core/crdt/operation.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey } from "../../../src/util/bytes.js";
import { Deadline } from "../../eventually.js";
import { clusterOf, DELETE, putOf, readOf, recordsOfAll, write } from "./tombstone-cluster.js";

function untilAllReady(cluster: SimCluster): void {
  cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).describe().rebuilding === 0));
}

/**
 * All nodes have collected the counter k within that time; n3 is down, and its disk is restored to the state before.
 */
function restoreAfterCollection(cluster: SimCluster, withinMs: number): void {
  assert.ok(write(cluster, "n3", "k", { kind: "add", by: 5 }, "ALL").ok);
  cluster.run(1000);
  cluster.disk("n3").copy();
  assert.ok(write(cluster, "n1", "k", DELETE, "ALL").ok);
  cluster.run(withinMs);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
  cluster.crash("n3");
  cluster.disk("n3").restore("files");
}

test("a restored disk does not bring back what all replicas have collected since", () => {
  const cluster = clusterOf({ seed: "old copy", partitions: 1 });
  assert.ok(write(cluster, "n1", "gone", putOf("zombie"), "ALL").ok);
  assert.ok(write(cluster, "n1", "kept", putOf("kept"), "ALL").ok);
  cluster.run(1000);
  const everything = [Uint8Array.of(0), Uint8Array.of(255)] as const;
  const copy = cluster.disk("n3").scan(...everything, 1_000_000, Number.POSITIVE_INFINITY);
  assert.ok(write(cluster, "n1", "gone", DELETE, "ALL").ok);
  cluster.run(5000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.crash("n3");
  cluster.wipe("n3");
  cluster.disk("n3").write(new Map(copy.map((record) => [bytesToMapKey(record.key), record])));
  cluster.start("n3");
  for (let step = 0; step < 100; step++) {
    cluster.run(100);
    assert.equal(readOf(cluster, "n1", "gone", "ONE"), undefined);
    assert.equal(readOf(cluster, "n3", "gone", "QUORUM"), undefined);
  }
  assert.equal(cluster.member("n3").describe().rebuilding, 0);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  assert.equal(readOf(cluster, "n3", "kept"), "kept");
});

test("a snapshot is recognized although its node has stamped none of the writes that followed it", () => {
  const cluster = clusterOf({ seed: "only a replica", partitions: 1 });
  cluster.run(1000);
  cluster.disk("n3").copy();
  cluster.run(1000);
  assert.ok(write(cluster, "n1", "k", putOf("later"), "ALL").ok);
  cluster.run(1000);
  const { incarnation } = cluster.member("n3").describe();
  cluster.crash("n3");
  cluster.disk("n3").restore("snapshot");
  cluster.start("n3");
  cluster.run(1000);
  assert.notEqual(cluster.member("n3").describe().incarnation, incarnation, "it still counts as a current replica");
});

test("a snapshot does not bring back a deleted value if its node is lost just as the others collect it", () => {
  const cluster = clusterOf({ seed: "lost at the end", partitions: 1 });
  assert.ok(write(cluster, "n1", "gone", putOf("zombie"), "ALL").ok);
  cluster.disk("n3").copy();
  assert.ok(write(cluster, "n1", "gone", DELETE, "ALL").ok);
  const isCollectedAt = (node: string) => cluster.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, 1).length === 0;
  cluster.runUntil(() => ["n1", "n2"].every(isCollectedAt));
  cluster.crash("n3");
  cluster.disk("n3").restore("snapshot");
  cluster.start("n3");
  cluster.run(5000);
  untilAllReady(cluster);
  assert.equal(readOf(cluster, "n1", "gone"), undefined);
});

test("a restored disk does not bring back what was agreed on, and deleted since", () => {
  const limits = { tombstoneCollectionIntervalMs: 1000, pingIntervalMs: 1000, peerSilenceMsMax: 3000 };
  const cluster = clusterOf({ seed: "agreed", partitions: 1, bucket: { isAgreed: true }, limits });
  assert.ok(write(cluster, "n1", "gone", putOf("zombie")).ok);
  // It is accepted, and not yet in the record.
  cluster.run(5);
  cluster.disk("n3").copy();
  assert.ok(write(cluster, "n1", "gone", DELETE).ok);
  cluster.run(100_000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
  cluster.crash("n3");
  cluster.disk("n3").restore("files");
  cluster.start("n3");
  cluster.run(30_000);
  assert.equal(cluster.member("n3").waitsFor(), undefined);
  assert.equal(readOf(cluster, "n1", "gone", "QUORUM"), undefined);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("a disk that was restored while the whole cluster was down is recognized by what the other nodes have stored of it", () => {
  // The counters change faster than syncs compare them.
  const limits = { syncBatchRowsMax: 1, syncIntervalMs: 500 };
  const cluster = clusterOf({ seed: "all down", partitions: 1, bucket: { type: "counter" }, limits });
  const keys = Array.from({ length: 20 }, (_, each) => `k${each}`);
  const addAll = (by: number) => {
    for (const key of keys) {
      const isWritten = () => write(cluster, "n3", key, { kind: "add", by }, "QUORUM").ok;
      for (const deadline = new Deadline(); !isWritten(); deadline.check()) cluster.run(10);
    }
  };
  const restartAll = (meanwhile: () => void) => {
    cluster.run(1000);
    for (const id of cluster.ids) cluster.stop(id, () => {});
    cluster.runUntil(() => !cluster.ids.some((id) => cluster.runs(id)));
    meanwhile();
    for (const id of cluster.ids) cluster.start(id);
  };
  addAll(1);
  restartAll(() => cluster.disk("n3").copy());
  addAll(10);
  restartAll(() => cluster.disk("n3").restore("snapshot"));
  addAll(100);
  cluster.run(1000);
  untilAllReady(cluster);
  for (const key of keys) assert.equal(readOf(cluster, "n1", key), '{"value":111}');
});
for (const how of ["wiped", "an old copy too"]) {
  test(`a restored disk does not bring back collected rows through another rebuilding replica, ${how}`, () => {
    // The records of the restored disk may arrive before the other replica is ready, or after.
    for (let slowness = 10; slowness < 30; slowness++) {
      const cluster = clusterOf({ seed: `two rebuild ${slowness}`, nodes: 4, replication: 4, partitions: 1 });
      assert.ok(write(cluster, "n1", "gone", putOf("zombie"), "ALL").ok);
      cluster.run(1000);
      for (const id of ["n3", "n4"]) cluster.disk(id).copy();
      assert.ok(write(cluster, "n1", "gone", DELETE, "ALL").ok);
      cluster.run(5000);
      assert.deepEqual(recordsOfAll(cluster), [0, 0, 0, 0]);
      for (const id of ["n3", "n4"]) {
        cluster.crash(id);
        cluster.disk(id).restore("files");
      }
      if (how === "wiped") cluster.wipe("n3");
      cluster.network.slow("n4", slowness);
      for (const id of ["n4", "n3"]) cluster.start(id);
      untilAllReady(cluster);
      cluster.run(1000);
      assert.deepEqual(recordsOfAll(cluster), [0, 0, 0, 0], `${slowness} times as slow`);
    }
  });
}

test("a copy that lacks rows, because it was made while they were written, does not look complete by its stored sums", () => {
  const cluster = clusterOf({ seed: "torn copy", partitions: 1 });
  assert.ok(write(cluster, "n1", "k", putOf("kept"), "ALL").ok);
  cluster.stop("n3", () => {});
  cluster.runUntil(() => !cluster.runs("n3"));
  const everything = [Uint8Array.of(0), Uint8Array.of(255)] as const;
  const files = cluster.disk("n3").scan(...everything, 1_000_000, Number.POSITIVE_INFINITY);
  const copied = files.filter(({ key }) => key[0] !== ALL_RECORDS.from[0]);
  assert.equal(copied.length, files.length - 1);
  cluster.wipe("n3");
  cluster.disk("n3").write(new Map(copied.map((record) => [bytesToMapKey(record.key), record])));
  cluster.start("n3");
  untilAllReady(cluster);
  assert.equal(readOf(cluster, "n3", "k", "ONE"), "kept");
});

for (const [type, put, opOf] of [
  ["counter", '{"value":7}', (): Op => ({ kind: "add", by: 7 })],
  ["set", '{"value":["anew"]}', (element: string): Op => ({ kind: "edit-set", add: [element], remove: [] })],
] as const) {
  test(`a restored disk does not bring back the collected state of a key that was created again, type ${type}`, () => {
    const cluster = clusterOf({ seed: "anew", partitions: 1, bucket: { type } });
    assert.ok(write(cluster, "n3", "k", opOf("zombie"), "ALL").ok);
    cluster.run(1000);
    cluster.disk("n3").copy();
    assert.ok(write(cluster, "n1", "k", DELETE, "ALL").ok);
    cluster.run(5000);
    assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
    cluster.crash("n3");
    cluster.disk("n3").restore("snapshot");
    cluster.run(1000);
    cluster.start("n3");
    cluster.runUntil(
      () => cluster.member("n3").describe().rebuilding > 0 && cluster.member("n1").opinionOf("n3").alive,
    );
    assert.ok(write(cluster, "n1", "k", opOf("anew")).ok);
    for (let step = 0; step < 50; step++) {
      assert.equal(readOf(cluster, "n1", "k", "QUORUM"), put);
      cluster.run(100);
    }
    assert.equal(readOf(cluster, "n3", "k"), put);
  });
}

for (const [type, whole, opOf] of [
  ["counter", '{"value":11}', (by: number): Op => ({ kind: "add", by })],
  ["set", '{"value":["1","10"]}', (by: number): Op => ({ kind: "edit-set", add: [`${by}`], remove: [] })],
] as const) {
  test(`replicas that all begin a new incarnation merge their states, however old these are, type ${type}`, () => {
    // Either of the two may sync first.
    for (let round = 0; round < 8; round++) {
      const cluster = clusterOf({
        seed: `all moved ${round}`,
        nodes: 2,
        replication: 2,
        partitions: 1,
        bucket: { type },
      });
      assert.ok(write(cluster, "n1", "k", opOf(1), "ALL").ok);
      cluster.crash("n2");
      assert.ok(write(cluster, "n1", "k", opOf(10), "ONE").ok);
      cluster.crash("n1");
      for (const id of cluster.ids) {
        cluster.disk(id).copy();
        cluster.disk(id).restore("files");
      }
      // Longer than any entry may be on its way.
      cluster.run(2000);
      for (const id of cluster.ids) cluster.start(id);
      untilAllReady(cluster);
      assert.equal(readOf(cluster, "n1", "k"), whole, `round ${round}`);
    }
  });
}

for (const type of ["counter", "set"] as const) {
  test(`the states of two replicas in new incarnations are not replaced by the third, which is ready but behind, type ${type}`, () => {
    const opOf = (by: number): Op =>
      type === "counter" ? { kind: "add", by } : { kind: "edit-set", add: [`${by}`], remove: [] };
    for (let round = 0; round < 4; round++) {
      const cluster = clusterOf({ seed: `behind ${round}`, partitions: 1, bucket: { type } });
      assert.ok(write(cluster, "n1", "k", opOf(1), "ALL").ok);
      cluster.crash("n3");
      assert.ok(write(cluster, "n1", "k", opOf(10)).ok);
      cluster.run(2000);
      for (const id of ["n1", "n2"]) {
        cluster.crash(id);
        cluster.disk(id).copy();
        cluster.disk(id).restore("files");
      }
      cluster.network.cut("n1", "n2");
      for (const id of cluster.ids) cluster.start(id);
      cluster.run(1000);
      cluster.network.heal();
      untilAllReady(cluster);
      const whole = type === "counter" ? '{"value":11}' : '{"value":["1","10"]}';
      assert.equal(readOf(cluster, "n1", "k"), whole, `round ${round}`);
    }
  });
}

for (const first of ["n1", "n2"]) {
  test(`a restored disk has every acknowledged change, though n2 is ready and missed some, synced first with ${first}`, () => {
    const cluster = clusterOf({ seed: `behind ${first}`, partitions: 1, bucket: { type: "counter" } });
    assert.ok(write(cluster, "n1", "changed", { kind: "add", by: 1 }, "ALL").ok);
    cluster.crash("n2");
    for (const key of ["changed", "created"]) assert.ok(write(cluster, "n1", key, { kind: "add", by: 10 }).ok);
    // Longer than any entry may be on its way.
    cluster.run(2000);
    cluster.crash("n3");
    cluster.disk("n3").copy();
    cluster.disk("n3").restore("files");
    cluster.network.partition([[first, "n3"], [first === "n1" ? "n2" : "n1"]]);
    for (const id of ["n2", "n3"]) cluster.start(id);
    cluster.run(1000);
    cluster.network.heal();
    cluster.network.cut("n1", "n2");
    untilAllReady(cluster);
    cluster.crash("n1");
    assert.equal(readOf(cluster, "n3", "changed", "QUORUM"), '{"value":11}');
    assert.equal(readOf(cluster, "n3", "created", "QUORUM"), '{"value":10}');
    assert.equal(cluster.meter("n3").sum("murmur_dropped_rows_total"), 0);
  });
}

test("an old row that only one replica has is not deleted while too few others are ready", () => {
  const cluster = clusterOf({ seed: "sole", partitions: 1, bucket: { type: "counter" } });
  cluster.crash("n2");
  cluster.network.cut("n1", "n3");
  assert.ok(write(cluster, "n1", "k", { kind: "add", by: 5 }, "ONE").ok);
  cluster.run(2000);
  cluster.crash("n1");
  cluster.disk("n1").copy();
  cluster.disk("n1").restore("files");
  cluster.wipe("n2");
  cluster.network.heal();
  // It serves requests for the record before its own sync has fetched it.
  cluster.network.slow("n2", 200);
  for (const id of ["n1", "n2"]) cluster.start(id);
  untilAllReady(cluster);
  cluster.run(1000);
  assert.equal(readOf(cluster, "n3", "k"), '{"value":5}');
});

test("a row that was written at ANY while the only reachable replica was rebuilding is not deleted for its age", () => {
  const cluster = clusterOf({ seed: "any", partitions: 1, limits: { hintAgeMsMax: 500 } });
  cluster.run(1000);
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n3");
  cluster.start("n3");
  // Until it has compared its clock.
  cluster.run(3000);
  assert.ok(write(cluster, "n3", "k", putOf("kept"), "ANY").ok);
  // Longer than any entry may be on its way, or wait as a hint.
  cluster.run(4000);
  for (const id of ["n1", "n2"]) cluster.start(id);
  untilAllReady(cluster);
  cluster.run(1000);
  assert.equal(readOf(cluster, "n1", "k"), "kept");
});

test("a restored disk accepts no other state for an old row until it knows which replicas are ready", () => {
  const cluster = clusterOf({ seed: "half heard", partitions: 1, bucket: { type: "counter" } });
  restoreAfterCollection(cluster, 5000);
  assert.ok(write(cluster, "n1", "k", { kind: "add", by: 7 }).ok);
  cluster.network.partition([["n2"], ["n1", "n3"]]);
  cluster.start("n3");
  cluster.run(5000);
  cluster.network.heal();
  untilAllReady(cluster);
  cluster.run(1000);
  assert.equal(readOf(cluster, "n3", "k"), '{"value":7}');
});

test("a hint that arrives before the sync does not revive the collected state that a restored disk has", () => {
  const limits = { writeAgeMsMax: 3000, syncBatchRowsMax: 1, hintRetryMs: 40 };
  const cluster = clusterOf({ seed: "hint before sync", partitions: 1, bucket: { type: "counter" }, limits });
  restoreAfterCollection(cluster, 10_000);
  // These keep the sync busy.
  for (let each = 0; each < 200; each++) assert.ok(write(cluster, "n1", `key ${each}`, { kind: "add", by: 1 }).ok);
  assert.ok(write(cluster, "n1", "k", { kind: "add", by: 7 }).ok);
  cluster.start("n3");
  untilAllReady(cluster);
  assert.equal(readOf(cluster, "n3", "k"), '{"value":7}');
});

test("before a restored disk knows which replicas are ready, it accepts hints of other rows, and its old rows stay put", () => {
  const limits = { writeAgeMsMax: 3000, hintBatchRows: 2, hintRetryMs: 40, syncIntervalMs: 500 };
  const cluster = clusterOf({ seed: "pass by", partitions: 1, bucket: { type: "counter" }, limits });
  const olds = ["a", "b", "c"];
  for (const key of olds) assert.ok(write(cluster, "n1", key, { kind: "add", by: 1 }, "ALL").ok);
  cluster.run(6000);
  cluster.crash("n3");
  cluster.disk("n3").copy();
  cluster.disk("n3").restore("files");
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n3").alive);
  for (const key of [...olds, "new"]) assert.ok(write(cluster, "n1", key, { kind: "add", by: 1 }).ok);
  cluster.crash("n2");
  cluster.start("n3");
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_hints_delivered_total") > 0, 2500);
  cluster.run(5000);
  assert.equal(cluster.meter("n3").sum("murmur_sync_rows_total", { direction: "pushed" }), 0);
  cluster.start("n2");
  untilAllReady(cluster);
  cluster.run(1000);
  for (const key of olds) assert.equal(readOf(cluster, "n3", key), '{"value":2}');
});

test("a store that misses rows before any peer has said what it remembers does not stay ready", () => {
  const cluster = clusterOf({ seed: "alone", partitions: 1, bucket: { type: "counter" } });
  for (const key of ["a", "b"]) assert.ok(write(cluster, "n1", key, { kind: "add", by: 1 }, "ALL").ok);
  cluster.crash("n1");
  const [storageKey] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.losePower("n1", 0);
  cluster.disk("n1").flipKey(storageKey as Uint8Array, 8 * 14);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  cluster.start("n1");
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_incarnations_total") === 1, 5000);
  assert.equal(cluster.member("n1").describe().rebuilding, 1);
  cluster.network.heal();
  cluster.runUntil(() => cluster.member("n1").describe().rebuilding === 0);
  for (const key of ["a", "b"]) assert.equal(readOf(cluster, "n1", key), '{"value":1}');
});

test("a restored disk makes no update before a peer has said what it remembers, or it would use stamps again", () => {
  const cluster = clusterOf({ seed: "unconfirmed", partitions: 1, bucket: { type: "counter" } });
  assert.ok(write(cluster, "n3", "k", { kind: "add", by: 1 }, "ALL").ok);
  cluster.run(100);
  cluster.disk("n3").copy();
  assert.ok(write(cluster, "n3", "k", { kind: "add", by: 10 }, "ALL").ok);
  for (const id of cluster.ids) cluster.crash(id);
  cluster.disk("n3").restore("snapshot");
  cluster.start("n3");
  cluster.run(100);
  assert.ok(!write(cluster, "n3", "k", { kind: "add", by: 100 }, "ONE").ok);
  for (const id of ["n1", "n2"]) cluster.start(id);
  cluster.run(1000);
  untilAllReady(cluster);
  assert.equal(readOf(cluster, "n3", "k"), '{"value":11}');
});

test("a node that wrote alone does not take itself for a restored disk when its peers are back", () => {
  const cluster = clusterOf({ seed: "late peers", partitions: 1 });
  cluster.run(100);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) {
    cluster.start(id);
    cluster.run(5000);
    assert.ok(write(cluster, id, "k", putOf(id), "ONE").ok);
    cluster.run(1000);
  }
  for (const id of cluster.ids) assert.equal(cluster.meter(id).sum("murmur_incarnations_total"), 0);
});

test("an old copy becomes ready although peers with lower ids keep fetching its collected tombstones", () => {
  const limits = { syncIntervalMs: 300, syncBlockRowsMax: 2, syncBlocksMax: 1 };
  const cluster = clusterOf({ seed: "precedence", partitions: 4, limits });
  for (let key = 0; key < 20; key++) assert.ok(write(cluster, "n1", `key ${key}`, DELETE, "ALL").ok);
  cluster.run(100);
  cluster.disk("n3").copy();
  cluster.run(10_000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
  cluster.crash("n3");
  cluster.disk("n3").restore("files");
  cluster.network.weather = { ...cluster.network.weather, delayMsMin: 40, delayMsMax: 40 };
  cluster.start("n3");
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 20]);
  untilAllReady(cluster);
  cluster.runUntil(() => recordsOfAll(cluster).every((records) => records === 0));
});
