/** The counts of values with and without an entry follow the writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { keyAt } from "../../../src/core/indexes/index-entries.js";
import { ownRecord, readOwnRecord } from "../../../src/core/replica/storage-keys.js";
import { bytesToMapKey, textOf } from "../../../src/util/bytes.js";
import { IndexedCluster, putOf } from "../indexed-cluster.js";

const ALL = { level: "ALL" } as const;

function countsOf(cluster: IndexedCluster): unknown[] {
  const { entries, unindexed, unindexedExample } = cluster.member("n1").indexStatus()[0] ?? assert.fail();
  return [entries, unindexed, unindexedExample && textOf(unindexedExample.key)];
}

for (const isAgreed of [false, true]) {
  test(`the counts follow puts, deletes and expiry, and outlast a crash${isAgreed ? ": agreed" : ""}`, () => {
    const cluster = new IndexedCluster({}, { isAgreed }).build();
    for (const n of [0, 1, 2, 3]) cluster.put(`k${n}`, { n });
    cluster.put("k0", { n: 9 });
    cluster.put("k1", { m: 1 });
    cluster.put("k2", undefined);
    cluster.run(1000);
    assert.deepEqual(countsOf(cluster), [2, 1, "k1"]);
    cluster.crash("n1");
    cluster.start("n1");
    assert.deepEqual(countsOf(cluster), [2, 1, "k1"]);
    cluster.run(3000);
    cluster.put("k1", { n: 1 }, { expiresAtMs: Math.round(cluster.clock.wallMs()) + 2000 });
    cluster.run(1000);
    assert.deepEqual(countsOf(cluster), [3, 0, undefined]);
    cluster.runUntil(() => countsOf(cluster)[0] === 2);
  });
}

test("writes during the building count once, whether they are before it, behind it or pending", () => {
  const cluster = new IndexedCluster({ commitMs: 20, limits: { scanRowsMax: 16 } }).fill(60);
  cluster.create();
  let written = 0;
  for (; !cluster.isBuiltAt("n1"); written++) {
    cluster.member("n2").write(putOf(`new${written}`, { n: 1 }), () => {});
    cluster.run(4);
  }
  cluster.run(1000);
  assert.deepEqual(countsOf(cluster), [60 + written, 0, undefined]);
});

test("a write that fails on a full disk does not count", () => {
  const cluster = new IndexedCluster().build().fill(2);
  cluster.disk("n1").fail(1, "full");
  assert.ok(!cluster.write("n2", { ...putOf("more", { n: 1 }), ...ALL }).ok);
  assert.deepEqual(countsOf(cluster), [2, 0, undefined]);
});

test("the counts of an earlier release, which have missed writes, are made anew", () => {
  const cluster = new IndexedCluster().build();
  const key = keyAt(1);
  const ofEarlier = ownRecord(key, (readOwnRecord(cluster.storage("n1"), key) as Uint8Array).subarray(0, -2));
  cluster.fill(3).crash("n1");
  cluster.disk("n1").write(new Map([[bytesToMapKey(key), ofEarlier]]));
  cluster.start("n1");
  assert.ok(cluster.isBuiltAt("n1"));
  cluster.run(5000);
  assert.deepEqual(countsOf(cluster), [3, 0, undefined]);
});
