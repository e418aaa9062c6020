/** `cluster.reset()`, between the tests of a suite that keeps its cluster and its clients. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CreateTableCommand, DynamoDBClient, PutItemCommand, ScanCommand } from "@aws-sdk/client-dynamodb";
import { Redis } from "ioredis";
import { MurmurClient } from "../../src/client/client.js";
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

  // A reset creates the undeclared bucket, which changes the origin of its type.
  const definitions = async () => (await db.listBuckets()).filter(({ name }) => name !== "undeclared");
  await suitesTest(1);
  const before = await definitions();
  await cluster.reset();
  await suitesTest(2);

  await cluster.kill("n1");
  await cluster.pause("n3");
  await cluster.reset();
  await suitesTest(3);
  assert.deepEqual(await definitions(), before);
});
