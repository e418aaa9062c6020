/** `cluster.reset()`, between the tests of a suite that keeps its cluster and its clients. */
import assert from "node:assert/strict";
import http from "node:http";
import { syncBuiltinESMExports } from "node:module";
import { Socket } from "node:net";
import { test } from "node:test";
import timers from "node:timers";
import timerPromises from "node:timers/promises";
import { CreateTableCommand, DynamoDBClient, PutItemCommand, ScanCommand } from "@aws-sdk/client-dynamodb";
import { Redis } from "ioredis";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

test("a reset ends all faults, and leaves buckets of every origin empty, with their definitions", async (context) => {
  const buckets = { declared: { feed: true, indexes: { byName: ["name"] } } };
  const cluster = await startCluster({ buckets, redis: "exact", tokens: { app: ["admin"] } }, DETECTS_FAILURES);
  context.after(() => cluster.stop());
  const token = cluster.tokens.app as string;
  const db = new MurmurClient({ nodes: cluster.urls, token, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const redis = new Redis(cluster.redisUrl, { password: token });
  // Its node is down for a while, and it connects again by itself.
  redis.on("error", () => {});
  context.after(() => redis.disconnect());
  const credentials = { accessKeyId: token, secretAccessKey: "unused" };
  const dynamo = new DynamoDBClient({ endpoint: cluster.urls[0] as string, region: "local", credentials });
  context.after(() => dynamo.destroy());
  await cluster.reset();

  await db.createBucket("agreed", { writes: "agreed", ttl: "1h", feed: true, indexes: { byTag: ["tags[]", "-at"] } });
  await db.createBucket("counts", { type: "row", cells: "counter", consistency: { write: "ALL" } });
  await db.createBucket("hits", { type: "counter", coalesce: "5ms" });
  await db.createBucket("stamped", { clientStamps: true, hedge: { after: "p99", budgetPercent: 7 } });
  await db.alterBucket("agreed", { ttl: "2h" });
  await db.alterBucket("declared", { hedge: "never" });
  await db.createIndex("declared", "byAge", ["age"]);
  const TableName = "Orders";
  await dynamo.send(
    new CreateTableCommand({
      TableName,
      BillingMode: "PAY_PER_REQUEST",
      AttributeDefinitions: [
        { AttributeName: "user", AttributeType: "S" },
        { AttributeName: "number", AttributeType: "N" },
      ],
      KeySchema: [
        { AttributeName: "user", KeyType: "HASH" },
        { AttributeName: "number", KeyType: "RANGE" },
      ],
    }),
  );

  /** A test of the suite, which passes only in an empty cluster. */
  async function suitesTest(round: number): Promise<void> {
    for (const name of ["declared", "undeclared", "agreed", "counts"]) {
      assert.deepEqual((await db.bucket(name).keys({ consistency: "QUORUM" })).keys, [], name);
    }
    assert.equal((await dynamo.send(new ScanCommand({ TableName, ConsistentRead: true }))).Count, 0);
    await dynamo.send(new PutItemCommand({ TableName, Item: { user: { S: "ada" }, number: { N: `${round}` } } }));
    assert.equal(await redis.incr("visits"), 1);

    await db.bucket("undeclared").put("ada", round, { consistency: "ALL" });
    await db.bucket("declared").put(`ada-${round}`, { name: "Ada", age: 36 });
    await db.bucket("agreed").put("ada", { tags: ["new"], at: round }, { fence: 10 - round });
    const counted = await db.bucket("counts").add("ada", round, { sort: "likes", idempotencyKey: "event-1" });
    assert.equal(counted.value, round);
    for (const [bucket, index] of [
      ["declared", "byName"],
      ["declared", "byAge"],
      ["agreed", "byTag"],
    ] as const) {
      assert.equal((await db.bucket(bucket).index(index).find()).items.length, 1, index);
    }
  }

  await suitesTest(1);
  const before = await db.listBuckets();
  await cluster.reset();
  await suitesTest(2);

  await cluster.kill("n1");
  await cluster.pause("n3");
  await cluster.reset();
  await suitesTest(3);
  assert.deepEqual(await db.listBuckets(), before);
});

test("a reset changes only the contents of buckets", async (context) => {
  const cluster = await startCluster({ buckets: { declared: { feed: true }, switched: {} } });
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  context.after(() => cluster.stop());

  await context.test("the readers of all feeds go on, and locks are free", async () => {
    await db.createBucket("created", { feed: true });
    await db.createBucket("agreed", { feed: true, writes: "agreed" });
    await db.createBucket("locks", { writes: "agreed" });
    await db.bucket("written").put("first", 0);
    for (const name of ["switched", "written"]) await db.alterBucket(name, { feed: true });
    const names = ["declared", "created", "agreed", "switched", "written"];
    const mirrors = names.map(() => new Set<string>());
    const follow = async (name: string, index: number) => {
      for await (const change of db.bucket(name).changes({ after: "start" })) {
        if (change.kind === "reset") mirrors[index]?.clear();
        if (change.kind !== "put") continue;
        mirrors[index]?.add(change.key);
        if (change.key === "last") return;
      }
    };
    const holders: MurmurClient[] = [];
    const runSuite = async () => {
      for (const key of ["first", "second", "last"]) {
        if (key !== "first") await cluster.reset();
        const holder = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
        holders.push(holder);
        await holder.bucket("locks").lock("job", { ttl: "1h", waitMs: 0 });
        await Promise.all(names.map((name) => db.bucket(name).put(key, 1)));
        await eventually(() => mirrors.every((mirror) => mirror.has(key) && mirror.size === 1));
      }
    };
    await Promise.all([...names.map(follow), runSuite()]);
    for (const holder of holders) await holder.close();
  });

  await context.test("a bucket that was only written to can still be created, or dropped", async () => {
    for (const name of ["expiring", "retyped", "dropped"]) await db.bucket(name).put("ada", 1);
    await cluster.reset();
    for (const name of ["expiring", "dropped"]) await db.bucket(name).put("ada", 2);

    await db.createBucket("expiring", { ttl: "1h" });
    assert.equal((await db.bucket("expiring").get("ada", { consistency: "ALL" })).value, 2);
    await db.createBucket("retyped", { type: "counter" });
    assert.equal((await db.bucket("retyped").add("ada", 5)).value, 5);
    await db.dropBucket("dropped");
    await assert.rejects(db.bucket("dropped").get("ada"), { code: "bucket-dropped" });
  });
});

test("a cluster starts and is reset without anything that tests replace", async (context) => {
  const replacing = async <Result>(work: () => Promise<Result>): Promise<Result> => {
    const refuse = () => assert.fail("a mock was called");
    for (const name of ["fetch", "setTimeout", "URL"] as const) context.mock.method(globalThis, name, refuse);
    context.mock.method(http, "request", refuse);
    context.mock.method(Socket.prototype, "connect", refuse);
    context.mock.method(timers, "setTimeout", refuse);
    context.mock.method(timerPromises, "setTimeout", refuse);
    syncBuiltinESMExports();
    return work().finally(() => {
      context.mock.restoreAll();
      syncBuiltinESMExports();
    });
  };
  const cluster = await replacing(() => startCluster({ nodes: 1, buckets: { orders: { feed: true } } }));
  context.after(() => cluster.stop());
  const options = { nodes: cluster.urls, timeoutMs: PATIENCE_MS };
  const writer = new MurmurClient(options);
  await writer.bucket("orders").put("17", "tea");
  await writer.close();

  await replacing(() => cluster.reset());
  const reader = new MurmurClient(options);
  context.after(() => reader.close());
  assert.deepEqual((await reader.bucket("orders").keys()).keys, []);
});
