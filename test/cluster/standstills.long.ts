/** Writes of all protocols that lie in the sockets of a real node while it is suspended. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { after, before, type TestContext, test } from "node:test";
import { connect as connectTls } from "node:tls";
import { DynamoDBClient, PutItemCommand } from "@aws-sdk/client-dynamodb";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { makeAuthority, makeCertificate } from "../certificates.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { RawDynamo, tableNamed } from "../server/dynamodb/tables-harness.js";
import { encoded, folderFor, nodeFor, RawClient } from "../server/redis/harness.js";

const SILENCE_MS = 3000;
const PACE = { ...DETECTS_FAILURES, peerSilenceMsMax: SILENCE_MS, headersDeadlineMs: 3 * PATIENCE_MS };

let cluster: TestCluster;
let db: MurmurClient;
before(async () => {
  const buckets = { seats: { writes: "agreed" }, visits: { type: "counter" }, rows: { type: "row" } } as const;
  cluster = await startCluster({ redis: "exact", buckets }, PACE);
  db = new MurmurClient({ nodes: [cluster.node("n2").url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
  await new RawDynamo(cluster.node("n2").url).ok("CreateTable", tableNamed("Items"));
});
after(() => db.close().then(() => cluster.stop()));

const portOf = (node: string, of = cluster) => Number(new URL(of.node(node).url).port);

/** Suspends n1 for a standstill. `atStart` and `atEnd` fill its sockets. */
async function standStill(atStart: () => unknown, atEnd: () => unknown = () => {}, of = cluster): Promise<void> {
  await of.pause("n1");
  await atStart();
  const untilMs = performance.now() + 1.25 * SILENCE_MS;
  await eventually(() => performance.now() > untilMs);
  await atEnd();
  await of.heal();
}

async function redisAt(context: TestContext, node: string, of = cluster): Promise<RawClient> {
  const client = await RawClient.to(portOf(node, of));
  context.after(() => client.socket.destroy());
  await client.expect(["PING", "+PONG"]);
  return client;
}

class RawHttp {
  readonly socket: Socket = connect(portOf("n1"), "127.0.0.1").on("error", () => {});
  private text = "";

  constructor(context: TestContext) {
    this.socket.setEncoding("latin1").on("data", (text: string) => {
      this.text += text;
    });
    context.after(() => this.socket.destroy());
  }

  send(
    method: string,
    path: string,
    body = "",
    headers: Readonly<Record<string, string | number>> = {},
  ): Promise<this> {
    const all = { Host: "localhost", "Content-Type": "application/json", "Content-Length": body.length, ...headers };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    return new Promise((sent) =>
      this.socket.write(`${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n${body}`, () => sent(this)),
    );
  }

  /** The statuses of the next responses. There are fewer if the connection ends. */
  async statuses(count = 1): Promise<number[]> {
    const found = () => Array.from(this.text.matchAll(/HTTP\/1\.1 (\d{3}) /g), ([, status]) => Number(status));
    await eventually(() => found().length >= count || this.socket.closed);
    const statuses = found();
    this.text = "";
    return statuses;
  }
}

test("each kind of write over HTTP is refused, on an open connection or one that was not accepted yet", async (context) => {
  await db.bucket("rows").put("k", 1, { sort: "a" });
  const item = { TableName: "Items", Item: { id: { S: "late" } } };
  const dynamo = (operation: string) => ({ "X-Amz-Target": `DynamoDB_20120810.${operation}` });
  const writes = (bucket: string) => JSON.stringify({ writes: [{ bucket, key: "late", json: 1 }] });
  const requests: Parameters<RawHttp["send"]>[] = [
    ["PUT", "/v1/buckets/plain/keys/late", "1"],
    ["PUT", "/v1/buckets/seats/keys/late", "1"],
    ["PUT", "/v1/buckets/seats/keys/late", "1", { "Murmur-Sent": (Date.now() + 3_600_000) * 1000 }],
    ["POST", "/v1/buckets/visits/keys/late", '{"add":1}'],
    ["DELETE", "/v1/buckets/rows/keys/k?sort=a"],
    ["DELETE", "/v1/buckets/rows/partitions/k?from=a"],
    ["POST", "/v1/batch", writes("plain")],
    ["POST", "/v1/transaction", writes("seats")],
    ["POST", "/v1/publish?channel=news", "1"],
    ["POST", "/", JSON.stringify(item), dynamo("PutItem")],
    ["POST", "/", JSON.stringify({ TransactItems: [{ Put: item }] }), dynamo("TransactWriteItems")],
  ];
  const open = requests.map(() => new RawHttp(context));
  for (const each of open) await (await each.send("GET", "/health/ready")).statuses();

  const unaccepted: RawHttp[] = [];
  await standStill(async () => {
    for (const [index, request] of requests.entries()) await open[index]?.send(...request);
    for (let round = 0; round < 8; round++)
      for (const request of requests) unaccepted.push(await new RawHttp(context).send(...request));
  });

  for (const [index, each] of [...open, ...unaccepted].entries())
    assert.deepEqual(await each.statuses(), [503], String(requests[index % requests.length]));
  for (const bucket of ["plain", "seats", "visits"]) assert.equal(await db.bucket(bucket).exists("late"), false);
  assert.equal(await db.bucket("rows").exists("k", { sort: "a" }), true);
  assert.deepEqual(
    await new RawDynamo(cluster.node("n2").url).ok("GetItem", { TableName: "Items", Key: item.Item }),
    {},
  );
  assert.deepEqual(await (await (open[0] as RawHttp).send(...(requests[0] as ["PUT", string]))).statuses(), [204]);
});

test("reads, fresh writes, and later writes on idle connections are served", async (context) => {
  const [idle, reading, dated] = [new RawHttp(context), new RawHttp(context), new RawHttp(context)];
  await (await idle.send("GET", "/health/ready")).statuses();
  const [idleRedis, readingRedis] = [await redisAt(context, "n1"), await redisAt(context, "n1")];
  let replies: Promise<unknown> | undefined;
  await standStill(
    () => {
      replies = readingRedis.pipeline(["PING", "ECHO a"]);
      return reading.send("GET", "/v1/buckets/plain/keys/none");
    },
    () => dated.send("PUT", "/v1/buckets/plain/keys/fresh", "1", { "Murmur-Sent": Date.now() * 1000 }),
  );

  assert.deepEqual([await reading.statuses(), await dated.statuses(), await replies], [[404], [204], ["+PONG", "a"]]);
  assert.deepEqual(await (await idle.send("PUT", "/v1/buckets/plain/keys/idle", "1")).statuses(), [204]);
  for (const client of [idleRedis, readingRedis]) await client.expect(["SET idle 1", "+OK"]);
});

test("a large write before the standstill does not make the next one on its connection late", async (context) => {
  const large = "x".repeat(200_000);
  const [http, redis] = [new RawHttp(context), await redisAt(context, "n1")];
  assert.deepEqual(await (await http.send("PUT", "/v1/buckets/plain/keys/upload", `"${large}"`)).statuses(), [204]);
  await redis.expect([["SET", "upload", large], "+OK"]);
  const reading = new RawHttp(context);
  await standStill(() => reading.send("GET", "/v1/buckets/plain/keys/none"));
  await reading.statuses();

  await http.send("PUT", "/v1/buckets/plain/keys/upload", "1");
  assert.deepEqual([await redis.ask("SET upload 1"), await http.statuses()], ["+OK", [204]]);
});

test("no write of Redis undoes a later one, although its connection is still open", async (context) => {
  const other = await redisAt(context, "n2");
  const pipelines = [
    ["SET user first"],
    ["GET user", "DEL user"],
    ["MURMUR.WITH w=QUORUM SET user first"],
    ["MULTI", "SET user first", "EXEC"],
    [["EVAL", "return redis.call('SET', KEYS[1], 'first')", "1", "user"]],
    ["FLUSHDB"],
  ];
  const clients = await Promise.all(pipelines.map(() => redisAt(context, "n1")));
  let replies: Promise<unknown[]>[] = [];
  await standStill(
    () => {
      replies = clients.map((client, index) => client.pipeline(pipelines[index] as string[]));
    },
    () => eventually(async () => (await other.ask("SET user last")) === "+OK"),
  );

  assert.deepEqual(
    await Promise.all(replies),
    pipelines.map((commands) => commands.map(() => "closed")),
  );
  await other.expect(["GET user", "last"]);
});

test("a late EXEC after WATCH fails as after a change, because a new connection would not watch", async (context) => {
  const client = await redisAt(context, "n1");
  await client.expect(["WATCH watched", "+OK"]);
  let replies: Promise<unknown> | undefined;
  await standStill(() => {
    replies = client.pipeline(["MULTI", "SET watched 1", "EXEC"]);
  });
  assert.deepEqual(await replies, ["+OK", "+QUEUED", null]);
  await client.expect(["EXISTS watched", 0]);
});

test("a write behind a long pipeline is refused, however late its client reads the replies", async (context) => {
  const other = await redisAt(context, "n2");
  const large = "x".repeat(500_000);
  await other.expect([["SET", "large", large], "+OK"]);
  await db.bucket("plain").put("large", large);
  const [redis, http] = [await redisAt(context, "n1"), new RawHttp(context)];
  await once(http.socket, "connect");
  for (const { socket } of [redis, http]) socket.pause();

  await standStill(() => {
    const reads = encoded(["GET", "large"]).repeat(100) + encoded(["ECHO", "x".repeat(1000)]).repeat(1000);
    redis.socket.write(reads + encoded(["SET", "behind", "1"]));
    for (let count = 0; count < 50; count++) void http.send("GET", "/v1/buckets/plain/keys/large");
    for (let count = 0; count < 300; count++)
      void http.send("GET", "/health/ready", "", { "X-Fill": "x".repeat(1000) });
    void http.send("PUT", "/v1/buckets/plain/keys/behind", "1");
  });
  const untilMs = performance.now() + SILENCE_MS;
  await eventually(() => performance.now() > untilMs);
  for (const { socket } of [redis, http]) socket.resume();

  await redis.closed;
  assert.equal((await http.statuses(351)).at(-1), 503);
  await other.expect(["EXISTS behind", 0]);
  assert.equal(await db.bucket("plain").exists("behind"), false);
});

test("ioredis, the AWS SDK and our client send their writes again, and each increment counts once", async (context) => {
  const { url } = cluster.node("n1");
  const redis = new Redis(portOf("n1")).on("error", () => {});
  const credentials = { accessKeyId: "any", secretAccessKey: "any" };
  const sdk = new DynamoDBClient({ endpoint: url, region: "local", credentials });
  const own = new MurmurClient({ nodes: [url], onlyGivenNodes: true, timeoutMs: 3 * PATIENCE_MS });
  context.after(() => Promise.all([redis.disconnect(), sdk.destroy(), own.close()]));
  await own.bucket("visits").add("own", 1);

  // The node is suspended in the middle of these.
  const increments = Array.from({ length: 3000 }, () => redis.incr("count"));
  const outcomes = Promise.allSettled(increments);
  await increments[10];
  let calls: Promise<unknown>[] = [];
  await standStill(() => {
    calls = [
      redis.pipeline().get("count").incr("piped").exec(),
      redis.multi().incr("piped").exec(),
      sdk.send(new PutItemCommand({ TableName: "Items", Item: { id: { S: "sdk" } } })),
      ...Array.from({ length: 100 }, () => own.bucket("visits").add("own", 1)),
    ];
  });
  await Promise.all(calls);

  const counts = (await outcomes).flatMap((outcome) => (outcome.status === "fulfilled" ? outcome.value : []));
  const unknown = (await outcomes).filter(
    (each) => each.status === "rejected" && /may have been applied/.test(each.reason),
  );
  const count = Number(await redis.get("count"));
  assert.equal(new Set(counts).size, counts.length);
  assert.ok(
    count >= counts.length && count <= counts.length + unknown.length,
    `${count} after ${counts.length} replies`,
  );
  assert.ok(counts.length > 2500, "only the commands that had begun may fail");
  assert.deepEqual([await redis.get("piped"), (await db.bucket("visits").count("own")).value], ["2", 101]);
});

test("node-redis, which resends nothing, gets an error and goes on", async (context) => {
  const redis = await createClient({ socket: { port: portOf("n1") } })
    .on("error", () => {})
    .connect();
  context.after(() => redis.destroy());
  let outcome: Promise<unknown> | undefined;
  await standStill(() => {
    outcome = redis.incr("once").catch(() => "failed");
  });
  assert.deepEqual([await outcome, await redis.incr("once")], ["failed", 1]);
});

test("a node without peers makes the writes that have waited, but no FLUSHDB", async (context) => {
  const alone = await startCluster({ nodes: 1, redis: "exact" }, PACE);
  context.after(() => alone.stop());
  const client = await redisAt(context, "n1", alone);
  let replies: Promise<unknown[]> | undefined;
  const send = () => {
    replies = client.pipeline(["INCR a", "FLUSHDB", "GET a"]);
  };
  await standStill(send, () => {}, alone);
  assert.match(String(await replies), /^1,-(PIPELINED )?TRYAGAIN .*stood still.*,1$/);
});

test("behind TLS too, only the input that has waited is late", async (context) => {
  const folder = folderFor(context);
  await makeAuthority(folder);
  const tls = await makeCertificate(folder, "n1");
  const { port } = await nodeFor(
    context,
    `security: ${JSON.stringify({ tls })}\nlimits: { peerSilenceMsMax: ${SILENCE_MS} }`,
  );
  const open = async () => {
    const client = new RawClient(connectTls({ port, host: "127.0.0.1", ca: readFileSync(tls.ca) }));
    context.after(() => client.socket.destroy());
    await client.expect(["FLUSHDB", "+OK"]);
    return client;
  };
  const [waiting, idle] = [await open(), await open()];

  // The node runs in this process.
  const reply = waiting.ask("FLUSHDB");
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.25 * SILENCE_MS);
  assert.match(String(await reply), /^-TRYAGAIN .*stood still/);
  await idle.expect(["PING", "+PONG"], ["FLUSHDB", "+OK"]);
  await open();
});
