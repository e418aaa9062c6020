/** A node whose disk does not store a change of the cluster serves what it can, and refuses the rest at once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Failed } from "../../../src/core/coordinator/requests.js";
import { utf8 } from "../../../src/util/bytes.js";
import { BUCKET, kindOf, putOf, QUORUM, TransactionCluster } from "../agreement/transactions/transaction-cluster.js";
import { clusterLogOf, propose, resultOf, settle } from "./logged-cluster.js";

const PLAIN = { bucket: "plain", key: utf8("k") };

/** n3 has missed so many creations of buckets. */
function outdated(changes: number): TransactionCluster {
  const cluster = TransactionCluster.started({ hasLog: true, bucket: {}, buckets: { [BUCKET]: { isAgreed: true } } });
  settle(cluster);
  assert.ok(cluster.put("n1", "k", "1", { ...PLAIN, level: "ALL" }).ok);
  cluster.disk("n3").fail(Number.POSITIVE_INFINITY, "io");
  for (let index = 0; index < changes; index++) {
    const command = { kind: "bucket", name: `new${index}`, settings: cluster.config.defaults } as const;
    assert.deepEqual(propose(cluster, "n1", command), { kind: "done" });
  }
  cluster.run(5000);
  return cluster;
}

const REQUESTS: Readonly<Record<string, (cluster: TransactionCluster) => { ok: true } | Failed>> = {
  read: (cluster) => cluster.read("n3", { ...QUORUM, ...PLAIN }),
  list: (cluster) => cluster.list("n3", { ...QUORUM, bucket: PLAIN.bucket, after: undefined, keysMax: 10 }),
  put: (cluster) => cluster.put("n3", "k", "2", PLAIN),
  "put at ONE": (cluster) => cluster.put("n3", "k", "2", { ...PLAIN, level: "ONE" }),
  "agreed read": (cluster) => cluster.get("n3", "k"),
  "agreed put": (cluster) => cluster.put("n3", "k", "2"),
  transaction: (cluster) => cluster.transact("n3", { writes: [putOf("a", "1"), putOf("b", "1")] }),
  "read of two keys": (cluster) => cluster.readTogether("n3", ["a", "b"]),
};

test("a node that peers refuse for its topology version refuses each request at once, until its disk works", () => {
  const cluster = outdated(1);
  for (const [name, request] of Object.entries(REQUESTS)) {
    const beganMs = cluster.clock.nowMs();
    const outcome = request(cluster);
    assert.ok(!outcome.ok && cluster.clock.nowMs() - beganMs < 100, name);
    assert.deepEqual([name, outcome.failure.kind, outcome.failure.mayHaveApplied], [name, "unavailable", false]);
    assert.match(outcome.failure.detail, /the disk of n3 does not store/);
  }
  const beganMs = cluster.clock.nowMs();
  const state = resultOf(cluster, (done) => clusterLogOf(cluster, "n3").read(done));
  assert.ok(state === undefined && cluster.clock.nowMs() - beganMs < 200);
  assert.ok(cluster.read("n3", { ...QUORUM, ...PLAIN, level: "ONE" }).ok, "its own data can still be rescued");

  cluster.disk("n3").fail(0, "io");
  cluster.run(1000);
  for (const [name, request] of Object.entries(REQUESTS)) assert.ok(request(cluster).ok, name);
});

test("the others write all agreed keys while a node with a hung disk has missed a change", () => {
  const cluster = outdated(0);
  cluster.disk("n3").fail(0, "io");
  cluster.storage("n3").delaySyncs(Number.POSITIVE_INFINITY);
  const command = { kind: "bucket", name: "new", settings: cluster.config.defaults } as const;
  assert.deepEqual(propose(cluster, "n1", command), { kind: "done" });
  cluster.run(8000);
  for (let key = 0; key < 12; key++) assert.equal(kindOf(cluster.put("n1", `k${key}`, "1")), "ok", `k${key}`);
});

test("a node whose disk refuses writes, and which has missed no change, lets no request wait either", () => {
  const cluster = outdated(0);
  for (const [name, request] of Object.entries(REQUESTS)) {
    const beganMs = cluster.clock.nowMs();
    const outcome = request(cluster);
    assert.ok(cluster.clock.nowMs() - beganMs < 100, name);
    assert.equal(kindOf(outcome), /read|list/.test(name) ? "ok" : "disk-full", name);
  }
});
