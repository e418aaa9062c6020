/**
 * Tombstone collection by real processes while nodes are killed: the deleted rows are removed, and no value comes
 * back.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";

const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);
const LIMITS = { writeAgeMsMax: 1000, hintAgeMsMax: 1000, clockSkewMsMax: 300, tombstoneCollectionIntervalMs: 50 };
const LIVING = "living";

let cluster: ProcessCluster;

before(async () => {
  cluster = await ProcessCluster.create({
    nodes: 3,
    partitions: 8,
    pace: DETECTS_FAILURES,
    lines: [`limits: ${JSON.stringify(LIMITS)}`],
  });
  await cluster.startAll();
  assert.equal((await cluster.put("n1", "b", LIVING, "for ever", "?w=ALL")).status, 204);
});
after(() => cluster.close());

/** The number of rows in each node's store. */
const rowsOfAll = () =>
  Promise.all(
    cluster.ids.map(async (id) => JSON.parse(String((await cluster.call("GET", id, "/v1/cluster")).body)).rows),
  );
/** Answers to a write that meets a node on its way down; the write is repeated. */
const RETRIED = [503, 504];

async function change(at: string, method: "PUT" | "DELETE"): Promise<void> {
  await eachOf(KEYS, 8, async (key) => {
    const path = `/v1/buckets/b/keys/${encodeURIComponent(key)}?w=QUORUM`;
    const ask = () => cluster.call(method, at, path, method === "PUT" ? Buffer.from(key) : undefined);
    const { status } = await eventually(ask, (answer) => !RETRIED.includes(answer.status));
    assert.equal(status, 204);
  });
}

/** Waits until every owner has only the one living row. Then a read at ALL must find no other. */
async function allCollected(): Promise<void> {
  await eventually(rowsOfAll, (rows) => rows.every((count) => count === 1));
  await eachOf(KEYS, 8, async (key) => assert.equal((await cluster.get("n2", "b", key, "?r=ALL")).status, 404));
  assert.equal(String((await cluster.get("n2", "b", LIVING, "?r=ALL")).body), "for ever");
  assert.deepEqual(await rowsOfAll(), [1, 1, 1]);
}

test("tombstones of deletes that an owner missed are collected when it is back, and no value returns", async () => {
  await change("n1", "PUT");
  await cluster.kill("n3");
  await change("n1", "DELETE");
  await cluster.start("n3");
  await cluster.allSeeAll();
  await allCollected();
  const { body } = await cluster.call("GET", "n1", "/metrics");
  assert.match(String(body), /^murmur_tombstones_collected_total [1-9]/m);
  await cluster.kill("n2");
  await cluster.start("n2");
  await cluster.allSeeAll();
  await allCollected();
});
