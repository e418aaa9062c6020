/** Real nodes that come back: one with a lost disk becomes ready when it has all data, and one gets its hints. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import type { HintsReport } from "../../src/api/reports/reports.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";

test("a node whose data directory was deleted catches up before it is ready", async () => {
  const other = await ProcessCluster.create({ nodes: 3, pace: DETECTS_FAILURES });
  try {
    await other.startAll();
    const keys = Array.from({ length: 500 }, (_, index) => `key ${index}`);
    await eachOf(keys, 16, async (key) => {
      assert.equal((await other.put("n1", "b", key, `of ${key}`, "?w=ALL&timeout=20s")).status, 204);
    });
    await other.kill("n2");
    rmSync(other.dataOf("n2"), { recursive: true });
    await other.start("n2");
    await other.seesAll("n2");
    await other.kill("n1");
    await other.kill("n3");
    await eachOf(keys, 16, async (key) => {
      assert.equal(String((await other.get("n2", "b", key, "?r=ONE")).body), `of ${key}`);
    });
    await eventually(
      () => other.get("n2", "b", "key 0", "?r=QUORUM&timeout=2s"),
      ({ status }) => status === 503,
    );
  } finally {
    await other.close();
  }
});

test("a node that was killed gets its hints, though the node that kept them was restarted", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3, pace: DETECTS_FAILURES });
  try {
    await cluster.startAll();
    await missAndReturn(cluster);
  } finally {
    await cluster.close();
  }
});

async function missAndReturn(cluster: ProcessCluster): Promise<void> {
  const nodesOfN1 = async (): Promise<{ node: string; state: string }[]> =>
    JSON.parse(String((await cluster.call("GET", "n1", "/v1/cluster")).body)).nodes;
  const hintsOfN1 = async (): Promise<HintsReport> =>
    JSON.parse(String((await cluster.call("GET", "n1", "/v1/hints")).body));
  await cluster.kill("n3");
  await eventually(nodesOfN1, (nodes) => nodes.some(({ node, state }) => node === "n3" && state === "down"));
  const keys = Array.from({ length: 50 }, (_, index) => `hinted ${index}`);
  for (const [index, key] of keys.entries()) {
    const level = index % 2 === 0 ? "QUORUM" : "ANY";
    assert.equal((await cluster.put("n1", "b", key, "missed", `?w=${level}`)).status, 204);
  }
  await cluster.kill("n1", "SIGTERM");
  await cluster.start("n1");
  const [kept] = (await hintsOfN1()).targets;
  assert.ok(kept?.node === "n3" && kept.state === "waiting" && kept.hints >= keys.length, JSON.stringify(kept));
  const flushed = cluster.call("POST", "n1", "/v1/hints/flush");
  await cluster.start("n3");
  assert.deepEqual(JSON.parse(String((await flushed).body)), {
    node: "n1",
    hints: kept.hints,
    left: 0,
    complete: true,
  });
  const { code, out } = await cluster.command(["hints", "--wait"]);
  assert.deepEqual([code, out.match(/nothing to deliver/g)?.length], [0, 3]);
  for (const key of keys) {
    assert.equal(String((await cluster.get("n3", "b", key, "?r=ONE&readRepair=never")).body), "missed", key);
  }
}
