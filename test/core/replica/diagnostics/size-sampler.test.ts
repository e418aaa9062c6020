/** The sizes of the buckets of a running node, against the records on its disk. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { BucketSize, StoreSizes } from "../../../../src/core/replica/diagnostics/size-sampler.js";
import { ALL_RECORDS, bucketIn } from "../../../../src/core/replica/storage-keys.js";
import { SimCluster } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { putOf } from "../tombstone-cluster.js";

const WIDE = "row of register";

function oneNode(): SimCluster {
  const cluster = new SimCluster({ seed: 1, nodes: 1, replication: 1, partitions: 64, types: [WIDE] });
  cluster.startAll();
  return cluster;
}

/** Writes so many hundreds of keys, or of cells of one key. */
function fill(cluster: SimCluster, bucket: string, hundreds: number, valueBytes = 10): void {
  const op = putOf("x".repeat(valueBytes));
  const common = { bucket, op, context: EMPTY_CONTEXT, level: "ALL", timeoutMs: 5000 } as const;
  for (let batch = 0; batch < hundreds; batch++) {
    const names = Array.from({ length: 100 }, (_, index) => utf8(`${bucket} ${batch} ${index}`));
    const writes = names.map((key) =>
      bucket === WIDE ? { ...common, key: utf8("k"), sort: key } : { ...common, key },
    );
    assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
  }
}

function sampled(cluster: SimCluster): StoreSizes {
  const { sizeSampler } = cluster.member("n1");
  cluster.runUntil(() => sizeSampler.sizes() !== undefined);
  return sizeSampler.sizes() as StoreSizes;
}

function onDisk(cluster: SimCluster, bucket: string): BucketSize {
  const all = cluster.disk("n1").scan(ALL_RECORDS.from, ALL_RECORDS.to, 1_000_000, Number.POSITIVE_INFINITY);
  const records = all.filter(({ key }) => bucketIn(key) === bucket);
  return {
    bucket,
    rows: records.length,
    bytes: records.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
  };
}

test("a small store is counted exactly, and old figures are not given out", () => {
  const cluster = oneNode();
  assert.deepEqual(sampled(cluster), { buckets: [], estimated: false });

  fill(cluster, "users", 1);
  fill(cluster, WIDE, 3);
  cluster.run(70_000);
  const { buckets, estimated } = sampled(cluster);
  assert.deepEqual(new Set(buckets), new Set([onDisk(cluster, "users"), onDisk(cluster, WIDE)]));
  assert.equal(estimated, false);
});

test("a large store is estimated, also where one key has a third of its rows", () => {
  const cluster = oneNode();
  fill(cluster, "users", 120);
  fill(cluster, "photos", 20, 1000);
  fill(cluster, WIDE, 70);

  const { buckets, estimated } = sampled(cluster);
  assert.deepEqual([buckets.length, estimated], [3, true]);
  for (const size of buckets) {
    const real = onDisk(cluster, size.bucket);
    for (const figure of ["rows", "bytes"] as const)
      assert.ok(Math.abs(size[figure] / real[figure] - 1) < 0.1, JSON.stringify({ size, real }));
  }
});
