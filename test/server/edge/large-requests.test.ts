/** Large requests at the edge: the room that they leave to small ones, their refusal, and their way through each protocol. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { UNDER_WAY_MAX } from "../../../src/api/wire/request-frames.js";
import { failureBeforeSending } from "../../../src/core/coordinator/requests.js";
import { NO_TIME_DETAIL } from "../../../src/core/node/request-kinds.js";
import { RequestQueue } from "../../../src/core/queue/request-queue.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { startOneNode } from "../../one-node.js";
import { startEdge, type TestEdge } from "../http/harness.js";
import { RawClient } from "../redis/harness.js";

const LARGE = "x".repeat(200_000);
const list = <Item>(length: number, item: (index: number) => Item) => Array.from({ length }, (_, index) => item(index));

function batchOf(edge: TestEdge, items: number) {
  const writes = list(items, (key) => ({ bucket: "users", key: String(key), json: 1 }));
  const headers = { "Content-Type": "application/json" };
  return edge.ask("POST", "/v1/batch", { headers, body: JSON.stringify({ writes }) });
}

test("small requests find room while large ones fill all of it", async (context) => {
  const edge = await startEdge({ limits: { requestsPendingMax: 200 } });
  context.after(() => edge.stop());
  const held: (() => void)[] = [];
  edge.store.held = held;
  const asked = [batchOf(edge, 200)];
  await eventually(() => edge.store.writes.length === 200);
  const { status } = await batchOf(edge, 20);
  asked.push(batchOf(edge, 5), edge.ask("PUT", "/v1/buckets/users/keys/ada", { body: "small" }));
  await eventually(() => edge.store.writes.length === 206);

  edge.store.held = undefined;
  for (const respond of held) respond();
  assert.deepEqual([status, ...(await Promise.all(asked)).map((each) => each.status)], [503, 200, 200, 204]);
});

test("a batch that the queue has refused fails as a whole, and says that nothing was done", async (context) => {
  const edge = await startEdge();
  context.after(() => edge.stop());
  edge.store.writeOutcome = { ok: false, failure: failureBeforeSending("overloaded", "QUORUM", NO_TIME_DETAIL) };
  const { status, json } = await batchOf(edge, 20);
  assert.deepEqual([status, json.code, json.mayHaveApplied], [503, "overloaded", false]);
});

async function realNode(context: TestContext, more = "") {
  const buckets = "buckets: { redis: { type: redis }, rows: { type: row }, orders: { indexes: { byShop: [shop] } } }";
  const node = await startOneNode(`${buckets}\n${more}`);
  const redis = await RawClient.to(node.port);
  context.after(() => {
    redis.socket.destroy();
    return node.stop();
  });
  return { ...node, redis };
}

test("in each protocol, large requests join the queue and small ones do not", async (context) => {
  const { url, db, redis } = await realNode(context);
  const credentials = { accessKeyId: "a", secretAccessKey: "a" };
  const dynamo = new DynamoDB({ endpoint: url, region: "local", credentials });
  context.after(() => dynamo.destroy());
  await dynamo.createTable({
    TableName: "Orders",
    BillingMode: "PAY_PER_REQUEST",
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
  });
  const putItems = (count: number) =>
    dynamo.batchWriteItem({
      RequestItems: { Orders: list(count, (id) => ({ PutRequest: { Item: { id: { S: `${id}` } } } })) },
    });
  const putItem = (text: string) =>
    dynamo.putItem({ TableName: "Orders", Item: { id: { S: "a" }, text: { S: text } } });
  const batch = (count: number) =>
    db.batch({ writes: list(count, (key) => ({ bucket: "b", key: `${key}`, value: 1 })) });
  const put = (body: string) => fetch(`${url}/v1/buckets/b/keys/http`, { method: "PUT", body });
  const pipeline = (count: number) => redis.pipeline(list(count, (key) => `SET k${key} v`));
  const byShop = db.bucket("orders").index("byShop");
  await eventually(() => byShop.find({ equal: [1], limit: 1 }).then(Boolean, () => false));

  const waiters = context.mock.method(RequestQueue.prototype, "waiterFor");
  const joins = async (call: () => Promise<unknown>) => {
    waiters.mock.resetCalls();
    await call();
    // The node's own work, such as counting a new table's items, may join at any time.
    return waiters.mock.calls.some(({ arguments: [{ requester }] }) => requester && !requester.background);
  };
  const pairs: Record<string, (isLarge: boolean) => Promise<unknown>> = {
    batch: (isLarge) => batch(isLarge ? 100 : 10),
    put: (isLarge) => db.bucket("b").put(`${isLarge}`, isLarge ? LARGE : "v"),
    get: async (isLarge) => [await db.bucket("b").get(`${isLarge}`), await db.bucket("b").get(`${isLarge}`)],
    range: (isLarge) => db.bucket("rows").range("row", { limit: isLarge ? 1000 : 20 }),
    query: (isLarge) => byShop.find({ equal: [1], limit: isLarge ? 1000 : 20 }),
    "put over HTTP": (isLarge) => put(isLarge ? LARGE : "v"),
    pipeline: (isLarge) => pipeline(isLarge ? 200 : 10),
    SET: (isLarge) => redis.ask(["SET", `${isLarge}`, isLarge ? LARGE : "v"]),
    BatchWriteItem: (isLarge) => putItems(isLarge ? 25 : 5),
    PutItem: (isLarge) => putItem(isLarge ? LARGE : "v"),
  };
  for (const [name, call] of Object.entries(pairs)) {
    assert.deepEqual([await joins(() => call(false)), await joins(() => call(true))], [false, true], name);
  }
});

test("a Redis connection keeps the order of each key, although some of its commands wait and others do not", async (context) => {
  const { redis } = await realNode(context);
  const commands = list(300, (index) => [`SET k${index % 100} ${index}`, "INCR n", `GET k${index % 100}`]).flat();
  const expected = list(300, (index) => ["+OK", index + 1, `${index}`]).flat();
  const replies = await redis.pipeline([["SET", "k0", LARGE], ...commands]);
  assert.deepEqual(replies, ["+OK", ...expected]);
});

test("a metric and `murmur slow` show that a request has waited", async (context) => {
  const { url, db } = await realNode(context, "limits: { slowRequestMs: 1 }");
  const waitedSeconds = async () =>
    Number(/^murmur_queue_wait_seconds_total (.*)$/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
  const batch = () => db.batch({ writes: list(1000, (key) => ({ bucket: "b", key: `${key}`, value: 1 })) });
  await eventually(async () => {
    await Promise.all(list(3, batch));
    return (await waitedSeconds()) > 0;
  });
  const { stdout } = await murmur(["slow", "--node", url]);
  assert.match(stdout, /batch .* the queue [\d,]+ ms/);
});

test("the node counts the time that a request has waited at its client, in frames too", async (context) => {
  const { url, db } = await realNode(context);
  const put = (waited: string, body: string) =>
    fetch(`${url}/v1/buckets/b/keys/aged?timeout=20s`, { method: "PUT", body, headers: { "Murmur-Waited": waited } });
  const responses = [
    await put("20000", LARGE),
    await put("20000", "small"),
    await put("5", LARGE),
    await put("-1", ""),
  ];
  assert.deepEqual(
    responses.map(({ status }) => status),
    [503, 204, 204, 400],
  );

  const waiters = context.mock.method(RequestQueue.prototype, "waiterFor");
  const batch = () => db.batch({ writes: list(17, (key) => ({ bucket: "b", key: `${key}`, value: 1 })) });
  await eventually(async () => {
    await db.bucket("b").get("k");
    return /^murmur_requests_direct_total [1-9]/m.test(await (await fetch(`${url}/metrics`)).text());
  });
  await Promise.all(list(UNDER_WAY_MAX + 1, batch));
  const ages = waiters.mock.calls.map(({ arguments: [{ requester }] }) => requester?.ageMs ?? 0);
  assert.equal(ages.filter((ageMs) => ageMs > 0).length, 1);
});
