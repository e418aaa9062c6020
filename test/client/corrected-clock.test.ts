/** A client whose copy of the cluster's clock has become wrong: its calls succeed, are made, and correct the copy. */
import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { ClusterClock } from "../../src/client/cluster/cluster-clock.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { SimWorld } from "./sim-world.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { accounts: { type: register, writes: agreed }, logs: { type: row } }");
});
after(() => node.stop());

const HOUR_MS = 3_600_000;
/** With the timeout of `clientOff`, a request seems late after 6 s. */
const OFFSETS_MS = [-10_000, -60_000, -HOUR_MS, 2000, 60_000, HOUR_MS];

/** A client that has copied a clock which was off by this time, and has been set right since. It has one token for retries. */
async function clientOff(context: TestContext, offsetMs: number, roundTripMs = 0) {
  const limits = { retryTokensMax: 1, unavailableRestMs: 0 };
  const world = new SimWorld();
  const db = world.client({ nodes: [node.url], timeoutMs: 30_000, limits });
  context.after(() => db.close());
  const { clock, learner } = (db as unknown as { shared: { clock: ClusterClock; learner: { isLearning: boolean } } })
    .shared;
  await db.bucket("plain").get("any");
  await eventually(() => !learner.isLearning);
  clock.onRead(Date.now() + offsetMs, world.nowMs() - roundTripMs);
  return { db, clock };
}

const keysOf = (name: string) => Array.from({ length: 5 }, (_, index) => `${name} ${index}`);
const valuesOf = (keys: string[]) =>
  Promise.all(keys.map(async (key) => (await node.db.bucket("plain").get(key)).value));
const putOld = (keys: string[]) => Promise.all(keys.map((key) => node.db.bucket("plain").put(key, "old")));

test("concurrent puts and deletes replace what another client has just written", async (context) => {
  for (const offsetMs of OFFSETS_MS) {
    const plain = (await clientOff(context, offsetMs)).db.bucket("plain");
    const keys = keysOf(`single ${offsetMs}`);
    await putOld(keys);
    await Promise.all(keys.map((key, index) => (index < 3 ? plain.put(key, "new") : plain.delete(key))));
    assert.deepEqual(await valuesOf(keys), ["new", "new", "new", undefined, undefined], `${offsetMs}`);
  }
});

test("all writes of a batch are made, and each result stays in its place", async (context) => {
  for (const offsetMs of OFFSETS_MS) {
    for (const partial of [true, false]) {
      const { db } = await clientOff(context, offsetMs);
      const keys = keysOf(`batch ${offsetMs} ${partial}`);
      await putOld(["read", ...keys.slice(2)]);
      const writes = keys.map((key, index) => ({ bucket: "plain", key, value: index }));
      const result = await db.batch({ reads: [{ bucket: "plain", key: "read" }], writes, partial });
      assert.deepEqual(await valuesOf(keys), [0, 1, 2, 3, 4], `${offsetMs}`);
      const contexts = await Promise.all(keys.map(async (key) => (await node.db.bucket("plain").get(key)).context));
      assert.deepEqual(
        result.writes.map((each) => each.ok && each.context),
        contexts,
      );
      assert.deepEqual(
        result.reads.map((each) => each.ok && each.value),
        ["old"],
      );
    }
  }
});

test("the writes of a batch are made too if the client is too far away for an exact copy of the clock", async (context) => {
  for (const offsetMs of [-HOUR_MS, HOUR_MS]) {
    const { db } = await clientOff(context, offsetMs, 300);
    const keys = keysOf(`far ${offsetMs}`);
    await db.batch({ writes: keys.map((key, index) => ({ bucket: "plain", key, value: index })) });
    assert.deepEqual(await valuesOf(keys), [0, 1, 2, 3, 4], `${offsetMs}`);
  }
});

test("after a slow response has shown that the cluster's clock was set, a second round takes its time from that", () => {
  const world = new SimWorld();
  const time = { ms: 0 };
  const clock = new ClusterClock({ nowMs: () => time.ms, wallMs: () => time.ms, random: world.random });
  clock.onRead(0, 0);
  time.ms = 1500;
  clock.onRead(HOUR_MS + 1500, 0);
  assert.equal(clock.stampAt(clock.times()).timeUs, (HOUR_MS + 1500) * 1000);
});

test("a cell that is put after a clear stays", async (context) => {
  for (const offsetMs of OFFSETS_MS) {
    const { db } = await clientOff(context, offsetMs);
    await node.db.bucket("logs").clearCells("log");
    await db.bucket("logs").put("log", offsetMs, { sort: "a" });
    assert.equal((await node.db.bucket("logs").get("log", { sort: "a" })).value, offsetMs);
  }
});

test("a transaction commits, and counts once when a client with another clock repeats it", async (context) => {
  for (const offsetMs of OFFSETS_MS) {
    const items = {
      writes: keysOf(`${offsetMs}`).map((key) => ({ bucket: "accounts", key, value: 1, ifAbsent: true })),
    };
    const named = { idempotencyKey: `opening${offsetMs}` };
    const first = await (await clientOff(context, offsetMs)).db.transact(items, named);
    assert.ok(first.ok);
    assert.deepEqual(await (await clientOff(context, -offsetMs)).db.transact(items, named), first);
  }
});

test("the response to a write that succeeds corrects the clock too", async (context) => {
  for (const offsetMs of [-HOUR_MS, HOUR_MS]) {
    const { db, clock } = await clientOff(context, offsetMs);
    const beforeMs = Date.now();
    await db.bucket("plain").put(`fresh ${offsetMs}`, 1);
    const clockMs = Number(clock.nowUs()) / 1000;
    assert.ok(clockMs >= beforeMs && clockMs <= Date.now());
  }
});

test("a less exact reading replaces the clock only if it contradicts it, and a slow one leaves no clock then", () => {
  const world = new SimWorld();
  const clock = new ClusterClock(world);
  const afterReading = (clockMs: number, roundTripMs: number) => {
    clock.onRead(clockMs, world.nowMs() - roundTripMs);
    return clock.nowUs();
  };
  assert.equal(afterReading(5000, 0), 5_000_000);
  assert.equal(afterReading(4990, 100), 5_000_000);
  assert.equal(afterReading(4500, 900), 5_000_000);
  assert.equal(afterReading(7000, 100), 7_050_000);
  assert.equal(afterReading(9000, 900), undefined);
});

test("the response to a write moves timestamps ahead after a step, and asks for a new reading after a small difference", () => {
  const world = new SimWorld();
  const clock = new ClusterClock(world);
  const leadMs = () => Math.round(clock.stampAt(clock.times()).timeUs / 1000) - HOUR_MS;
  clock.onRead(HOUR_MS, world.nowMs());
  for (const aheadMs of [30, 90]) {
    assert.equal(clock.onWriteRead(HOUR_MS + aheadMs, world.nowMs() - 400), false);
    assert.equal(leadMs(), 1);
  }
  clock.onRead(HOUR_MS + 90, world.nowMs() - 60);
  assert.equal(leadMs(), 151);
  clock.onWriteRead(HOUR_MS + 5000, world.nowMs() - 400);
  assert.equal(leadMs(), 5401);
});
