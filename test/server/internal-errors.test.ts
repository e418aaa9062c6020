/** An exception while an answer is being made fails that request alone, in each protocol. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Node } from "../../src/core/node/node.js";
import { Turn } from "../../src/core/turn.js";
import { BucketMetrics } from "../../src/server/edge/bucket-metrics.js";
import { Edge } from "../../src/server/edge/edge.js";
import { InternalErrors } from "../../src/server/edge/internal-errors.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { RawDynamo, tableNamed } from "./dynamodb/tables-harness.js";
import { RawClient } from "./redis/harness.js";

let node: OneNode;
before(async () => {
  const buckets = "buckets: { rows: { type: row }, exact: { writes: agreed } }";
  node = await startOneNode(`${buckets}\nredis: { rules: [{ keys: "*", bucket: exact }] }`);
  await node.db.createBucket("users", { feed: true, indexes: { byName: ["name"] } });
});
after(() => node.stop());

function bug(): never {
  throw new TypeError("a bug");
}

async function metric(name: string): Promise<number> {
  const lines = (await (await fetch(`${node.url}/metrics`)).text()).split("\n");
  return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length) ?? 0);
}

const errorsOf = (protocol: string) => metric(`murmur_internal_errors_total{protocol="${protocol}"}`);
const ITEM = { bucket: "exact", key: "k" };
const REQUESTS: readonly (readonly [method: string, path: string, body?: object])[] = [
  ["GET", "/v1/buckets/users/keys/k"],
  ["PUT", "/v1/buckets/users/keys/k", {}],
  ["DELETE", "/v1/buckets/users/keys/k"],
  ["GET", "/v1/buckets/users/keys"],
  ["GET", "/v1/buckets/users/indexes/byName"],
  ["GET", "/v1/buckets/rows/partitions/k"],
  ["DELETE", "/v1/buckets/rows/partitions/k"],
  ["DELETE", "/v1/buckets/rows/partitions/k?clear=true"],
  ["POST", "/v1/batch", { reads: [ITEM] }],
  ["POST", "/v1/transaction", { reads: [ITEM] }],
  ["POST", "/v1/transaction", { writes: [{ ...ITEM, json: 1 }] }],
];

async function assertAllFail(requests: typeof REQUESTS): Promise<void> {
  for (const [method, path, body] of requests) {
    const sent = { method, body: body ? JSON.stringify(body) : null, headers: { "content-type": "application/json" } };
    const response = await fetch(node.url + path, sent);
    const { code, mayHaveApplied } = (await response.json()) as Record<string, unknown>;
    assert.deepEqual([response.status, code, mayHaveApplied], [500, "internal", true], `${method} ${path}`);
  }
}

test("over HTTP and in frames the outcome is unknown, and the request gives back what it took", async (context) => {
  for (const method of ["time", "timeBatch"] as const) context.mock.method(BucketMetrics.prototype, method, bug);
  await assertAllFail(REQUESTS);
  await assert.rejects(node.db.bucket("users").delete("k", { timeoutMs: 30_000 }), { mayHaveApplied: true });
  context.mock.restoreAll();
  const counted = await errorsOf("http");
  assert.ok(counted > REQUESTS.length);

  context.mock.method(Edge.prototype, "unknownBucket", bug);
  context.mock.method(Node.prototype, "hints", bug);
  await assertAllFail([...REQUESTS, ["GET", "/v1/buckets/users/changes"], ["GET", "/v1/hints"]]);
  context.mock.restoreAll();
  context.mock.method(Node.prototype, "features", bug);
  await assertAllFail([["GET", "/v1/buckets/users/changes"]]);
  context.mock.restoreAll();
  assert.equal(await errorsOf("http"), counted + REQUESTS.length + 3);
  assert.deepEqual([await metric("murmur_requests_pending"), await metric("murmur_body_bytes_pending")], [0, 0]);
});

test("a request that fails before the node has begun it gives back its room too", async (context) => {
  for (const method of ["read", "write", "list"] as const) context.mock.method(Node.prototype, method, bug);
  await assertAllFail(REQUESTS.slice(0, 4));
  context.mock.restoreAll();
  assert.deepEqual([await metric("murmur_requests_pending"), await metric("murmur_body_bytes_pending")], [0, 0]);
});

test("a Redis command fails, and its connection and its key go on", async (context) => {
  const client = await RawClient.to(node.port);
  context.after(() => client.socket.destroy());
  const failed = /^-ERR .*a write may have been made/;
  for (const method of ["time", "timeBatch"] as const) context.mock.method(BucketMetrics.prototype, method, bug);
  await client.expect(["SET a 1", failed], ["MSET a 1 b 1", failed], ["KEYS *", failed], ["MULTI", "+OK"]);
  await client.expect(["INCR a", "+QUEUED"], ["EXEC", failed], ["PING", "+PONG"], ["MULTI", "+OK"]);
  context.mock.restoreAll();
  context.mock.method(Edge.prototype, "unknownBucket", bug);
  await client.expect(["SET c 1", failed]);
  context.mock.restoreAll();
  await client.expect(["SET d 1", "+QUEUED"], ["EXEC", /^-EXECABORT/], ["SET a 2", "+OK"], ["GET a", "2"]);
  assert.deepEqual([await errorsOf("redis"), await metric("murmur_requests_pending")], [5, 0]);
});

test("a request of DynamoDB's API fails", async (context) => {
  const db = new RawDynamo(node.url);
  await db.ok("CreateTable", tableNamed("Orders"));
  context.mock.method(Node.prototype, "range", bug);
  assert.match(await db.result("ListTables"), /^InternalServerError/);
  context.mock.restoreAll();
  assert.deepEqual([await db.result("ListTables"), await errorsOf("dynamodb")], ["ok", 1]);
});

test("a bug is logged with its stack, but one that has broken off a turn is thrown on", () => {
  const cluster = new SimCluster({ seed: 1, nodes: 1 });
  const logged: unknown[] = [];
  const errors = new InternalErrors(cluster.meter("n1"), {
    info() {},
    warn: (_, fields) => logged.push(fields?.error),
  });
  const reportOf = (work: () => void) => {
    try {
      work();
    } catch (thrown) {
      return errors.report("http", thrown);
    }
    return undefined;
  };
  const idle = { release() {} };
  const newTurn = () => new Turn({ storage: idle, transport: idle } as never);
  const turn = newTurn();
  assert.equal(reportOf(() => turn.run(() => turn.afterwards(bug)))?.code, "internal");
  assert.match(String(logged), /TypeError: a bug\n +at bug/);
  assert.throws(() => reportOf(() => newTurn().run(bug)), /a bug/);
  assert.throws(() => reportOf(() => turn.run(() => turn.afterwards(() => turn.run(bug)))), /a bug/);
});
