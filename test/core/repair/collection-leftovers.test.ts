/** Tombstone collection leaves nothing behind: with every type, a slow disk, and a wrong clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { clusterOf, DELETE, putOf, readOf, recordsOfAll, scheduleOf, write } from "../replica/tombstone-cluster.js";

const HOUR_MS = 3_600_000;
const LARGE = "x".repeat(20_000);
const nowOf = (cluster: SimCluster) => Math.floor(cluster.clock.wallMs());
const scheduled = (cluster: SimCluster) => cluster.ids.flatMap((id) => scheduleOf(cluster, id)).length;

function change(cluster: SimCluster, bucket: string, key: string, op: Op, idempotencyKey?: string): void {
  const id = idempotencyKey === undefined ? undefined : changeIdOf(idempotencyKey, op);
  const common = { context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 5000 } as const;
  const outcome = cluster.write("n1", { ...common, bucket, key: utf8(key), op, id, takesLatest: op === DELETE });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
}

/** Makes a key of the type `redis` a large hash that expires. */
function largeHash(cluster: SimCluster, ttlMs: number): Op {
  const nowMs = nowOf(cluster);
  return {
    kind: "edit-redis",
    nowMs,
    edits: [
      { kind: "put", type: "hash", entries: [["field", LARGE]] },
      { kind: "expire", atMs: nowMs + ttlMs, when: "always" },
    ],
  };
}

test("deleted and expired keys of all types leave no row and no entry, with and without idempotency keys", () => {
  const types = ["siblings", "counter", "set", "map", "redis"];
  const buckets = { agreed: { isAgreed: true } };
  const cluster = clusterOf({ seed: "types", partitions: 2, types, buckets, limits: { idKeptMs: 2000 } });
  const ops: Record<string, Op> = {
    b: putOf(LARGE),
    siblings: putOf(LARGE),
    agreed: putOf(LARGE),
    counter: { kind: "add", by: 1 },
    set: { kind: "edit-set", add: ["x".repeat(300)], remove: [] },
    map: { kind: "edit-map", set: [["field", `"${LARGE}"`]], counters: [], sets: [], maps: [], remove: [] },
  };
  for (const hasIds of [false, true]) {
    const idOf = (name: string) => (hasIds ? name : undefined);
    for (const [bucket, op] of Object.entries(ops)) {
      change(cluster, bucket, `deleted ${hasIds}`, op, idOf("write"));
      change(cluster, bucket, `deleted ${hasIds}`, DELETE, idOf("delete"));
      if (op.kind !== "put") continue;
      change(cluster, bucket, `expired ${hasIds}`, putOf(LARGE, nowOf(cluster) + 1000), idOf("write"));
    }
  }
  change(cluster, "redis", "expired", largeHash(cluster, 5000));
  for (let second = 0; second < 600 && scheduled(cluster) > 0; second++) cluster.run(1000);
  assert.deepEqual([...recordsOfAll(cluster), scheduled(cluster)], [0, 0, 0, 0]);
});

test("a delete is collected although its commit was pending when the row was looked at", () => {
  const limits = { idKeptMs: 2000, tombstoneCollectionIntervalMs: 100 };
  const cluster = clusterOf({ seed: "pending", nodes: 1, partitions: 1, commitMs: 45, limits });
  for (let index = 0; index < 100; index++) {
    change(cluster, "b", `${index}`, putOf("x"), "write");
    change(cluster, "b", `${index}`, DELETE, "delete");
    cluster.run(317);
  }
  cluster.run(10_000);
  assert.deepEqual([...recordsOfAll(cluster), scheduled(cluster)], [0, 0]);
});

test("a large key that is renewed all the time piles up no entries", () => {
  const cluster = clusterOf({ seed: "large", nodes: 1, partitions: 1, types: ["redis"] });
  for (let count = 0; count < 50; count++) {
    change(cluster, "redis", "k", largeHash(cluster, HOUR_MS));
    cluster.run(200);
  }
  cluster.run(2000);
  assert.equal(scheduled(cluster), 1);
});

test("a sole replica that starts with its clock ahead strips no living value", () => {
  const cluster = clusterOf({ seed: "ahead", partitions: 1, replication: 1 });
  const [owner] = cluster.member("n1").ring.replicasOf(0, 0) as [string];
  change(cluster, "b", "k", putOf(LARGE, nowOf(cluster) + HOUR_MS));
  cluster.network.distanceMs = () => 20;
  for (const offsetMs of [2 * HOUR_MS, 0]) {
    cluster.crash(owner);
    cluster.start(owner, offsetMs);
    cluster.run(3000);
  }
  assert.equal(readOf(cluster, "n1", "k")?.length, LARGE.length);
});

for (const offsetMs of [2 * HOUR_MS, -2 * HOUR_MS]) {
  test(`a leader counts its dead records, and no living ones, while its clock is off by ${offsetMs} ms`, () => {
    const cluster = clusterOf({ seed: "counted", partitions: 1 });
    const [leader, other] = cluster.member("n1").ring.replicasOf(0, 0) as [string, string];
    for (let index = 0; index < 10; index++) {
      assert.ok(write(cluster, other, `${index}`, putOf("x", nowOf(cluster) + (index < 7 ? 5000 : HOUR_MS)), "ALL").ok);
    }
    cluster.crash(leader);
    cluster.start(leader, offsetMs);
    cluster.run(8000);
    assert.equal(cluster.meter(leader).value("murmur_tombstones_waiting"), 7);
  });
}
