/** Attempts that wait for the only connection to a node. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { type TestContext, test } from "node:test";
import { eventually } from "../eventually.js";
import { CONTEXT, FakeCluster, LONG_MS } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

/** The node does not respond to the requests for keys that begin with `held`. */
async function start(context: TestContext) {
  const cluster = await FakeCluster.start(1);
  const world = new SimWorld();
  const db = world.client({ nodes: cluster.urls, timeoutMs: LONG_MS, limits: { socketsMax: 1, framesAfter: 1000 } });
  context.after(() => db.close().then(() => cluster.stop()));
  const bucket = db.bucket("b");
  await db.describeBucket("b");
  const held: ServerResponse[] = [];
  cluster.node("n1").instead = ({ path }, response) => path.includes("/held") && held.push(response) > 0;

  /** Frees the connection, and returns the keys that the node has seen when no request waits any more. */
  const free = async () => {
    held.at(-1)?.writeHead(204, { "Murmur-Context": CONTEXT }).end();
    await bucket.get("last");
    return cluster.asked.map(({ path }) => path.split("/").at(-1));
  };
  return { cluster, world, db, bucket, held, free };
}

// A write would be repeated after 250 ms: never, just before its deadline, or long before it.
for (const timeoutMs of [100, 270, 2000]) {
  test(`an attempt that has waited for nearly all of its ${timeoutMs} ms is not sent`, async (context) => {
    const { world, bucket, held, free } = await start(context);
    const first = bucket.put("held", 1);
    await eventually(() => held.length === 1);
    const late = [bucket.put("late", 1, { timeoutMs }), bucket.get("late", { timeoutMs })];
    const inTime = bucket.put("in-time", 1, { timeoutMs: Math.round(1.1 * timeoutMs) });

    world.pass(0.91 * timeoutMs);
    assert.deepEqual(await free(), ["held", "in-time", "last"]);
    await Promise.all([first, inTime]);
    world.pass(0.1 * timeoutMs);
    await Promise.all(late.map((call) => assert.rejects(call, { code: "timeout", mayHaveApplied: false })));
  });
}

test("a retry that is not sent leaves the outcome of the first attempt unknown", async (context) => {
  const { world, db, bucket, held, free } = await start(context);
  const put = bucket.put("held-put", 1, { idempotencyKey: "once", timeoutMs: 100 });
  await eventually(() => held.length === 1);
  const other = bucket.put("held-other", 1);
  held[0]?.destroy();
  await eventually(() => held.length === 2 && db.stats().retries === 1);

  world.pass(95);
  assert.deepEqual(await free(), ["held-put", "held-other", "last"]);
  await other;
  await assert.rejects(world.passing(5, put), { code: "timeout", mayHaveApplied: true });
});

test("a call that never leaves, while its node responds to others, ends as overloaded", async (context) => {
  const { world, bucket, held, free } = await start(context);
  const others = [bucket.put("held-1", 1), bucket.put("held-2", 1)];
  await eventually(() => held.length === 1);
  const late = bucket.put("late", 1, { timeoutMs: 100 });
  world.pass(10);
  held[0]?.writeHead(204, { "Murmur-Context": CONTEXT }).end();
  await eventually(() => held.length === 2);

  await assert.rejects(world.passing(81, late), { code: "overloaded", mayHaveApplied: false });
  assert.deepEqual(await free(), ["held-1", "held-2", "last"]);
  await Promise.all(others);
});

test("only a request that has waited for a connection says so", async (context) => {
  const { cluster, bucket, held, free } = await start(context);
  const puts = [bucket.put("held", 1), bucket.put("next", 1)];
  await eventually(() => held.length === 1);
  await free();
  await Promise.all(puts);
  const [first, next] = cluster.asked.map(({ headers }) => headers["murmur-waited"]);
  assert.equal(first, undefined);
  assert.match(String(next), /^\d+$/);
});

test("the wait of a call that has more time than a node may get is not taken off the node's timeout", async (context) => {
  const { cluster, bucket, held, free } = await start(context);
  const puts = [bucket.put("held", 1), bucket.put("patient", 1, { timeoutMs: 600_000 })];
  const sinceMs = performance.now();
  await eventually(() => held.length === 1 && performance.now() > sinceMs + 5);
  await free();
  await Promise.all(puts);
  assert.equal(cluster.asked[1]?.headers["murmur-waited"], "0");
});
