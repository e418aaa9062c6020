/** Iterators before nodes that are silent or fail, and what a watch keeps while its caller is away. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { forgetWarnings } from "../../src/client/checks/option-checks.js";
import { BACKLOG_MAX, Backlog } from "../../src/client/feed/backlog.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { FakeCluster, reply } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

async function setUp(context: TestContext) {
  const cluster = await FakeCluster.start(1);
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls });
  context.after(() => db.close().then(() => cluster.stop()));
  return { node: cluster.node("n1"), world, bucket: db.bucket("orders") };
}

test("return() ends each iterator while it waits for a node", async (context) => {
  const { node, world, bucket } = await setUp(context);
  node.instead = () => true;
  const iterators = [
    bucket.changes(),
    bucket.watch("a"),
    bucket.index("byName").each(),
    bucket.eachKey(),
    bucket.eachCell("a"),
  ];
  for (const [index, iterator] of iterators.entries()) {
    const pending = iterator.next();
    await eventually(() => node.asked.length > index);
    await iterator.return();
    assert.deepEqual(await pending, { done: true, value: undefined });
    assert.deepEqual(world.timers, []);
  }
});

test("the request for now keeps the process alive only for a loop, and no later one hides its failure", async (context) => {
  const { node, world, bucket } = await setUp(context);
  node.instead = () => true;
  const [closed, failed] = [0, 1].map(() => bucket.changes({ after: "now", timeoutMs: 1000, reset: false }));
  await eventually(() => node.asked.length === 2);
  assert.deepEqual(world.timers, []);

  const pending = closed?.next();
  assert.equal(world.timers.length, 1);
  await closed?.return();
  assert.deepEqual([await pending, world.timers], [{ done: true, value: undefined }, []]);

  world.pass(1000);
  await assert.rejects(async () => failed?.next(), { code: "timeout" });
});

test("a loop whose request for now has met an outage begins with a reset", async (context) => {
  const { node, world, bucket } = await setUp(context);
  node.instead = () => true;
  const reported: string[] = [];
  const feed = bucket.changes({ after: "now", timeoutMs: 1000, onError: ({ code }) => void reported.push(code) });
  await eventually(() => node.asked.length === 1);
  world.pass(1000);

  node.instead = (_asked, response) => reply(response, 200, { changes: [{ kind: "reset" }], next: "c", lagMs: 0 });
  assert.equal((await feed.next()).value?.kind, "reset");
  assert.equal(node.asked.at(-1)?.query.get("after"), "start");
  assert.deepEqual(reported, ["timeout"]);
  await feed.return();
});

test("a stream of the changes from now waits through an outage", async (context) => {
  const { node, world, bucket } = await setUp(context);
  node.instead = (_asked, response) => reply(response, 503, { code: "unavailable", detail: "too few nodes" });
  const reported: string[] = [];
  const stream = Readable.from(bucket.changes({ after: "now", onError: ({ code }) => void reported.push(code) }));
  stream.on("error", () => reported.push("the stream has failed")).resume();
  await eventually(() => {
    world.pass(100);
    return reported.length > 0;
  });
  stream.destroy();
  assert.equal(reported[0], "unavailable");
});

test("a watch without onError warns of a long outage", async (context) => {
  const { node, world, bucket } = await setUp(context);
  const { mock } = context.mock.method(process, "emitWarning", () => {});
  forgetWarnings();
  context.after(forgetWarnings);
  node.instead = (_asked, response) => reply(response, 503, { code: "unavailable", detail: "too few nodes" });
  const watch = bucket.watch("a");
  void watch.next();
  await eventually(() => node.asked.length > 0);
  await eventually(() => {
    world.pass(4000);
    return mock.callCount() > 0;
  });
  assert.match(String(mock.calls[0]?.arguments[0]), /the feed of orders cannot be read/);
  await watch.return();
});

test("murmur changes begins with small pages, so that a run that is cut short has saved a cursor", async (context) => {
  const { node } = await setUp(context);
  node.instead = (_asked, response) =>
    reply(response, 200, { changes: [{ kind: "delete", key: "a" }], next: "c", hasMore: node.asked.length < 20 });
  assert.equal((await murmur(["changes", "orders", "--node", node.url])).code, 0);
  const limits = node.asked.map(({ query }) => Number(query.get("limit")));
  assert.deepEqual([...limits.slice(0, 6), limits.at(-1)], [1, 1, 2, 3, 4, 6, 1000]);
});

test("a small page of duplicates does not make a feed seem idle, but a full one moves the cursor", async (context) => {
  const { node, bucket } = await setUp(context);
  for (const [limit, expected] of [
    [undefined, ["a", "b", "idle"]],
    [1, ["a", "idle", "b", "idle"]],
  ] as const) {
    const keys = [..."aabb"];
    node.instead = (_asked, response) =>
      reply(response, 200, { changes: [{ kind: "delete", key: keys.shift() }], next: "c", hasMore: keys.length > 0 });
    const seen: string[] = [];
    for await (const change of bucket.changes({ after: "c", limit, follow: false })) {
      seen.push("key" in change ? change.key : change.kind);
    }
    assert.deepEqual(seen, expected);
  }
});

test("the watch of a row that is too far behind begins anew", () => {
  const backlog = new Backlog();
  for (let cell = 0; cell < BACKLOG_MAX + 5; cell++) backlog.add({ kind: "put", sort: String(cell) });
  assert.deepEqual([backlog.take(0), backlog.take(0)], [{ isAll: true, clears: [], sorts: [] }, undefined]);
});

test("an expiry is forgotten with its cell, and tried again after a pause if a node still has the value", () => {
  const backlog = new Backlog();
  const expiresAt = new Date(1000).toISOString();
  for (const sort of "abc") backlog.onRead({ kind: "put", sort, expiresAt }, 0);
  backlog.add({ kind: "clear", to: "b" });
  backlog.onRead({ kind: "put", sort: "c" }, 0);
  assert.deepEqual([backlog.take(999)?.sorts, backlog.take(1000)?.sorts], [[], ["b"]]);
  backlog.onRead({ kind: "put", sort: "b", expiresAt }, 1000);
  assert.deepEqual([backlog.take(1001), backlog.take(1100)?.sorts], [undefined, ["b"]]);
});
