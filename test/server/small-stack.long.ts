/**
 * Each kind of request at its stated maximum, on nodes with a small stack. A loop whose depth follows its input ends
 * such a node, or fails its request as an internal error.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { RawDynamo, tableNamed } from "./dynamodb/tables-harness.js";
import { lua, RawClient } from "./redis/harness.js";

/** About an eighth of the usual stack. Node.js needs most of it to load the modules. */
const STACK_KIB = 128;
const ITEMS = DEFAULT_LIMITS.batchItemsMax;
const TRANSACTION_KEYS = 100;
const LARGE = Buffer.alloc(500_000, 1).toString("base64");

const times = <Item>(count: number, make: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => make(at));
const distinct = <Item>(items: readonly Item[]): Item[] => [...new Set(items)].sort();
const wrapped = <Inner>(levels: number, inner: Inner, wrap: (inner: Inner) => Inner): Inner =>
  times(levels, () => 0).reduce(wrap, inner);

test("requests of the largest sizes on a small stack", async (context) => {
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --stack-size=${STACK_KIB}`.trim();
  const buckets = {
    plain: { feed: true, indexes: { byN: ["n"] } },
    large: {},
    agreed: { writes: "agreed" },
    counters: { type: "counter" },
    sets: { type: "set" },
    maps: { type: "map" },
    rows: { type: "row" },
  } as const;
  const complaints: string[] = [];
  const log = (line: string) => void (/Maximum call stack/.test(line) && complaints.push(line));
  const cluster = await startCluster({ buckets, redis: true, log }, DETECTS_FAILURES_SLOWLY).finally(() => {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  });
  context.after(() => cluster.stop());
  const { url, redisUrl } = cluster.node("n1");
  const redis = await RawClient.to(Number(new URL(redisUrl).port));
  // A node closes a connection that stays without a first command.
  await redis.ask("PING");
  const dynamo = new RawDynamo(url);

  const send = (path: string, body: object, headers = {}) =>
    fetch(`${url}/v1/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json", ...headers },
    });
  /** The different statuses of a batch's items. */
  const batch = async (body: object, headers = {}): Promise<number[]> => {
    const response = await send("batch", { partial: true, ...body }, headers);
    const { results = [], ...problem } = (await response.json()) as { results?: { status: number }[] };
    assert.equal(results.length, ITEMS, JSON.stringify(problem));
    return distinct(results.map(({ status }) => status));
  };
  /** A small request makes the node divide batches into small slices. */
  const smallRequest = async () => (await fetch(`${url}/v1/buckets/plain/keys/small?r=ONE`)).arrayBuffer();
  const reads = (bucket: string, keys = ITEMS) => ({ reads: times(ITEMS, (at) => ({ bucket, key: `k${at % keys}` })) });
  const writes = (bucket: string, change: (at: number) => object) => ({
    writes: times(ITEMS, (at) => ({ bucket, key: `k${at}`, ...change(at) })),
  });
  const allWrites = [
    writes("plain", (n) => ({ json: { n } })),
    writes("agreed", (n) => ({ json: n })),
    writes("counters", () => ({ op: { add: 1 } })),
    writes("counters", (at) => ({ key: "hot", op: { add: 1 }, idempotencyKey: `id-${at}` })),
    writes("sets", () => ({ op: { add: ["a"] } })),
    writes("maps", () => ({ op: { set: { a: 1 } } })),
    writes("rows", (at) => ({ key: "row", sort: `s${at}`, json: at })),
  ];
  const transaction = { writes: times(TRANSACTION_KEYS, (at) => ({ bucket: "agreed", key: `t${at}`, json: at })) };
  const pages = [
    "buckets/plain/keys?limit=1000",
    "buckets/agreed/keys?limit=1000",
    "buckets/rows/partitions/row?limit=1000",
    "buckets/plain/indexes/byN?limit=1000",
  ];
  const statusOf = async (request: Promise<Response>) => {
    const response = await request;
    await response.arrayBuffer();
    return response.status;
  };
  const pairs = times(ITEMS, (at) => [`r${at}`, "v"]);
  const names = times(ITEMS, (at) => `r${at}`);
  const items = times(TRANSACTION_KEYS, (at) => ({ id: { S: `i${at}` } }));
  const dynamoRequests = {
    BatchWriteItem: { RequestItems: { Items: items.slice(0, 25).map((Item) => ({ PutRequest: { Item } })) } },
    BatchGetItem: { RequestItems: { Items: { Keys: items, ConsistentRead: true } } },
    TransactWriteItems: { TransactItems: items.map((Item) => ({ Put: { TableName: "Items", Item } })) },
    TransactGetItems: { TransactItems: items.map((Key) => ({ Get: { TableName: "Items", Key } })) },
  };
  await dynamo.ok("CreateTable", tableNamed("Items"));

  await context.test("with items that succeed", async () => {
    for (const body of allWrites) {
      await smallRequest();
      assert.ok((await batch(body)).every((status) => status < 300));
    }
    for (const bucket of ["plain", "agreed", "counters"]) assert.deepEqual(await batch(reads(bucket)), [200]);
    assert.equal(await statusOf(send("transaction", transaction)), 200);
    for (const page of pages) await eventually(async () => (await statusOf(fetch(`${url}/v1/${page}`))) === 200);
    await redis.expect([["MSET", ...pairs.flat()], "+OK"], [["EXISTS", ...names], ITEMS]);
    assert.equal((await redis.pipeline(times(ITEMS, () => "INCR hot"))).at(-1), ITEMS);
    const members = times(50_000, (at) => at.toString(36));
    await redis.expect([["SADD", "wide", ...members], members.length], [["SREM", "wide", ...members], members.length]);
    await redis.expect([["EXISTS", ...times(20_000, () => "r0")], 20_000]);
    for (const [operation, input] of Object.entries(dynamoRequests)) await dynamo.ok(operation, input);
  });

  await context.test("with items that are refused at once", async () => {
    for (let at = 0; at < 40; at++) {
      assert.equal(await statusOf(send("batch", { writes: [{ bucket: "large", key: `k${at}`, value: LARGE }] })), 200);
    }
    for (const headers of [{}, {}, { "Murmur-Priority": "background" }]) {
      await smallRequest();
      assert.deepEqual(await batch(reads("large", 40), headers), [200, 413]);
    }
    assert.deepEqual(await batch(writes("agreed", () => ({ json: 0, ifAbsent: true }))), [412]);
    assert.equal(distinct(await redis.pipeline(times(10 * ITEMS, () => "NOSUCH"))).length, 1);
  });

  await context.test("with the deepest input", async () => {
    const json = wrapped<unknown>(50, 1.5, (inner) => [inner]);
    assert.equal(await statusOf(send("batch", { partial: false, writes: [{ bucket: "plain", key: "j", json }] })), 200);
    const op = wrapped<object>(30, { set: { a: 1 } }, (inner) => ({ maps: { m: inner } }));
    assert.equal(await statusOf(send("batch", { partial: false, writes: [{ bucket: "maps", key: "m", op }] })), 200);
    assert.equal(await statusOf(fetch(`${url}/v1/buckets/maps/keys/m`)), 200);
    const passing = { "~standard": { version: 1, vendor: "test", validate: (value: unknown) => ({ value }) } } as const;
    const endless = wrapped<object>(100_000, {}, (inner) => ({ maps: { m: inner } }));
    const db = new MurmurClient(url);
    await assert.rejects(db.bucket("maps").editMap("m", endless), { code: "bad-request" });
    await assert.rejects(db.bucket("plain", { schema: passing }).put("j", endless), { code: "bad-request" });
    await db.close();
    const tables = (levels: number) => lua(`local t = 1 for _ = 1, ${levels} do t = { t } end return t`);
    await redis.expect([tables(900), /^1$/], [tables(100_000), /^-ERR/]);

    const deep = wrapped<object>(31, { N: "1" }, (inner) => ({ L: [inner] }));
    const put = { TableName: "Items", Item: { id: { S: "deep" }, deep } };
    const ExpressionAttributeValues = { ":v": { S: "x" } };
    const where = (ConditionExpression: string) =>
      dynamo.result("PutItem", { ...put, ConditionExpression, ExpressionAttributeValues });
    assert.equal(await where(wrapped(299, "a=:v", (inner) => `NOT(${inner})`)), "ok");
    assert.equal(await where(wrapped(149, "a<>:v", (inner) => `a=:v OR(${inner})`)), "ok");
    assert.match(await where(`${"NOT ".repeat(1020)}a=:v`), /too many operators/);
    assert.match(await where(wrapped(302, "a=:v", (inner) => `(${inner})`)), /redundant parentheses/);
    assert.match(await where(`${wrapped(300, "a", (inner) => `size(${inner})`)}=:v`), /^ValidationException/);
    const UpdateExpression = `SET a=${wrapped(230, ":v", (inner) => `if_not_exists(b,${inner})`)}`;
    const Key = { id: { S: "deep" } };
    const update = { TableName: "Items", Key, ExpressionAttributeValues };
    const grouped = `SET a=${wrapped(302, ":v", (inner) => `(${inner})`)}`;
    assert.match(await dynamo.result("UpdateItem", { ...update, UpdateExpression: grouped }), /redundant/);
    await dynamo.ok("UpdateItem", { ...update, UpdateExpression });
  });

  await context.test("with items that find no replica", async () => {
    await Promise.all([cluster.kill("n2"), cluster.kill("n3")]);
    await eventually(
      async () => (await statusOf(fetch(`${url}/v1/buckets/plain/keys/small?r=QUORUM&timeout=200ms`))) === 503,
    );
    for (const body of [reads("large", 40), reads("plain"), reads("agreed"), ...allWrites]) {
      for (const headers of [{}, { "Murmur-Priority": "background" }]) {
        await smallRequest();
        assert.deepEqual(await batch(body, headers), [503]);
      }
    }
    assert.equal(await statusOf(send("transaction", transaction)), 503);
    for (const page of pages) assert.equal(await statusOf(fetch(`${url}/v1/${page}`)), 503);
    const commands = [["MSET", ...pairs.flat()], ["MGET", ...names], ...times(ITEMS, (at) => `INCR r${at % 10}`)];
    for (const reply of await redis.pipeline(commands)) assert.match(String(reply), /^-[A-Z]+ /);
    for (const [operation, input] of Object.entries(dynamoRequests)) {
      assert.notEqual(await dynamo.result(operation, input), "ok");
    }
  });

  assert.deepEqual(complaints, []);
  assert.equal(cluster.node("n1").state, "running");
});
