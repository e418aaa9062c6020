/** Overridden settings of buckets, while nodes are down or of an earlier release. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatFor, requiredAbilitiesIn } from "../../../src/core/replica/required-abilities.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { founded, propose, settle } from "./logged-cluster.js";

const OVERRIDE = { kind: "override", name: "cache", overrides: { read: "ONE", ttl: 60_000 } } as const;

test("an override waits for the upgrade of all members, and then keeps earlier releases out", () => {
  const cluster = new SimCluster({ seed: 1, hasLog: true });
  cluster.network.lacking.set("n3", ["bucket-overrides"]);
  cluster.startAll();
  settle(cluster);
  assert.match(JSON.stringify(propose(cluster, "n1", OVERRIDE)), /an earlier release runs on n3/);
  cluster.network.lacking.clear();
  assert.equal(propose(cluster, "n1", OVERRIDE).kind, "done");
  cluster.run(1000);
  assert.deepEqual(requiredAbilitiesIn(cluster.storage("n2")), ["bucket-overrides"]);
  assert.ok(formatFor("bucket-overrides") > formatFor("id-pages"), "the first builds of format 6 know no overrides");
});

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
