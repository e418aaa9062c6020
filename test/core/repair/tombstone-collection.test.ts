/** Tombstone collection in a store with many deletes and expiring values, on virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { KNOWN_CHANGE_BYTES } from "../../../src/core/crdt/agreement/known-changes.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { StoreEntry } from "../../../src/core/ports.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { utf8 } from "../../../src/util/bytes.js";
import { clusterOf, DELETE, putOf, readOf, recordCountOf, write } from "../replica/tombstone-cluster.js";

test("when more rows expire than regular slices could collect, slices come sooner, and the store does not grow", () => {
  const limits = { tombstoneCollectionIntervalMs: 1000, scanRowsMax: 16 };
  const cluster = clusterOf({ seed: "dying", nodes: 3, partitions: 4, limits });
  // In regular slices each owner would check 16 records a second, and 40 come.
  for (let count = 0; count < 1200; count++) {
    assert.ok(write(cluster, "n1", `key ${count}`, putOf("brief", cluster.clock.wallMs() + 100)).ok);
    cluster.run(25);
  }
  const records = recordCountOf(cluster, "n2");
  assert.ok(records < 400, `${records} rows`);
});

test("tombstones behind an unreadable row are collected", () => {
  const cluster = clusterOf({ seed: "unreadable", nodes: 3, partitions: 1 });
  const [leader, ...others] = cluster.member("n1").ring.replicasOf(0, 0) as [string, ...string[]];
  // No other owner has this record, so it cannot be repaired.
  cluster.network.partition([[leader], others]);
  assert.ok(write(cluster, leader, "lone", putOf("x"), "ONE").ok);
  const [lone] = cluster.disk(leader).keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.disk(leader).damage(lone as Uint8Array);
  cluster.network.heal();
  cluster.run(3000);
  for (let count = 0; count < 40; count++) assert.ok(write(cluster, "n1", `key ${count}`, DELETE, "ALL").ok);
  cluster.run(10_000);
  for (const other of others) assert.equal(recordCountOf(cluster, other), 0);
});

test("a flipped bit anywhere in an agreed tombstone with an idempotency key ends no node", () => {
  const deleted = () => {
    const cluster = clusterOf({ seed: "flipped", partitions: 1, bucket: { isAgreed: true } });
    const request = { bucket: "b", key: utf8("k"), context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 } as const;
    assert.ok(cluster.write("n1", { ...request, op: putOf("x") }).ok);
    assert.ok(cluster.write("n1", { ...request, op: DELETE, id: changeIdOf("once", DELETE) }).ok);
    cluster.run(100);
    const disk = cluster.disk(cluster.member("n1").ring.replicasOf(0, 0)[0] as string);
    const [record] = disk.scan(ALL_RECORDS.from, ALL_RECORDS.to, 1, Number.POSITIVE_INFINITY) as [StoreEntry];
    return { cluster, disk, record };
  };
  const recordBytes = deleted().record.value.length;
  assert.ok(recordBytes > KNOWN_CHANGE_BYTES);
  for (let byte = 0; byte < recordBytes; byte++) {
    const { cluster, disk, record } = deleted();
    disk.flip(record.key, byte * 8 + 7);
    cluster.run(300);
    assert.equal(readOf(cluster, "n2", "k", "QUORUM"), undefined, `byte ${byte}`);
  }
});
