/** Nodes with lower limits than the client's defaults: refused requests are repeated within these limits, and later ones keep to them. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { afterEach, beforeEach, test } from "node:test";
import type { MurmurClient } from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { type Asked, CONTEXT, FakeCluster, type FakeNode, problem, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

const TIMEOUT_MS_MAX = 1000;
const ITEMS_MAX = 3;

let cluster: FakeCluster;
let world: SimWorld;
let db: MurmurClient;

beforeEach(async () => {
  cluster = await FakeCluster.start(1);
  for (const node of cluster.nodes) node.instead = answer;
  world = new SimWorld();
  db = world.client({ nodes: cluster.urls, limits: { attemptsMax: 2, sumRequestsMax: 1, unavailableRestMs: 0 } });
});
afterEach(async () => {
  await db.close();
  await cluster.stop();
});

/** Responds as a node with these limits in its cluster file. */
function answer(asked: Asked, response: ServerResponse): boolean {
  const { method, query, body } = asked;
  const batch = method === "POST" ? JSON.parse(String(body)) : undefined;
  const timeoutMs = batch?.timeoutMs ?? Number.parseInt(query.get("timeout") ?? "", 10);
  if (timeoutMs > TIMEOUT_MS_MAX) {
    return problem(response, 400, "bad-request", { limits: { requestDeadlineMsMax: TIMEOUT_MS_MAX } });
  }
  if (batch === undefined) return method === "GET" && asked.path.endsWith("/keys") ? page(response) : false;
  const { reads = [], writes = [] } = batch;
  if (reads.length + writes.length > ITEMS_MAX) {
    return problem(response, 413, "too-large", { limits: { batchItemsMax: ITEMS_MAX } });
  }
  const value = Buffer.from('{"value":1}').toString("base64");
  const changed = { status: 200, value, contentType: "application/json", context: CONTEXT };
  return reply(response, 200, { results: [...reads, ...writes].map(() => changed) });
}

function page(response: ServerResponse): true {
  return reply(response, 200, { keys: [], next: null });
}

test("the first call is repeated with the longest timeout that the node accepts, and later calls keep to it", async () => {
  const users = db.bucket("users");
  await users.put("ada", 1);
  await users.get("ada", { timeoutMs: 300_000 });
  await users.keys({ timeoutMs: 300_000 });
  await db.batch({ reads: [{ bucket: "users", key: "ada" }] });
  assert.deepEqual(
    cluster.asked.map(({ method }) => method),
    ["PUT", "PUT", "GET", "GET", "POST"],
  );
  const told = cluster.asked.slice(1, 4).map(({ query }) => query.get("timeout"));
  assert.deepEqual(told, Array(3).fill(`${TIMEOUT_MS_MAX}ms`));
});

test("concurrent calls are repeated too, and so are those that are not about a single key", async () => {
  const users = db.bucket("users");
  await Promise.all([users.get("a"), users.get("b"), users.keys(), users.keys()]);
  assert.equal(cluster.asked.length, 8);
});

test("after a while, the client tries again without the learned limit", async () => {
  await db.bucket("users").put("ada", 1);
  world.pass(CLIENT_LIMITS.refreshMs);
  for (const node of cluster.nodes) node.instead = () => false;
  await db.bucket("users").put("ada", 1);
  assert.match(cluster.asked.at(-1)?.query.get("timeout") ?? "", /^19\d\dms$/);
});

test("if a node refuses even requests within its limits, the retries end", async () => {
  for (const node of cluster.nodes) {
    node.instead = (_asked, response) =>
      problem(response, 400, "bad-request", { limits: { requestDeadlineMsMax: 1900 - 100 * cluster.asked.length } });
  }
  await assert.rejects(db.bucket("users").put("ada", 1), { name: "BadRequestError" });
  assert.equal(cluster.asked.length, 2);
  await assert.rejects(db.bucket("users").keys(), { name: "BadRequestError" });
  assert.equal(cluster.asked.length, 4);
});

test("increments are sent in batches that are small enough for the node", async () => {
  const increments = Array.from({ length: 7 }, (_, index) => [`page ${index}`, 1] as const);
  const sizes = () => cluster.asked.map(({ body }) => JSON.parse(String(body)).writes.length);
  const timeoutMs = TIMEOUT_MS_MAX;
  const results = await db.bucket("hits").addMany(increments, { timeoutMs });
  assert.deepEqual(
    results.map(({ ok }) => ok),
    Array(7).fill(true),
  );
  assert.deepEqual(sizes(), [7, 3, 3, 1]);
  world.pass(CLIENT_LIMITS.refreshMs);
  for (const node of cluster.nodes) node.asked.length = 0;
  const summed = db.bucket("hits", { coalesceMs: 1 });
  await world.passing(1, Promise.all(increments.map(([key, by]) => summed.add(key, by, { timeoutMs }))));
  assert.deepEqual(sizes().sort(), [1, 3, 3, 7]);
  await assert.rejects(db.batch({ reads: increments.map(([key]) => ({ bucket: "hits", key })), timeoutMs }), {
    name: "BadRequestError",
    code: "too-large",
  });
});

test("if the first attempt may have been applied, increments are not sent again in smaller batches", async () => {
  const named = { timeoutMs: TIMEOUT_MS_MAX, idempotencyKey: true } as const;
  const increments = Array.from({ length: 4 }, (_, index) => [`page ${index}`, 1] as const);
  const summed = db.bucket("hits", { coalesceMs: 1 });
  for (const call of [
    async () => (await db.bucket("hits").addMany(increments, named)).map((each) => (each.ok ? undefined : each.error)),
    async () => {
      const all = await world.passing(1, Promise.allSettled(increments.map(([key, by]) => summed.add(key, by, named))));
      return all.map((each) => (each.status === "rejected" ? each.reason : undefined));
    },
  ]) {
    world.pass(CLIENT_LIMITS.refreshMs);
    const [node] = cluster.nodes as [FakeNode];
    node.asked.length = 0;
    node.instead = (asked, response) =>
      node.asked.length === 1 ? response.destroy() !== undefined : answer(asked, response);
    for (const error of await call()) assert.deepEqual([error?.code, error?.mayHaveApplied], ["too-large", true]);
    assert.equal(node.asked.length, 2);
  }
});
