/** A callback runs in the asynchronous context of the call that gave it, although callers share connections. */
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { after, before, type TestContext, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { TracedCall } from "../../src/client/tracing/types.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { CONTEXT, FakeCluster, LONG_MS, reply } from "./fake-cluster.js";

const SETTINGS = "buckets: { locks: { writes: agreed }, news: { feed: true } }";
const TENANTS = ["a", "b", "c"];
const current = new AsyncLocalStorage<string>();

let node: OneNode;
before(async () => {
  node = await startOneNode(SETTINGS);
});
after(() => {
  current.disable();
  return node.stop();
});

function clientOf(context: TestContext, nodes = [node.url]): MurmurClient {
  const db = new MurmurClient({ nodes, timeoutMs: LONG_MS });
  context.after(() => db.close());
  return db;
}

/** Lets each tenant give a callback. Returns a check that all were called, and each as its own tenant. */
async function givenByEach(give: (callback: () => void, tenant: string) => unknown): Promise<() => Promise<void>> {
  const seen = new Map<string, string | undefined>();
  for (const tenant of TENANTS) await current.run(tenant, give, () => seen.set(tenant, current.getStore()), tenant);
  return async () => {
    await eventually(() => seen.size === TENANTS.length);
    assert.deepEqual(
      TENANTS.map((tenant) => seen.get(tenant)),
      TENANTS,
    );
  };
}

test("the listeners of subscriptions", async (context) => {
  const db = clientOf(context);
  const check = await givenByEach((listener) => db.subscribe("all", listener));
  await db.publish("all", "news");
  await check();
});

test("onError of subscriptions and of watches", async (context) => {
  const stopping = await startOneNode(SETTINGS);
  const db = clientOf(context, [stopping.url]);
  const checks = [
    await givenByEach((onError) => db.subscribe("all", () => {}, { onError })),
    await givenByEach((onError, key) => db.bucket("news").watch(key, { onError }).next()),
  ];
  await stopping.stop();
  for (const check of checks) await check();
});

test("the listeners to the signal of a lock", async (context) => {
  const db = clientOf(context);
  const check = await givenByEach(async (listener, key) => {
    const lock = await db.bucket("locks").lock(key, { ttl: "10m" });
    lock.signal.addEventListener("abort", listener);
    lock.signal.addEventListener("abort", () => lock.release().catch(() => {}));
  });
  await current.run("closer", () => db.close());
  await check();
});

test("onReset of sessions", async (context) => {
  const cluster = await FakeCluster.start(1);
  context.after(() => cluster.stop());
  const headers = { "Murmur-Context": CONTEXT, "Murmur-Seen": "", "Murmur-Reset": "true" };
  cluster.node("n1").instead = (_asked, response) => reply(response, 200, {}, headers);
  const db = clientOf(context, cluster.urls);
  const reads: (() => Promise<unknown>)[] = [];
  const check = await givenByEach((onReset) => {
    const bucket = db.session(undefined, { onReset }).bucket("b");
    reads.push(() => bucket.get("k"));
  });
  for (const read of reads) await read();
  await check();
});

test("the subscribers to the end of a call that goes in a frame", async (context) => {
  const bucket = clientOf(context).bucket("b");
  const callbacks = new Map<unknown, () => void>();
  const onEnd = (call: unknown) => callbacks.get((call as TracedCall).keys()[0])?.();
  subscribe("murmurdb:call:end", onEnd);
  context.after(() => void unsubscribe("murmurdb:call:end", onEnd));
  for (let count = 0; count < 30; count++) await bucket.get("warm");
  const check = await givenByEach((callback, key) => {
    callbacks.set(key, callback);
    return bucket.get(key);
  });
  await check();
});
