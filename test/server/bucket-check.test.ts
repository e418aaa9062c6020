/** A changed cluster file must not change the type or the replication of a bucket with rows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withOverrides } from "../../src/core/config/bucket-overrides.js";
import type { BucketConfig } from "../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import { definitionsOf } from "../../src/core/node/bucket-definitions.js";
import { storedBuckets } from "../../src/core/replica/buckets/stored-buckets.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";

/** One node with a row in the bucket `users`, a register with one replica; another bucket has another replication. */
function filled(): SimCluster {
  const cluster = new SimCluster({ seed: "bucket check", nodes: 1 });
  cluster.startAll();
  const op = { kind: "put", contentType: "", value: utf8("lovelace"), expiresAtMs: undefined } as const;
  const request = {
    bucket: "users",
    key: utf8("ada"),
    op,
    context: EMPTY_CONTEXT,
    level: "ONE",
    timeoutMs: 100,
  } as const;
  assert.ok(cluster.write("n1", request).ok);
  return cluster;
}

function checked(
  cluster: SimCluster,
  named: Readonly<Record<string, Partial<BucketConfig>>>,
  others: Partial<BucketConfig> = {},
): string | undefined {
  const { config, layout } = cluster;
  const buckets = new Map(Object.entries(named).map(([name, bucket]) => [name, { ...config.defaults, ...bucket }]));
  const placements = [...layout.placements, { replication: 2 }];
  const changed = { ...config, buckets, defaults: { ...config.defaults, ...others } };
  const notes = storedBuckets(cluster.storage("n1"));
  return [...definitionsOf(changed, { ...layout, placements }, undefined, notes).misconfigured.values()][0];
}

test("a ttl that was meant for registers never reaches counters", () => {
  const cluster = filled();
  const { config, layout } = cluster;
  const file = { ...config, defaults: { ...config.defaults, ttlMs: 1000 } };
  const notes = [...storedBuckets(cluster.storage("n1"))].map((note) => ({ ...note, type: "counter" }));
  const stored = definitionsOf(file, layout, undefined, notes).all.get("users")?.settings as BucketConfig;
  assert.deepEqual([stored.type, stored.ttlMs], ["counter", undefined]);

  assert.equal(withOverrides(stored, { ttl: 1000 }).ttlMs, undefined);
  assert.equal(withOverrides(stored, { ttl: 1000, isTtlOfChanges: true }).ttlMs, 1000);
});

test("a bucket with rows keeps its type and its replication, whether the file names it or not", () => {
  const cluster = filled();
  assert.match(
    checked(cluster, { users: { type: "siblings" } }) ?? "",
    /users was stored as register .* says siblings/,
  );
  assert.match(checked(cluster, {}, { type: "set" }) ?? "", /users was stored as register .* says set/);
  assert.match(checked(cluster, { users: { type: "row", cells: "register" } }) ?? "", /says row of register/);
  assert.match(checked(cluster, { users: { replication: 2 } }) ?? "", /replication 1, .* replication 2/);
});

test("its other settings may change, and so may buckets without rows", () => {
  const cluster = filled();
  assert.equal(checked(cluster, { users: { ttlMs: 1000 }, carts: { type: "siblings", replication: 2 } }), undefined);
  assert.equal(checked(cluster, { users: {} }, { type: "map" }), undefined);
});
