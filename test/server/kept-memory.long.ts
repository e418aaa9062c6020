/**
 * What a node keeps of a request takes no more memory than its own length. A view or a slice that is kept in place of a
 * `lastingCopy` holds a whole frame or pool, so a hundred short requests of its kind leave many MiB behind.
 */
import assert from "node:assert/strict";
import { existsSync, mkdtempDisposableSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { ClusterNode } from "../../src/testing/test-node.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { encoded, RawClient } from "./redis/harness.js";

const KIB = 1024;
const MIB = 1024 * KIB;
/** If a cache keeps a pool for each round, that is more than twice the growth that is allowed. */
const ROUNDS = 100;
const WARMING_ROUNDS = 20;
const GROWTH_BYTES_MAX = 3 * MIB;
/** A long word that a client sends in one packet with a short command. */
const FILLER = "x".repeat(60 * KIB);

/**
 * This code runs in each node. It uses up Node's pool all the time, as the large reads of other clients would. On SIGUSR2
 * it reports the bytes of all buffers and of all long strings, for which V8 writes a snapshot after a full collection.
 */
const PROBE = `
  const { renameSync } = require("node:fs");
  if (require("node:worker_threads").isMainThread) {
    setInterval(() => { for (let count = 0; count < 3; count++) Buffer.allocUnsafe(Buffer.poolSize / 2 - 8); }, 2).unref();
    process.on("SIGUSR2", () => {
      const file = __dirname + "/" + process.pid;
      renameSync(require("node:v8").writeHeapSnapshot(file + ".part"), file);
    });
  }`;

interface Memory {
  readonly buffers: number;
  readonly strings: number;
}

async function memoryOf({ pid }: ClusterNode, folder: string): Promise<Memory> {
  const file = join(folder, String(pid));
  process.kill(pid as number, "SIGUSR2");
  await eventually(() => existsSync(file));
  const { snapshot, nodes, strings: names } = JSON.parse(readFileSync(file, "utf8"));
  rmSync(file);

  const { node_fields: fields, node_types: types } = snapshot.meta;
  const [typeAt, nameAt, sizeAt] = ["type", "name", "self_size"].map((field) => fields.indexOf(field));
  let buffers = 0;
  let strings = 0;
  for (let at = 0; at < nodes.length; at += fields.length) {
    const bytes = nodes[at + sizeAt];
    if (names[nodes[at + nameAt]] === "system / JSArrayBufferData") buffers += bytes;
    else if (types[0][nodes[at + typeAt]] === "string" && bytes > KIB) strings += bytes;
  }
  return { buffers, strings };
}

type Load = (key: string, round: number) => Promise<unknown>;

function loadsOfClient(db: MurmurClient): Load[] {
  const once = { idempotencyKey: true } as const;
  const agreed = db.bucket("agreed");
  return [
    (key) => db.bucket("plain").put(key, "value"),
    (key) => db.bucket("plain").put("overwritten", key),
    (key) => db.bucket("plain").put(`${key} expires`, "value", { ttl: "1s" }),
    (key) => db.bucket("plain").delete(`${key} deleted`),
    (key) => db.bucket("plain").get(key),
    (key) => db.bucket("carts").put(key, ["book"]),
    (key) => db.bucket("visits").add(key, 1, once),
    () => db.bucket("visits").add("busy", 1, once),
    (key) => db.bucket("tags").addTo(key, "tag", once),
    (key) => db.bucket("profiles").editMap(key, { set: { name: key } }),
    (key) => db.bucket("timelines").put(key, "post", { sort: "1" }),
    (key) =>
      db
        .bucket("timelines")
        .clearCells(`${key} cleared`)
        .then(() => db.bucket("timelines").put(`${key} cleared`, "post", { sort: "1" })),
    (key) => db.bucket("posts").put(key, { tags: [key, "all"] }),
    () =>
      db
        .bucket("posts")
        .index("byTag")
        .find({ equal: ["all"], limit: 5 }),
    (key) => agreed.create(key, "value"),
    (key) => agreed.lock(`${key} lock`, { ttl: "1h" }).then((lock) => lock.release()),
    // The idempotency keys of a busy key move into pages.
    async (key, round) => {
      for (let count = 0; count < 4; count++) await agreed.put(`busy ${round % 4}`, key, once);
    },
    (key) => db.transact({ writes: ["a", "b"].map((end) => ({ bucket: "agreed", key: key + end, value: 1 })) }),
    (key) => db.publish(`news of ${key}`, "message"),
  ];
}

async function send(url: string, options: RequestInit): Promise<void> {
  const response = await fetch(url, options);
  const text = await response.text();
  assert.ok(response.ok, text);
}

function askDynamoDb(url: string, operation: string, request: object): Promise<void> {
  const headers = { "x-amz-target": `DynamoDB_20120810.${operation}`, "content-type": "application/x-amz-json-1.0" };
  return send(url, { method: "POST", headers, body: JSON.stringify({ TableName: "Orders", ...request }) });
}

function loadsOfHttp(url: string): Load[] {
  const put = (bucket: string, key: string, query = "") =>
    send(`${url}/v1/buckets/${bucket}/keys/${encodeURIComponent(key)}${query}`, { method: "PUT", body: "value" });
  return [
    (key) => put("plain", `${key} by HTTP`),
    (key) => put("agreed", `${key} by HTTP`),
    (_key, round) => put("timelines", "by HTTP", `?sort=${round}`),
    (key) => askDynamoDb(url, "PutItem", { Item: { id: { S: key } } }),
    (key) => askDynamoDb(url, "GetItem", { Key: { id: { S: key } }, ConsistentRead: true }),
  ];
}

/** Each command shares its packet with a long one. Some connections stay in a state that keeps words of their commands. */
async function loadsOfRedis(connect: () => Promise<RawClient>): Promise<Load[]> {
  const [writer, merger, scripter] = [await connect(), await connect(), await connect()];
  const [watcher, subscriber, doomed] = [await connect(), await connect(), await connect()];
  await doomed.ask("MULTI");
  const ask = async (client: RawClient, ...commands: string[][]) => {
    const replies = await client.pipeline([...commands, ["PING", FILLER]]);
    assert.deepEqual(
      replies.filter((reply) => typeof reply === "string" && reply.startsWith("-")),
      [],
    );
    return replies;
  };
  return [
    (key) => ask(writer, ["SET", key, "value", "EX", "3600"], ["GET", key], ["HSET", `${key} hash`, key, key]),
    (key) => ask(merger, ["SET", `merged:${key}`, "value"], ["SADD", `merged:${key} set`, key]),
    async (key) => {
      const [sha] = await ask(scripter, ["SCRIPT", "LOAD", `return "${key}"`]);
      await ask(scripter, ["EVALSHA", String(sha), "0"]);
    },
    (key) => ask(watcher, ["WATCH", `${key} watched`]),
    (key) => ask(subscriber, ["SUBSCRIBE", key], ["PSUBSCRIBE", `${key}*`]),
    async (key) =>
      ask(
        await connect(),
        ["CLIENT", "SETNAME", key.replaceAll(" ", "-")],
        ["CLIENT", "SETINFO", "LIB-NAME", "a-library-with-a-long-name"],
      ),
    (key) =>
      doomed.pipeline([
        ["SET", key, "value"],
        ["UNKNOWN", FILLER],
      ]),
    // This client falls silent in a command that follows a very long one.
    async () => {
      const client = await connect();
      client.socket.write(`${encoded(["PING", FILLER.repeat(4)])}*2\r\n$4\r\nPING\r\n$100\r\nthe beginning of a word`);
      await client.next();
    },
  ];
}

test("short requests of all protocols leave no large buffers or strings behind", async (context) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "murmur-memory-"));
  const probe = join(folder.path, "probe.cjs");
  writeFileSync(probe, PROBE);
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --require=${probe}`;
  await using cluster = await startCluster({
    durability: "os",
    partitions: 16,
    redis: { keys: "exact", rules: [{ keys: "merged:*", bucket: "merged" }] },
    buckets: {
      plain: { type: "register", feed: true },
      agreed: { type: "register", writes: "agreed", feed: true },
      posts: { type: "register", indexes: { byTag: ["tags[]"] } },
      carts: { type: "siblings" },
      visits: { type: "counter" },
      tags: { type: "set" },
      profiles: { type: "map" },
      timelines: { type: "row" },
      merged: { type: "redis" },
    },
  }).finally(() => {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  });

  const { url, redisUrl } = cluster.nodes[0] as ClusterNode;
  await using db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 60_000 });
  using connections = new DisposableStack();
  const connect = async () =>
    connections.adopt(await RawClient.to(Number(new URL(redisUrl).port)), ({ socket }) => void socket.destroy());
  await askDynamoDb(url, "CreateTable", {
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    BillingMode: "PAY_PER_REQUEST",
  });
  const loads = [...loadsOfClient(db), ...loadsOfHttp(url), ...(await loadsOfRedis(connect))];
  const memoryAfter = async (from: number, to: number): Promise<Memory[]> => {
    for (let round = from; round < to; round++)
      await Promise.all(loads.map((load) => load(`the key of round ${round}`, round)));
    return Promise.all(cluster.nodes.map((node) => memoryOf(node, folder.path)));
  };

  const before = await memoryAfter(0, WARMING_ROUNDS);
  const after = await memoryAfter(WARMING_ROUNDS, WARMING_ROUNDS + ROUNDS);
  const growthOf = (kind: keyof Memory) =>
    after.reduce((sum, memory, at) => sum + memory[kind] - (before[at] as Memory)[kind], 0);
  const growth = `the buffers of all nodes grew by ${growthOf("buffers")} bytes, and their long strings by ${growthOf("strings")}`;
  context.diagnostic(growth);
  assert.ok(
    before.every(({ buffers, strings }) => buffers > 0 && strings > 0),
    "the snapshots are understood",
  );
  assert.ok(Math.max(growthOf("buffers"), growthOf("strings")) < GROWTH_BYTES_MAX, growth);
});
