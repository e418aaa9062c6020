/** A program that starts before its cluster, and one that stops while its calls are under way. */
import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeCluster, LONG_MS, problem, reply } from "./fake-cluster.js";

let real: OneNode;
before(async () => {
  real = await startOneNode("buckets: { hits: { type: counter }, accounts: { writes: agreed } }");
});
after(() => real.stop());

async function stoppedNode(context: TestContext) {
  const node = (await FakeCluster.start(1)).node("n1");
  const { url, port } = node;
  await node.stop();
  const db = new MurmurClient({ nodes: [url], timeoutMs: LONG_MS, limits: { backoffMs: 0, unavailableRestMs: 0 } });
  context.after(() => Promise.all([db.close(), node.stop()]));
  return { node, db, start: () => node.listen(port) };
}

test("only a call with its own timeout waits for a cluster that is away, and then starts", async (context) => {
  const { node, db, start } = await stoppedNode(context);
  const users = db.bucket("users");
  for (const call of [() => users.get("a"), () => users.getMany(["a"]), () => db.createBucket("users")]) {
    await assert.rejects(call, { code: "connection" });
  }

  const { retries } = db.stats();
  const put = users.put("ada", 1, { timeoutMs: LONG_MS });
  await eventually(() => db.stats().retries > retries + 8);
  node.instead = (_, response) => node.asked.length < 10 && problem(response, 503, "unavailable");
  await start();
  await put;
  assert.equal(node.asked.length, 10);
});

test("a call that waits ends with its time, its signal or its client", async (context) => {
  const { db } = await stoppedNode(context);
  const users = db.bucket("users");
  await assert.rejects(users.put("a", 1, { timeoutMs: 100 }), { code: /connection|timeout/, mayHaveApplied: false });
  await assert.rejects(db.ready({ timeoutMs: 100 }), { code: /connection|timeout/ });
  await assert.rejects(db.ready({ signal: AbortSignal.timeout(20) }), { name: "TimeoutError" });
  const waiting = [db.ready(), db.createBucket("users", { timeoutMs: LONG_MS })];
  await Promise.all([...waiting.map((call) => assert.rejects(call, { code: "closed" })), db.close()]);
});

test("ready waits until a node serves, and does not wait out a refusal", async (context) => {
  const { node, db, start } = await stoppedNode(context);
  node.answersHealth = false;
  node.instead = (_, response) => {
    const serving = node.asked.length === 10;
    return reply(response, serving ? 200 : 503, { serving, waitsFor: "n2" });
  };
  await Promise.all([db.ready(), eventually(() => db.stats().retries > 0).then(start)]);
  assert.equal(node.asked.length, 10);

  node.instead = (_, response) => problem(response, 401, "unauthorized");
  await assert.rejects(db.ready(), { code: "unauthorized" });
  await real.db.ready();
});

test("a drain finishes calls of one and of many requests, and refuses new ones", async () => {
  const db = new MurmurClient({ nodes: [real.url], timeoutMs: LONG_MS, coalesceMs: 20 });
  const [hits, accounts] = [db.bucket("hits"), db.bucket("accounts")];
  const validate = async (value: unknown) => ({ value });
  const checked = db.bucket("users", { schema: { "~standard": { version: 1, vendor: "test", validate } } });
  const calls = [
    ...Array.from({ length: 100 }, () => hits.add("home", 1)),
    accounts.put("first", 1, { version: undefined }),
    accounts.update("ada", async () => (await accounts.get("none")).value ?? 2),
    db.transaction(async (tx) => tx.put("accounts", "eve", (await tx.get("accounts", "eve")).value ?? 3)),
    checked.put("ada", 4),
    db.createBucket("late", { indexes: { byName: ["name"] } }),
  ];
  const closed = db.close({ drain: true, timeoutMs: LONG_MS });
  const later = [hits.add("home", 1), accounts.get("ada"), accounts.update("ada", () => 0), db.ready()];
  await Promise.all([closed, ...calls, ...later.map((call) => assert.rejects(call, { code: "closed" }))]);

  assert.equal((await real.db.bucket("hits").count("home")).value, 100);
  const stored = await real.db.bucket("accounts").getMany(["first", "ada", "eve"]);
  assert.deepEqual(
    stored.map(({ value }) => value),
    [1, 2, 3],
  );
});

test("a drain ends with its time, or with a plain close", async (context) => {
  for (const timeoutMs of [10, 2 ** 30]) {
    const { db } = await stoppedNode(context);
    const cut = assert.rejects(db.bucket("users").get("ada", { timeoutMs: LONG_MS }), { code: "closed" });
    await assert.rejects(db.close({ drain: "yes" as never }), /drain takes true or false/);
    await Promise.all([cut, db.close({ drain: true, timeoutMs }), timeoutMs > 10 && db.close()]);
  }
});
