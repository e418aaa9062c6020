/** A fault that ends just before the failure detector's timeout must not take a node down after the cluster is stable. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestNode } from "../../src/testing/test-node.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

/** The timeout then passes while the first ping after the fault, or its response, is under way. */
const DISTANCE_MS = 400;
const FAULT_MS = (DETECTS_FAILURES_SLOWLY.peerSilenceMsMax as number) - DISTANCE_MS;

test("after heal, no node counts as down for its silence during the partition", async (context) => {
  const nodes = [
    { id: "n1", datacenter: "east" },
    { id: "n2", datacenter: "west" },
  ];
  const cluster = await startCluster({ nodes, distanceMs: DISTANCE_MS }, DETECTS_FAILURES_SLOWLY);
  context.after(() => cluster.stop());
  const node = cluster.node("n1") as TestNode;
  const { url } = node;
  const lostPeers = async () => /^murmur_peers_lost_total.*/m.exec(await (await fetch(`${url}/metrics`)).text())?.[0];

  await cluster.partition(["n1"], ["n2"]);
  await eventually(async () => (await node.look()).some(({ unansweredMs = 0 }) => unansweredMs >= FAULT_MS));
  await cluster.heal();

  const lostBefore = await lostPeers();
  const response = await fetch(`${url}/v1/buckets/b/keys/k?w=ALL`, { method: "PUT", body: "value" });
  assert.deepEqual([response.status, await lostPeers()], [204, lostBefore]);
});
