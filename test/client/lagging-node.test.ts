/** How a client avoids a node that limps, and hedges small pages. Its connections and its time are simulated. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MurmurClient, MurmurClientOptions } from "../../src/client/client.js";
import { FIRST_TRIAL_MS, FORGOTTEN_MS, SMALL_BYTES_MAX } from "../../src/client/connection/node-lag.js";
import { fraction, SeededRandom } from "../../src/util/seeded-random.js";
import { SEED } from "../seed.js";
import { type Asked, type Call, Scene } from "./simulated-nodes.js";

const LATE_MS = 400;
/** The call that finds a late node is slow, and so is the first trial. */
const SLOW_CALLS = 2;
const LARGE = "x".repeat(SMALL_BYTES_MAX + 1);

const LATE = ({ node }: Asked) => (node === "n3" ? LATE_MS : 0);
const HUNG_DISK = ({ node, isWrite }: Asked) => (node === "n3" && isWrite ? 60_000 : 0);

const get: Call = (db, key) => db.bucket("users").get(key);
/** Without hedges, the calls that meet a late node show as slow. */
const put: Call = (db, key) => db.bucket("users").put(key, 1, { hedge: "never" });
const hedgedPut: Call = (db, key) => db.bucket("users").put(key, 1);
const add: Call = (db, key) => db.bucket("hits").add(key, 1);
const range: Call = (db, key) => db.bucket("rows").range(key);
const transaction: Call = (db, key) =>
  db.transaction(async (tx) => tx.put("jobs", key, (await tx.get("jobs", key)).found));
const batch: Call = (db, key) => db.batch({ writes: [{ bucket: "users", key, value: 1 }] });
const keysOf = (length: number) => Array.from({ length }, (_, index) => `k${index}`);

const PAGES: Record<string, (db: MurmurClient, key: string, options?: { hedge: string }) => Promise<unknown>> = {
  range: (db, key, options) => db.bucket("rows").range(key, options),
  eachCell: (db, key, options) => db.bucket("rows").eachCell(key, options).next(),
  countCells: (db, key, options) => db.bucket("rows").countCells(key, options),
  keys: (db, _, options) => db.bucket("users").keys(options),
  eachKey: (db, prefix, options) =>
    db
      .bucket("users")
      .eachKey({ prefix, ...options })
      .next(),
  entries: (db, _, options) =>
    db
      .bucket("users")
      .entries({ limit: 20, ...options })
      .next(),
  find: (db, _, options) => db.bucket("users").index("byName").find(options),
  getMany: (db, _, options) => db.bucket("users").getMany(keysOf(40), options),
};

for (const [name, call] of Object.entries({ put, add, batch, transaction })) {
  for (const [fault, delayOf] of Object.entries({ "a late node": LATE, "a hung disk": HUNG_DISK })) {
    test(`${name}: a quiet client avoids ${fault}, and is back within a minute`, async (context) => {
      const scene = await new Scene(context, "eeeee").warmUp(call);
      scene.delayOf = delayOf;
      const { slow, failedAtMs } = await scene.run(call, 120);
      assert.ok(slow >= 1 && slow <= 2, `${slow} calls were slow`);
      // This node does not hand an increment to another replica, so the one that finds the fault fails.
      assert.equal(failedAtMs.length, call === add && delayOf === HUNG_DISK ? 1 : 0);

      scene.delayOf = () => 0;
      scene.world.pass(20_000);
      await scene.run(call, 40);
      assert.ok(scene.shareOf("n3") > 0.08);
    });
  }
}

const count: Call = (db, key) => db.bucket("hits").count(key);
const visit: Call = (db, key) => (Number(key.slice(1)) % 4 === 0 ? add : count)(db, key);

for (const [name, call] of Object.entries({ get, put, range, "counts and increments": visit })) {
  for (const pauseMs of [250, 1200]) {
    test(`${name}: a node that has paused once for ${pauseMs} ms is back after its first trial`, async (context) => {
      const gapMs = 10;
      const scene = await new Scene(context).warmUp(call);
      const resumesAtMs = scene.world.nowMs() + pauseMs;
      scene.delayOf = ({ node }) => (node === "n3" ? Math.max(0, resumesAtMs - scene.world.nowMs()) : 0);
      await scene.run(call, pauseMs / gapMs + 10, gapMs);
      await scene.run(call, 100, gapMs);
      assert.equal(scene.shareOf("n3"), 0);

      scene.world.pass(FIRST_TRIAL_MS - 100 * gapMs);
      await scene.run(call, 200, gapMs);
      assert.ok(scene.shareOf("n3") > 0.15, `n3 has ${scene.shareOf("n3")}`);
    });
  }
}

test("quick reads do not bring writes back to a hung disk, and no increment is risked as a trial", async (context) => {
  const mixed: Call = (db, key) => Promise.all([add(db, key), db.bucket("users").getMany(keysOf(30))]);
  const scene = await new Scene(context).warmUp(mixed);
  scene.delayOf = HUNG_DISK;
  await scene.run(mixed, 12);
  assert.deepEqual(await scene.run(mixed, 700, 40), { slow: 0, failedAtMs: [] });
  assert.ok(scene.shareOf("n3") > 0, "reads have returned");
});

test("after a slow start of all nodes, the pages of one late node do not pass for usual", async (context) => {
  const scene = new Scene(context);
  scene.delayOf = () => LATE_MS;
  await scene.run(range, 12);
  scene.delayOf = () => 0;
  await scene.run(range, 40);
  scene.delayOf = LATE;
  const { slow } = await scene.run(range, 120);
  assert.ok(slow <= 2, `${slow} calls were slow`);
});

test("hedged puts pass a late node and a hung disk, and then avoid that node", async (context) => {
  for (const delayOf of [LATE, HUNG_DISK]) {
    const scene = await new Scene(context).warmUp(hedgedPut);
    scene.delayOf = delayOf;
    assert.deepEqual(await scene.run(hedgedPut, 120), { slow: 0, failedAtMs: [] });
    assert.ok(scene.db.stats().hedgesSent <= 6, `${scene.db.stats().hedgesSent} hedges`);
  }
});

test("puts that take their usual time are seldom hedged, although most calls are far quicker gets", async (context) => {
  const random = new SeededRandom(SEED);
  const mixed: Call = (db, key) => (Number(key.slice(1)) % 20 === 0 ? hedgedPut : get)(db, key);
  const scene = new Scene(context);
  scene.delayOf = ({ isWrite }) => (isWrite ? 20 + Math.round(10 * fraction(random)) : 0);
  await scene.warmUp(mixed);
  await scene.run(mixed, 2000, 1);
  assert.ok(scene.db.stats().hedgesSent <= 5, `${scene.db.stats().hedgesSent} hedges`);
});

test("puts that are slow at all nodes are not hedged, which would leave the gets no spare node", async (context) => {
  const mixed: Call = (db, key) => (Number(key.slice(1)) % 20 === 0 ? hedgedPut : get)(db, key);
  const scene = new Scene(context);
  scene.delayOf = ({ isWrite }) => (isWrite ? LATE_MS : 0);
  await scene.warmUp(mixed);
  await scene.run(mixed, 1000, 5);
  assert.ok(scene.db.stats().hedgesSent <= 5, `${scene.db.stats().hedgesSent} hedges`);
});

test("writes avoid a node that reads have found late", async (context) => {
  const scene = await new Scene(context).warmUp(get);
  scene.delayOf = LATE;
  assert.equal((await scene.run(get, 20)).slow, 0);
  assert.equal((await scene.run(put, 40)).slow, 0);
});

test("a busy client tries a late node with single writes, and is back within seconds", async (context) => {
  const scene = await new Scene(context).warmUp(put);
  scene.delayOf = LATE;
  await scene.run(put, 500, 1);
  assert.equal((await scene.run(put, 3000, 1)).slow, 1);
  assert.equal(scene.asked.length, 3000, "no write is sent twice");

  scene.delayOf = () => 0;
  await scene.run(put, 3000, 1);
  await scene.run(put, 300, 1);
  assert.ok(scene.shareOf("n3") > 0.25);
});

test("under full load the shares stay level, and pages leave the budget of hedges alone", async (context) => {
  const mixed: Call = (db, key) => Promise.all([put(db, key), range(db, key)]);
  const random = new SeededRandom(SEED);
  const scene = new Scene(context);
  scene.delayOf = ({ isWrite }) => Math.round((isWrite ? -15 : -40) * Math.log(1 - fraction(random)));
  await scene.warmUp(mixed);
  await scene.run(mixed, 2000, 1);
  for (const id of ["n1", "n2", "n3"]) assert.ok(scene.shareOf(id) > 0.27, `${id} has ${scene.shareOf(id)}`);
  assert.ok(scene.db.stats().hedgesSent < 40);
});

test("pages that are slow at all nodes do not count against the node that responds first", async (context) => {
  const scene = new Scene(context, "eee", { hedge: "never" });
  await scene.run((db) => db.ready(), 1);
  scene.delayOf = () => LATE_MS;
  await scene.run(range, 300, 10);
  for (const id of ["n1", "n2", "n3"]) assert.ok(scene.shareOf(id) > 0.27, `${id} has ${scene.shareOf(id)}`);
});

test("distance is no lag, but a node lags behind those of its datacenter", async (context) => {
  const scene = await new Scene(context, "ewewew").warmUp(batch);
  await scene.run(batch, 60);
  assert.equal(scene.shareOf("n2"), 1 / 6);
  scene.delayOf = ({ node }) => (node === "n2" ? LATE_MS : 0);
  assert.equal((await scene.run(batch, 60)).slow, SLOW_CALLS);
});

test("a client stays in its datacenter, however slow the nodes there are", async (context) => {
  const scene = await new Scene(context, "ewew", { datacenter: "e" }).warmUp(put);
  scene.delayOf = LATE;
  assert.equal((await scene.run(put, 60)).slow, SLOW_CALLS);
  scene.delayOf = ({ node }) => (node === "n1" || node === "n3" ? LATE_MS : 0);
  await scene.run(put, 60);
  assert.equal(scene.shareOf("n2") + scene.shareOf("n4"), 0);
  assert.ok(scene.shareOf("n3") > 0.25, "no node lags if all are slow");
});

const EXCUSES: Record<string, [Call, Partial<Scene>?, Partial<MurmurClientOptions>?]> = {
  "a large value that is written": [(db, key) => db.bucket("users").put(key, LARGE)],
  "a large value that is read": [get, { padding: LARGE }],
  "a large page": [(db, key) => db.bucket("rows").range(key, { limit: 500 })],
  "a wait for a turn": [put, { headers: { "murmur-turn": "now" } }],
  "a wait in the background queue": [put, {}, { priority: "background" }],
};

for (const [name, [call, changes, options]] of Object.entries(EXCUSES)) {
  test(`${name} does not make a node slow`, async (context) => {
    const scene = await new Scene(context, "eee", options).warmUp(put);
    Object.assign(scene, { delayOf: LATE, ...changes });
    await scene.run(call, 40, 2 * LATE_MS);
    assert.ok(scene.shareOf("n3") > 0.15);
  });
}

test("a read that waits for a lock at each node makes none of them slow", async (context) => {
  // A query goes to all nodes in turn, so a node that is avoided would be missing.
  const query: Call = (db) => db.bucket("users").index("byName").find();
  const scene = await new Scene(context, "eeeee").warmUp(query);
  scene.delayOf = () => LATE_MS;
  await scene.run(query, 1);
  assert.equal(scene.asked.length, 2, "a page gets one hedge");
  scene.delayOf = () => 0;
  await scene.run(query, 5);
  assert.equal(new Set(scene.asked.map(({ node }) => node)).size, 5);
});

test("a range goes to the replica to which a get of its row goes", async (context) => {
  const scene = await new Scene(context, "eeeee").warmUp(range);
  const nodesOf = async (call: Call) => {
    const nodes: unknown[] = [];
    for (const row of keysOf(10)) {
      await scene.run((db) => call(db, row), 1);
      nodes.push(scene.asked.at(-1)?.node);
    }
    return nodes;
  };
  const ofRanges = await nodesOf(range);
  assert.deepEqual(ofRanges, await nodesOf(get));
  assert.ok(new Set(ofRanges).size > 1);
});

for (const [name, call] of Object.entries(PAGES)) {
  test(`${name} is hedged, unless it has hedge: never`, async (context) => {
    const scene = await new Scene(context).warmUp(call);
    scene.delayOf = LATE;
    assert.deepEqual(await scene.run(call, 30), { slow: 0, failedAtMs: [] });
    assert.equal(scene.db.stats().hedgesWon, SLOW_CALLS);

    scene.world.pass(FORGOTTEN_MS);
    assert.equal((await scene.run((db, key) => call(db, key, { hedge: "never" }), 30)).slow, SLOW_CALLS);
    assert.equal(scene.db.stats().hedgesSent, SLOW_CALLS);
    assert.ok(scene.asked.every(({ path }) => path === "/v1/batch" || path.includes("hedge=never")));
  });
}

const UNHEDGED: Record<string, [Call, Partial<MurmurClientOptions>?]> = {
  "a large range": [(db, key) => db.bucket("rows").range(key, { limit: 101 })],
  "a default page of entries": [(db) => db.bucket("users").entries().next()],
  "a large getMany": [(db) => db.bucket("users").getMany(keysOf(101))],
  "the read of a transaction": [transaction],
  "a batch with a write": [batch],
  "a put with hedge: never": [put],
  "a put of a client with hedge: never": [hedgedPut, { hedge: "never" }],
  "a large put": [(db, key) => db.bucket("users").put(key, LARGE)],
  "a range in the background": [range, { priority: "background" }],
  "a range of a client with hedge: never": [range, { hedge: "never" }],
};

for (const [name, [call, options]] of Object.entries(UNHEDGED)) {
  test(`${name} is not hedged`, async (context) => {
    const scene = await new Scene(context, "eee", options).warmUp(call);
    scene.delayOf = LATE;
    assert.ok((await scene.run(call, 6)).slow > 0);
    assert.equal(scene.db.stats().hedgesSent + scene.db.stats().retries, 0);
  });
}

test("without a budget of hedges, a page is still repeated before its deadline", async (context) => {
  const scene = await new Scene(context, "eee", { limits: { hedgeTokensMax: 0 } }).warmUp(range);
  scene.delayOf = ({ node }) => (node === "n3" ? 60_000 : 0);
  assert.deepEqual(await scene.run(range, 6), { slow: 1, failedAtMs: [] });
  assert.equal(scene.db.stats().retries, 1);
});

for (const [name, call] of Object.entries({ get, put, hedgedPut, range })) {
  test(`${name}: a burst leaves a node that hangs, although it is larger than the budgets`, async (context) => {
    const scene = await new Scene(context).warmUp(call);
    scene.delayOf = ({ node }) => (node === "n3" ? 60_000 : 0);
    assert.equal((await scene.run(call, 900, 0)).failedAtMs.length, 0);
  });

  test(`${name}: a burst leaves a node that hangs, although the others are busy for long`, async (context) => {
    const scene = await new Scene(context).warmUp(call);
    const busyUntilMs = scene.world.nowMs() + 1100;
    scene.delayOf = ({ node }) => (node === "n3" ? 60_000 : Math.max(0, busyUntilMs - scene.world.nowMs()));
    assert.equal((await scene.run(call, 30, 0)).failedAtMs.length, 0);
  });
}

test("without a token, a late write stays at a node that responds to other requests", async (context) => {
  const scene = await new Scene(context, "eee", { limits: { retryTokensMax: 0 } }).warmUp(put);
  // The burst's responses trickle in from n3 for a second and a half.
  let queued = 0;
  scene.delayOf = ({ node }) => (node === "n3" ? Math.min(1500, 50 * ++queued) : 0);
  assert.deepEqual((await scene.run(put, 120, 0)).failedAtMs, []);
  assert.equal(scene.db.stats().retries, 0);
});
