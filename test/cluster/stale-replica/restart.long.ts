/** A restart of a real node must not put its timestamps ahead, where a stale replica's later field would lose to them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import { PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";

test("after a restart, a map's later field wins at a replica that has missed the earlier one", async (t) => {
  // The bound is so far ahead that a restart alone rarely outlasts it.
  const limits = { stampBoundStepMs: 6000, clockSkewMsMax: 24_000, syncIntervalMs: 600_000 };
  const cluster = await startCluster({ limits });
  const through = (id: string) =>
    new MurmurClient({ nodes: [cluster.node(id).url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  const [restarted, stale] = [through("n1"), through("n3")];
  t.after(() => Promise.all([restarted.close(), stale.close(), cluster.stop()]));

  // Only the cluster log tells a starting node of this bucket.
  await restarted.createBucket("orders", { type: "map" });
  await restarted.bucket("orders").editMap("one", { set: { status: "new" } }, { consistency: "ALL" });
  await cluster.drain("n1");
  await cluster.start("n1");

  await cluster.partition(["n1"], ["n3"]);
  await restarted.bucket("orders").editMap("one", { set: { status: "paid" } });
  await stale.bucket("orders").editMap("one", { set: { status: "shipped" } });
  await cluster.heal();
  assert.equal(await stale.bucket("orders").field("one", "status"), "shipped");
});
