/** A node with a small heap survives the deepest and densest JSON, and serves what is valid of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { RawDynamo, tableNamed } from "./dynamodb/tables-harness.js";

const nested = (levels: number) => `${"[".repeat(levels)}${"]".repeat(levels)}`;

test("a node with a heap of 512 MiB survives dense JSON", async (context) => {
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --max-old-space-size=512`.trim();
  const buckets = { plain: {}, docs: { indexes: { byA: ["a"] } } };
  const cluster = await startCluster({ nodes: 1, buckets }).finally(() => {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  });
  context.after(() => cluster.stop());
  const url = cluster.urls[0] as string;
  const send = (method: string, path: string, body: string) =>
    fetch(url + path, { method, body, headers: { "content-type": "application/json" } });

  const db = new RawDynamo(url);
  assert.match(await db.result("BatchWriteItem", `{"RequestItems":${nested(8_000_000)}}`), /deeper than 100 levels/);
  await db.ok("CreateTable", tableNamed("Wide"));
  const attributes = Object.fromEntries(Array.from({ length: 30_000 }, (_, at) => [`a${at}`, { N: "1" }]));
  const Wide = Array.from({ length: 25 }, (_, at) => ({ PutRequest: { Item: { ...attributes, id: { S: `${at}` } } } }));
  assert.equal(await db.result("BatchWriteItem", { RequestItems: { Wide } }), "ok");

  // `JSON.stringify` would write each of these numbers as 0.
  const json = `[${Array(200_000).fill("[-0]").join(",")}]`;
  const writes = ["a", "b", "c", "d"].map((key) => `{"bucket":"plain","key":"${key}","json":${json}}`);
  assert.equal((await send("POST", "/v1/batch", `{"partial":false,"writes":[${writes.join(",")}]}`)).status, 200);
  assert.ok((await (await fetch(`${url}/v1/buckets/plain/keys/d`)).text()) === json);

  assert.equal((await send("PUT", "/v1/buckets/docs/keys/deep", `{"b":${nested(500_000)},"a":7}`)).status, 204);
  const query = `${url}/v1/buckets/docs/indexes/byA?equal=7&values=json`;
  await eventually(async () => (await (await fetch(query)).text()).includes('"key":"deep"'));
});
