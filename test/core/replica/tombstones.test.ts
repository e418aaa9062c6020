/** Tombstone collection in a simulated cluster. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { contextUpTo } from "../../../src/core/crdt/causal-context.js";
import type { NodeId } from "../../../src/core/ports.js";
import { CALM } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";

import { clusterOf, DELETE, putOf, readOf, recordCountOf, recordsOfAll, WAIT_MS, write } from "./tombstone-cluster.js";

test("a tombstone is collected at all its owners, and only when no older entry can be on its way", () => {
  const cluster = clusterOf({ seed: "forgotten" });
  for (const key of ["a", "b", "c"]) assert.ok(write(cluster, "n1", key, putOf(key), "ALL").ok);
  for (const key of ["a", "b"]) assert.ok(write(cluster, "n2", key, DELETE).ok);
  cluster.run(WAIT_MS);
  assert.deepEqual(recordsOfAll(cluster), [3, 3, 3]);
  cluster.run(2000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  assert.equal(readOf(cluster, "n3", "a"), undefined);
  assert.equal(readOf(cluster, "n3", "c"), "c");
});

test("an expired value is collected like a tombstone, and one that has not expired is kept", () => {
  const cluster = clusterOf({ seed: "expired" });
  const wallMs = cluster.clock.wallMs();
  assert.ok(write(cluster, "n1", "short", putOf("x", wallMs + 500)).ok);
  assert.ok(write(cluster, "n1", "long", putOf("y", wallMs + 60_000)).ok);
  cluster.run(5000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  assert.equal(readOf(cluster, "n2", "long"), "y");
});

test("a key that is created again keeps its value, whenever that happens", () => {
  for (let afterMs = 0; afterMs < 3000; afterMs += 37) {
    const cluster = clusterOf({ seed: `anew ${afterMs}` });
    // With slow messages, some keys are written between the last vote and the deletion.
    if (afterMs % 2 === 1) for (const id of cluster.ids) cluster.network.slow(id, 10);
    assert.ok(write(cluster, "n1", "k", putOf("old"), "ALL").ok);
    assert.ok(write(cluster, "n1", "k", DELETE).ok);
    cluster.run(afterMs);
    assert.ok(write(cluster, "n2", "k", putOf("new")).ok);
    cluster.run(5000);
    assert.equal(readOf(cluster, "n3", "k"), "new", `after ${afterMs} ms`);
    assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  }
});

test("nothing is collected while one owner is down, and everything soon after it is back", () => {
  const cluster = clusterOf({ seed: "down" });
  assert.ok(write(cluster, "n1", "k", putOf("old"), "ALL").ok);
  cluster.crash("n3");
  cluster.run(3000);
  assert.ok(write(cluster, "n1", "k", DELETE).ok);
  cluster.run(60_000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.start("n3");
  cluster.run(10_000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("if an owner is wiped between the votes, they start again", () => {
  const cluster = clusterOf({ seed: "wiped" });
  assert.ok(write(cluster, "n1", "k", DELETE, "ALL").ok);
  cluster.run(500);
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  cluster.run(400);
  assert.equal(cluster.member("n2").describe().rebuilding, 0);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.run(200);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.run(5000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("a tombstone with a stamp from the future is kept until that time has come", () => {
  const cluster = clusterOf({ seed: "future", clock: (index) => ({ offsetMs: index === 0 ? 4000 : 0 }) });
  const aheadUs = (cluster.clock.wallMs() + 10_000) * 1000;
  const ahead = { bucket: "b", key: utf8("k"), op: DELETE, level: "ALL", timeoutMs: 1000 } as const;
  assert.ok(cluster.write("n2", { ...ahead, context: contextUpTo({ timeUs: aheadUs, actor: 1n }) }).ok);
  cluster.run(8000);
  cluster.nodeClock("n1").jump(-4000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.run(10_000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("an owner whose clock is off does not vote", () => {
  const cluster = clusterOf({ seed: "off" });
  assert.ok(write(cluster, "n1", "k", DELETE, "ALL").ok);
  cluster.nodeClock("n3").jump(5000);
  cluster.run(10_000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  cluster.nodeClock("n3").jump(-5000);
  cluster.run(5000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("a message that arrives after the tombstone was collected brings no value back", () => {
  const cluster = clusterOf({ seed: "late frame", nodes: 4, replication: 3, partitions: 1 });
  const owners = cluster.layout.owners[0]?.[0] as readonly NodeId[];
  const far = cluster.ids.find((id) => !owners.includes(id)) as NodeId;
  // Every message arrives twice, some of them seconds later.
  cluster.network.weather = { ...CALM, duplicateRate: 1, delayMsMax: 190 };
  cluster.network.slow(far, 10);
  for (let round = 0; round < 20; round++) {
    write(cluster, far, "k", putOf(`value ${round}`));
    cluster.network.slow(far, 1);
    assert.ok(write(cluster, owners[0] as NodeId, "k", DELETE).ok);
    cluster.network.slow(far, 10);
    cluster.run(200);
  }
  cluster.network.slow(far, 1);
  cluster.network.weather = CALM;
  cluster.run(10_000);
  assert.deepEqual(
    owners.map((id) => recordCountOf(cluster, id)),
    [0, 0, 0],
  );
});

test("if an owner crashes before it deletes the row, all owners collect it in the end", () => {
  const cluster = clusterOf({ seed: "half", limits: { tombstoneCollectionIntervalMs: 10 } });
  for (let key = 0; key < 50; key++) assert.ok(write(cluster, "n1", `k${key}`, DELETE, "ALL").ok);
  cluster.runUntil(() => recordsOfAll(cluster).some((records) => records < 50), 10_000);
  const late = cluster.ids.find((id) => recordCountOf(cluster, id) > 0);
  if (late !== undefined) {
    cluster.crash(late, "lost");
    cluster.run(1000);
    cluster.start(late);
  }
  cluster.run(30_000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0]);
});

test("across datacenters each row is collected once, whatever syncs come between its owners' deletions", () => {
  const cluster = clusterOf({
    seed: "afar",
    nodes: 6,
    partitions: 4,
    distanceMs: 50,
    replication: { dc1: 3, dc2: 3 },
    place: (index) => ({ datacenter: index < 3 ? "dc1" : "dc2", rack: `r${index}` }),
    limits: { syncIntervalMs: 20, writeAgeMsMax: 1000 },
  });
  for (let key = 0; key < 20; key++) assert.ok(write(cluster, "n1", `k${key}`, DELETE, "ALL").ok);
  cluster.runUntil(() => recordsOfAll(cluster).every((records) => records === 0));
  cluster.run(2000);
  assert.deepEqual(recordsOfAll(cluster), [0, 0, 0, 0, 0, 0]);
  const reaped = cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_tombstones_collected_total"), 0);
  assert.equal(reaped, 20 * 6);
});
