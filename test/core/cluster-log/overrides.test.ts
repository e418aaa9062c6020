/** Overridden settings of buckets, while nodes are down. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { founded, propose } from "./logged-cluster.js";

const OVERRIDE = { kind: "override", name: "cache", overrides: { read: "ONE", ttl: 60_000 } } as const;

test("a node that was down obeys an override when it is back", () => {
  const cluster = founded();
  cluster.crash("n3");
  cluster.run(8000);
  assert.equal(propose(cluster, "n1", OVERRIDE).kind, "done");
  cluster.start("n3");
  cluster.run(3000);
  const { consistency, ttlMs } = cluster.member("n3").config.buckets.get("cache") ?? assert.fail();
  assert.deepEqual([consistency.read, ttlMs], ["ONE", 60_000]);
});
