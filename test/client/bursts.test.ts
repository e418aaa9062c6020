/** More transactions and updates at once than a client begins, on a real node. call-window.test.ts has the rates. */
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { after, before, type TestContext, test } from "node:test";
import { type CallOptions, MurmurClient } from "../../src/client/client.js";
import { WindowSize } from "../../src/client/conditional/window-size.js";
import { Deadline, eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeCluster, LONG_MS, problem } from "./fake-cluster.js";
import { LONGEST_WAITS, SimWorld } from "./sim-world.js";

const bucket = "accounts";
/** With this limit, four calls begin at a time. Without a window, most calls of a burst would be refused. */
const limits = { requestsPendingMax: 8 };
const BEGUN = 4;
const BURST = 40;

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { accounts: { writes: agreed } }");
});
after(() => node.stop());

function newClient(context: TestContext, requestsPendingMax = limits.requestsPendingMax): MurmurClient {
  const db = new MurmurClient({ nodes: [node.url], timeoutMs: LONG_MS, limits: { requestsPendingMax } });
  context.after(() => db.close());
  return db;
}

let serial = 0;
const newKeys = (count: number) => Array.from({ length: count }, () => `k${serial++}`);
const countWritten = async (keys: string[]) =>
  (await node.db.bucket(bucket).getMany(keys)).filter((read) => read.value === 1).length;

type Call = (db: MurmurClient, key: string, options?: Pick<CallOptions, "signal">) => Promise<unknown>;
const CALLS = {
  update: (db, key, options) => db.bucket<number>(bucket).update(key, (value = 0) => value + 1, options),
  transaction: (db, key, options) =>
    db.transaction(async (tx) => {
      const { value = 0 } = await tx.get<number>(bucket, key);
      tx.put(bucket, key, value + 1);
    }, options),
  "transaction without reads": (db, key, options) => db.transaction((tx) => tx.put(bucket, key, 1), options),
  transact: (db, key, options) => db.transact({ writes: [{ bucket, key, value: 1 }] }, options),
} satisfies Record<string, Call>;

for (const [name, call] of Object.entries<Call>(CALLS)) {
  test(`${name}: a burst beyond requestsPendingMax succeeds, and a drain waits for all of it`, async (context) => {
    const db = newClient(context);
    const { signal } = new AbortController();
    const keys = newKeys(BURST);
    await Promise.all([...keys.map((key) => call(db, key, { signal })), db.close({ drain: true, timeoutMs: LONG_MS })]);
    assert.equal(await countWritten(keys), BURST);
    assert.deepEqual(getEventListeners(signal, "abort"), []);
  });

  test(`${name}: a signal and close end waiting calls, which have sent nothing`, async (context) => {
    const cluster = await FakeCluster.start(1);
    context.after(() => cluster.stop());
    cluster.node("n1").instead = () => true;
    const db = new SimWorld().client({ nodes: cluster.urls, limits });
    const controller = new AbortController();
    const begun = Promise.allSettled(newKeys(BEGUN).map((key) => call(db, key)));
    const aborted = newKeys(2).map((key) => assert.rejects(call(db, key, { signal: controller.signal }), /unwanted/));
    const closed = assert.rejects(call(db, "closed"), { name: "ClosedError", mayHaveApplied: false });
    await eventually(() => cluster.asked.length === BEGUN);

    controller.abort(new Error("unwanted"));
    await Promise.all(aborted);
    await Promise.all([db.close(), closed, begun]);
    assert.equal(cluster.asked.length, BEGUN);
  });
}

test("waiting calls begin in order, each in the context of its caller", async (context) => {
  const db = newClient(context, 2);
  const storage = new AsyncLocalStorage<string>();
  context.after(() => storage.disable());
  const keys = newKeys(10);
  const seen: unknown[] = [];
  const change = () => void seen.push(storage.getStore());
  await Promise.all(keys.map((key) => storage.run(key, () => db.bucket(bucket).update(key, change))));
  assert.deepEqual(seen, keys);
});

test("functions that wait for each other all begin", async (context) => {
  const db = newClient(context);
  let begun = 0;
  const meet = async (key: string) =>
    await db.transaction(async (tx) => {
      await tx.get(bucket, key);
      begun++;
      await eventually(() => begun === BURST);
    });
  await Promise.all(newKeys(BURST).map(meet));
  assert.equal(begun, BURST);
});

test("functions that poll with nested calls keep no waiting call out", async (context) => {
  const db = newClient(context);
  const isSet = () => db.transaction(async (tx) => (await tx.get(bucket, "flag")).found);
  const poll = async () => {
    const deadline = new Deadline();
    while (!(await isSet())) deadline.check();
    return 1;
  };
  const keys = newKeys(BEGUN + 2);
  await Promise.all([
    ...keys.map((key) => db.bucket(bucket).update(key, poll)),
    db.bucket(bucket).update("flag", () => 1),
  ]);
  assert.equal(await countWritten(keys), keys.length);
});

test("the queue of a popular key holds no places, so a later call overtakes it", async (context) => {
  for (const call of [CALLS.update, CALLS.transaction, CALLS["transaction without reads"]] as Call[]) {
    // On a real clock, a stall of a second would dismiss the queue, and all its calls would commit at once.
    const db = new SimWorld().client({ nodes: [node.url], timeoutMs: LONG_MS, limits });
    context.after(() => db.close());
    const [popular, other] = newKeys(2) as [string, string];
    let ended = 0;
    const queued = Array.from({ length: BURST }, () => call(db, popular).then(() => ended++));
    await call(db, other);
    assert.ok(ended < BURST - BEGUN, `${ended} calls have ended before it`);
    await Promise.all(queued);
  }
});

test("when no node takes connections, the waiting calls fail as not applied", async (context) => {
  const cluster = await FakeCluster.start(2);
  const world = new SimWorld(LONGEST_WAITS);
  const db = world.client({ nodes: cluster.urls, limits });
  context.after(() => db.close());
  await db.describeBucket(bucket);
  await cluster.stop();
  await assert.rejects(db.bucket(bucket).get("k"), { code: "connection" });

  const calls = newKeys(BURST).map((key) => db.bucket(bucket).update(key, () => 1, { timeoutMs: 200 }));
  void Promise.allSettled(calls);
  world.pass(1300);
  for (const call of calls.slice(BEGUN))
    await assert.rejects(call, { code: "unavailable", mayHaveApplied: false, message: /update: no node/ });
});

test("the window hears of a node's refusal, even if a retry succeeds", async (context) => {
  const { mock } = context.mock.method(WindowSize.prototype, "onRefused");
  const cluster = await FakeCluster.start(1);
  const db = new SimWorld().client({ nodes: cluster.urls });
  context.after(() => db.close().then(() => cluster.stop()));
  cluster.node("n1").instead = (_asked, response) => cluster.asked.length === 1 && problem(response, 503, "overloaded");
  await db.bucket(bucket).update("k", () => 1);
  assert.equal(mock.callCount(), 1);
});
