/** Disks and backups that come back after their nodes have run on empty disks. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { NodeId } from "../../../src/core/ports.js";
import type { SimCluster, SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { clusterOf, DELETE, putOf, readOf, recordsOfAll, write } from "./tombstone-cluster.js";

const KEYS = Array.from({ length: 12 }, (_, index) => `key ${index}`);
const BARE = ["n1", "n2", "n3"];
const add = (by: number): Op => ({ kind: "add", by });

function settle(cluster: SimCluster): void {
  cluster.run(1000);
  const isReady = (id: NodeId) => !cluster.runs(id) || cluster.member(id).describe().rebuilding === 0;
  cluster.runUntil(() => cluster.ids.every(isReady));
  cluster.run(3000);
}

/** Each partition of the four nodes has three replicas, so one partition lies on the nodes of `BARE` alone. */
function filled(op: Op, options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = clusterOf({ seed: "late disks", nodes: 4, partitions: 4, ...options });
  for (const key of KEYS) assert.ok(write(cluster, "n1", key, op).ok);
  cluster.run(2000);
  return cluster;
}

/** The nodes boot without their volumes. */
function loseDisks(cluster: SimCluster, ids: readonly NodeId[]): void {
  for (const id of ids) {
    cluster.crash(id);
    cluster.disk(id).copy();
    cluster.wipe(id);
  }
  for (const id of ids) cluster.start(id);
}

function startBare(cluster: SimCluster, ids = BARE): void {
  loseDisks(cluster, ids);
  settle(cluster);
}

/** The nodes get their data back in a rolling restart. */
function bringBack(cluster: SimCluster, ids = BARE, as: "files" | "snapshot" = "files"): void {
  for (const id of ids) {
    cluster.crash(id);
    cluster.disk(id).restore(as);
    cluster.start(id);
    settle(cluster);
  }
}

function accept(cluster: SimCluster): void {
  assert.ok(cluster.member("n1").acceptLoss().partitions > 0);
  cluster.run(3000);
}

const valuesOf = (cluster: SimCluster) => KEYS.map((key) => readOf(cluster, "n1", key, "QUORUM"));
const shelvedAt = (cluster: SimCluster, id: NodeId) => cluster.member(id).shelf.counts().get("b") ?? 0;

/** The number of old records that a node's log names with these words. */
function loggedAt(cluster: SimCluster, id: NodeId, words: string): number {
  const pattern = new RegExp(` ${id} (\\d+) old records? of this restored disk (?:was|were) ${words}`);
  return cluster.logLines.reduce((sum, line) => sum + Number(pattern.exec(line)?.[1] ?? 0), 0);
}

function assertAllBack(cluster: SimCluster, value: string): void {
  assert.deepEqual(new Set(valuesOf(cluster)), new Set([value]));
  for (const id of cluster.ids) assert.deepEqual([shelvedAt(cluster, id), loggedAt(cluster, id, "")], [0, 0]);
}

for (const as of ["snapshot", "files"] as const) {
  test(`the keys of a partition with a recorded loss come back with its disks, node by node, as ${as}`, () => {
    const cluster = filled(putOf("kept"));
    startBare(cluster);
    assert.ok(cluster.member("n4").lostData().empty > 0);
    bringBack(cluster, BARE, as);
    assertAllBack(cluster, "kept");
  });
}

for (const [type, before, meanwhile, both] of [
  ["counter", add(5), add(7), '{"value":12}'],
  [
    "set",
    { kind: "edit-set", add: ["a"], remove: [] },
    { kind: "edit-set", add: ["b"], remove: [] },
    '{"value":["a","b"]}',
  ],
] as const) {
  test(`an old ${type} is merged with what was written since the loss`, () => {
    const cluster = filled(before, { bucket: { type } });
    startBare(cluster);
    for (const key of KEYS) assert.ok(write(cluster, "n1", key, meanwhile, "ALL").ok);
    bringBack(cluster);
    assertAllBack(cluster, both);
  });
}

test("a write or a delete since the loss wins over the old value", () => {
  const cluster = filled(putOf("old"), { limits: { tombstoneCollectionIntervalMs: 600_000 } });
  startBare(cluster);
  const newer = KEYS.map((_, index) => (index % 2 === 0 ? "new" : undefined));
  for (const [index, key] of KEYS.entries())
    assert.ok(write(cluster, "n1", key, newer[index] === undefined ? DELETE : putOf("new"), "ALL").ok);
  bringBack(cluster);
  assert.deepEqual(valuesOf(cluster), newer);
});

test("the keys come back if only a majority was empty, and the third replica had missed them", () => {
  const cluster = clusterOf({ seed: "behind", partitions: 1 });
  cluster.crash("n3");
  for (const key of KEYS) assert.ok(write(cluster, "n1", key, putOf("kept")).ok);
  cluster.run(2000);
  loseDisks(cluster, ["n1", "n2"]);
  cluster.start("n3");
  settle(cluster);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
  bringBack(cluster, ["n1", "n2"]);
  assertAllBack(cluster, "kept");
});

test("the keys come back while the only node that could have noticed the loss is down", () => {
  for (const first of BARE) {
    const cluster = filled(putOf("kept"), { seed: `unnoticed ${first}` });
    cluster.crash("n4");
    loseDisks(cluster, BARE);
    cluster.run(10_000);
    assert.equal(cluster.member(first).lostData().partitions, 0);
    cluster.crash(first);
    cluster.disk(first).restore("files");
    cluster.start(first);
    cluster.run(10_000);
    cluster.start("n4");
    settle(cluster);
    assertAllBack(cluster, "kept");
  }
});

test("the keys of an agreed bucket come back", () => {
  const limits = { tombstoneCollectionIntervalMs: 1000, pingIntervalMs: 1000, peerSilenceMsMax: 3000 };
  const cluster = filled(putOf("kept"), { bucket: { isAgreed: true }, limits });
  const untilAdmitted = () => cluster.runUntil(() => BARE.every((id) => cluster.member(id).waitsFor() === undefined));
  startBare(cluster);
  untilAdmitted();
  for (const id of BARE) {
    bringBack(cluster, [id]);
    untilAdmitted();
  }
  assertAllBack(cluster, "kept");
});

test("the cells of a row come back, or are shelved, but not those that were cleared", () => {
  for (const isAccepted of [false, true]) {
    const cluster = clusterOf({ seed: "cells", nodes: 4, partitions: 4, bucket: { type: "row", cells: "register" } });
    const request = { bucket: "b", level: "ALL", timeoutMs: 5000 } as const;
    for (const key of KEYS.map(utf8)) {
      for (const sort of ["a", "b", "c"].map(utf8))
        assert.ok(cluster.write("n1", { ...request, key, sort, op: putOf("x"), context: EMPTY_CONTEXT }).ok);
      assert.ok(cluster.clear("n1", { ...request, key, from: utf8("c"), to: undefined }).ok);
    }
    startBare(cluster);
    if (isAccepted) accept(cluster);
    bringBack(cluster);

    const range = { from: undefined, to: undefined, cellsMax: 10, hedge: DEFAULT_HEDGE };
    const outcomes = KEYS.map((key) => cluster.range("n1", { ...request, ...range, key: utf8(key), readRepair: true }));
    const cells = outcomes.reduce((sum, outcome) => sum + (outcome.ok ? outcome.cells.length : 0), 0);
    assert.equal(cells + shelvedAt(cluster, "n1"), 2 * KEYS.length);
    assert.equal(shelvedAt(cluster, "n1") > 0, isAccepted);
  }
});

test("after the loss was accepted, the keys go to the shelf", () => {
  const cluster = filled(putOf("kept"));
  startBare(cluster);
  accept(cluster);
  bringBack(cluster);
  const gone = valuesOf(cluster).filter((value) => value === undefined).length;
  assert.ok(gone > 0);
  for (const id of BARE)
    assert.deepEqual([shelvedAt(cluster, id), loggedAt(cluster, id, "shelved, .* accepted")], [gone, gone]);
});

test("after the loss was accepted, a counter that was written again keeps its count, and the old one is shelved", () => {
  const cluster = filled(add(5), { bucket: { type: "counter" } });
  startBare(cluster);
  accept(cluster);
  const lost = KEYS.filter((key) => readOf(cluster, "n1", key) === undefined);
  assert.ok(lost.length > 0);
  for (const key of lost) assert.ok(write(cluster, "n1", key, add(5), "ALL").ok);
  // These only grow, so their old states are not worth keeping.
  for (const key of KEYS) assert.ok(write(cluster, "n1", key, add(1), "ALL").ok);
  bringBack(cluster, ["n1"]);
  assert.deepEqual(new Set(valuesOf(cluster)), new Set(['{"value":6}']));
  assert.deepEqual([shelvedAt(cluster, "n1"), loggedAt(cluster, "n1", "shelved")], [lost.length, lost.length]);
});

test("backups that are restored one by one into a cluster that began anew on empty disks go to the shelf", () => {
  const cluster = filled(putOf("kept"), { nodes: 3 });
  startBare(cluster);
  assert.equal(cluster.member("n1").lostData().partitions, 0);
  bringBack(cluster);
  for (const id of BARE)
    assert.deepEqual(
      [shelvedAt(cluster, id), loggedAt(cluster, id, "shelved, .* may all")],
      [KEYS.length, KEYS.length],
    );
});

for (const history of ["without a loss", "after an accepted loss"]) {
  test(`an ordinary restore ${history} revives and shelves no deleted key, and logs what it discards`, () => {
    const cluster = clusterOf({ seed: "ordinary", partitions: 4 });
    if (history !== "without a loss") {
      startBare(cluster, ["n1", "n2"]);
      accept(cluster);
    }
    for (const key of KEYS) assert.ok(write(cluster, "n1", key, putOf("zombie"), "ALL").ok);
    cluster.disk("n3").copy();
    for (const key of KEYS) assert.ok(write(cluster, "n1", key, DELETE, "ALL").ok);
    // One replica that has kept its disk is enough.
    startBare(cluster, ["n1"]);
    cluster.runUntil(() => recordsOfAll(cluster).every((records) => records === 0));
    bringBack(cluster, ["n3"]);
    assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
    assert.deepEqual([shelvedAt(cluster, "n3"), loggedAt(cluster, "n3", "discarded, because")], [0, KEYS.length]);
  });
}
