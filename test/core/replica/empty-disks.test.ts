/** Empty disks in a simulated cluster: when a node is ready again, and what is lost if too many are empty at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { NodeId } from "../../../src/core/ports.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const OPS: Readonly<Record<string, Op>> = {
  b: { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined },
  siblings: { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined },
  counter: { kind: "add", by: 1 },
  set: { kind: "edit-set", add: ["x"], remove: [] },
};
const KEYS = 60;
const keyOf = (index: number) => utf8(`key ${index}`);

function clusterOf(nodes: number, options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: `disks ${nodes}`, nodes, types: Object.keys(OPS).slice(1), ...options });
  cluster.startAll();
  return cluster;
}

function fill(cluster: SimCluster): void {
  for (const [bucket, op] of Object.entries(OPS)) {
    for (let index = 0; index < KEYS; index++) {
      const request = { bucket, key: keyOf(index), op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 2000 };
      assert.ok(cluster.write(cluster.ids[index % cluster.ids.length] as NodeId, request as never).ok);
    }
  }
}

/** The result of a read of each key: its number of values, or the kind of failure. */
function read(cluster: SimCluster, at: NodeId, level: "QUORUM" | "ALL" = "ALL"): (number | string)[] {
  return Object.keys(OPS).flatMap((bucket) =>
    Array.from({ length: KEYS }, (_, index) => {
      const request = { bucket, key: keyOf(index), level, timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true };
      const outcome = cluster.read(at, request);
      return outcome.ok ? outcome.view.contents.length : outcome.failure.kind;
    }),
  );
}

const isReady = (cluster: SimCluster, id: NodeId) => cluster.member(id).waitsFor() === undefined;

function replaceDisk(cluster: SimCluster, id: NodeId): void {
  cluster.crash(id);
  cluster.wipe(id);
  cluster.start(id);
}

for (const nodes of [3, 5]) {
  test(`the disks of ${nodes} nodes are replaced one after the other, each when the last node is ready`, () => {
    const cluster = clusterOf(nodes);
    fill(cluster);
    for (const id of cluster.ids) {
      replaceDisk(cluster, id);
      assert.match(cluster.member(id).waitsFor() ?? "", /just started/);
      cluster.runUntil(() => isReady(cluster, id));
    }
    assert.deepEqual([...new Set(read(cluster, "n1"))], [1]);
  });
}

test("a node with an empty disk says which nodes it needs, and one that has its data needs none", () => {
  const cluster = clusterOf(3);
  fill(cluster);
  cluster.crash("n2");
  cluster.run(5000);
  assert.ok(isReady(cluster, "n1"));
  replaceDisk(cluster, "n3");
  cluster.run(5000);
  assert.equal(cluster.member("n3").waitsFor(), "0 of 16 partitions are here; start n2");
  cluster.start("n2");
  cluster.runUntil(() => isReady(cluster, "n3"));
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) {
    cluster.start(id);
    cluster.run(2000);
    assert.ok(isReady(cluster, id), `${id} needs no other node`);
  }
});

const lostAt = (cluster: SimCluster) => cluster.ids.map((id) => cluster.member(id).lostData());

/** Stops all nodes, and starts them again: these with an empty disk, the others as they were. */
function replaceAtOnce(cluster: SimCluster, ...ids: NodeId[]): void {
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of ids) cluster.wipe(id);
  cluster.startAll();
  cluster.runUntil(() => cluster.ids.every((id) => isReady(cluster, id)));
  cluster.run(5000);
}

test("if a majority of a partition's disks was replaced at once, all nodes know it and go on", () => {
  const replaced = (seed: number): SimCluster => {
    const cluster = clusterOf(3, { seed });
    fill(cluster);
    replaceAtOnce(cluster, "n2", "n3");
    assert.equal(lostAt(cluster)[0]?.partitions, 16);
    // Unless each node meets the other while that is empty, only the first to become ready is named.
    return lostAt(cluster)[0]?.nodes.length === 2 || seed === 40 ? cluster : replaced(seed + 1);
  };
  const cluster = replaced(1);
  const loss = { nodes: ["n2", "n3"], partitions: 16, empty: 0 };
  assert.deepEqual(lostAt(cluster), [loss, loss, loss]);
  assert.ok(cluster.logLines.some((line) => /writes may be lost: .*\(n2, n3\); see murmur status/.test(line)));
  // The last node that remembers the old stores loses its disk too.
  replaceDisk(cluster, "n1");
  cluster.runUntil(() => isReady(cluster, "n1"));
  cluster.run(5000);
  assert.deepEqual(lostAt(cluster), [loss, loss, loss]);
  assert.ok(!read(cluster, "n1").includes("data-lost"));
});

test("if all disks of a partition were replaced at once, a missing key is not reported as never written", () => {
  const cluster = clusterOf(5);
  fill(cluster);
  const before = read(cluster, "n1").length;
  replaceAtOnce(cluster, "n1", "n2", "n3");
  const [{ empty = 0 } = {}] = lostAt(cluster);
  assert.ok(empty > 0 && empty < 16);
  const found = read(cluster, "n5");
  assert.deepEqual(new Set(found), new Set([1, "data-lost"]), "every key is there or may have been");
  assert.equal(found.length, before);
  fill(cluster);
  assert.ok(!read(cluster, "n4").includes("data-lost"), "writes go on");
  const ghost = { bucket: "b", level: "QUORUM", timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const ghosts = () =>
    Array.from({ length: 40 }, (_, index) => {
      const outcome = cluster.read("n1", { ...ghost, key: utf8(`ghost ${index}`) });
      return outcome.ok ? "not found" : outcome.failure.kind;
    });
  assert.deepEqual(new Set(ghosts()), new Set(["not found", "data-lost"]));
  cluster.member("n4").acceptLoss();
  cluster.run(10_000);
  assert.deepEqual(new Set(ghosts()), new Set(["not found"]));
  for (const { partitions } of lostAt(cluster)) assert.equal(partitions, 0);
});

test("a new cluster has lost nothing, nor has one whose disks were copied or lost their last writes", () => {
  const cluster = clusterOf(3, { durability: "os" });
  fill(cluster);
  const none = { nodes: [], partitions: 0, empty: 0 };
  assert.deepEqual(lostAt(cluster), [none, none, none]);
  for (const id of cluster.ids) cluster.crash(id, "kept");
  for (const id of cluster.ids) cluster.losePower(id, 3);
  cluster.startAll();
  cluster.runUntil(() => cluster.ids.every((id) => isReady(cluster, id)));
  for (const id of cluster.ids) cluster.disk(id).copy();
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.disk(id).restore("files");
  cluster.startAll();
  cluster.runUntil(() => cluster.ids.every((id) => isReady(cluster, id)));
  cluster.run(5000);
  assert.deepEqual(lostAt(cluster), [none, none, none]);
  replaceAtOnce(cluster, ...cluster.ids);
  assert.deepEqual(lostAt(cluster), [none, none, none], "no node remembers anything: it is a new cluster");
});

test("a replaced disk is rebuilt first, though its node is still started with --new-cluster", () => {
  const cluster = clusterOf(3, { newCluster: true });
  fill(cluster);
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n2");
  cluster.startAll(0);
  cluster.runUntil(() => isReady(cluster, "n2"));
  assert.deepEqual(new Set(read(cluster, "n2")), new Set([1]));
  assert.equal(lostAt(cluster)[0]?.partitions, 0);
});

const lostPartitionsAt = (cluster: SimCluster) => lostAt(cluster).map(({ partitions }) => partitions);

function settle(cluster: SimCluster): void {
  cluster.runUntil(() => cluster.ids.every((id) => isReady(cluster, id)));
  cluster.run(5000);
}

function putAtOne(cluster: SimCluster, at: NodeId): void {
  const request = { bucket: "b", key: keyOf(0), op: OPS.b, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 2000 };
  assert.ok(cluster.write(at, request as never).ok);
}

for (const [when, restart] of [
  ["", false],
  [", took a write and was started anew", true],
] as const) {
  test(`a replaced disk whose node was up first with --new-cluster${when} is not ready any more once a peer remembers it`, () => {
    const cluster = clusterOf(3, { newCluster: true });
    cluster.run(5000);
    fill(cluster);
    for (const id of cluster.ids) cluster.crash(id);
    cluster.wipe("n2");
    cluster.start("n2");
    cluster.runUntil(() => isReady(cluster, "n2"));
    if (restart) {
      putAtOne(cluster, "n2");
      cluster.crash("n2", "kept");
      cluster.start("n2");
    }
    cluster.start("n1");
    cluster.run(5000);
    assert.equal(cluster.member("n2").waitsFor(), "0 of 16 partitions are here; start n3");
    cluster.start("n3");
    settle(cluster);
    assert.deepEqual(new Set(read(cluster, "n2")), new Set([1]));
    assert.deepEqual(lostPartitionsAt(cluster), [0, 0, 0]);
  });
}

test("once a peer has remembered a node, --new-cluster is ignored, also when the node is started again alone", () => {
  const cluster = clusterOf(3, { newCluster: true });
  cluster.run(5000);
  for (const id of ["n2", "n3"]) cluster.crash(id);
  cluster.wipe("n2");
  cluster.start("n2");
  cluster.run(3000);
  for (const id of ["n1", "n2"]) cluster.crash(id);
  cluster.start("n2");
  cluster.run(5000);
  assert.equal(cluster.member("n2").waitsFor(), "0 of 16 partitions are here; start n1, n3");
});

test("a node whose first start is late remembers no replaced disk, though another had a power failure before", () => {
  const cluster = new SimCluster({ seed: "late", nodes: 4, durability: "os", newCluster: true });
  for (const id of ["n1", "n2", "n3"]) cluster.start(id);
  cluster.run(5000);
  putAtOne(cluster, "n1");
  cluster.crash("n1", "kept");
  cluster.losePower("n1", 3);
  cluster.start("n1");
  cluster.run(5000);
  cluster.startAll();
  settle(cluster);
  assert.deepEqual(lostPartitionsAt(cluster), [0, 0, 0, 0]);
});

test("a disk that was emptied before its cluster had ever been complete is reported as no loss", () => {
  for (const seed of ["a", "b", "c"]) {
    const cluster = new SimCluster({ seed });
    for (const id of ["n1", "n2"]) cluster.start(id);
    cluster.run(5000);
    replaceDisk(cluster, "n1");
    cluster.run(5000);
    cluster.start("n3");
    settle(cluster);
    assert.deepEqual(lostPartitionsAt(cluster), [0, 0, 0]);
  }
});
