/** Temporal's types in options, values, bounds and sort keys, and `await using`, at a real node. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { type OneNode, startOneNode } from "../one-node.js";

let node: OneNode;
before(async () => {
  node = await startOneNode(`buckets:
  jobs: { writes: agreed, feed: true }
  visits: { type: counter }
  parcels: { clientStamps: true }
  events: { indexes: { byTime: [at] } }
  log: { type: row }
  ledger: { type: row, writes: agreed }`);
});
after(() => node.stop());

const HOUR = Temporal.Duration.from({ hours: 1 });
const timeoutMs = Temporal.Duration.from({ seconds: 30 });
const START = Temporal.Instant.from("2027-01-08T10:00:00Z");
const hoursOf = ({ expiresAt }: { expiresAt?: Date }) => Math.round((Number(expiresAt) - Date.now()) / 3_600_000);

test("each write takes a duration as its ttl, and an instant or a zoned time as its expiry", async () => {
  const { db } = node;
  const [jobs, visits] = [db.bucket("jobs"), db.bucket("visits")];
  const table = [
    [{ ttl: Temporal.Duration.from({ weeks: 1, days: 1, minutes: 60 }) }, 193],
    [{ expiresAt: Temporal.Now.instant().add(HOUR) }, 1],
    [{ expiresAt: Temporal.Now.zonedDateTimeISO("Asia/Tokyo").add({ hours: 2 }) }, 2],
  ] as const;
  for (const [expiry, hours] of table) {
    const keys = ["put", "update", "batch", "transact", "tx"].map((way) => `${way}-${hours}`);
    const itemOf = (way: string) => ({ bucket: "jobs", key: `${way}-${hours}`, value: 1, ...expiry });
    await jobs.put(`put-${hours}`, 1, { ...expiry, timeoutMs });
    await jobs.update(`update-${hours}`, () => 1, { ...expiry, timeoutMs });
    await db.batch({ writes: [itemOf("batch")], timeoutMs });
    await db.transact({ writes: [itemOf("transact")] }, { timeoutMs });
    await db.transaction((tx) => tx.put(jobs, `tx-${hours}`, 1, expiry), { timeoutMs });
    await visits.add(`add-${hours}`, 1, { ...expiry, timeoutMs });
    const reads = [...(await jobs.getMany(keys, { timeoutMs })), await visits.count(`add-${hours}`)];
    assert.deepEqual(reads.map(hoursOf), Array(6).fill(hours));
  }
});

test("the other durations and times take Temporal's types too", async () => {
  const brief = Temporal.Duration.from({ milliseconds: 5 });
  await using db = new MurmurClient({ nodes: [node.url], timeoutMs, coalesceMs: brief, limits: { backoffMs: brief } });
  await db.ready({ timeoutMs });
  assert.equal((await db.bucket("visits").add("coalesced", 1, { timeoutMs })).value, 1);
  await db.createBucket("brief", { ttl: HOUR, hedge: brief, timeoutMs });
  assert.equal((await db.describeBucket("brief", { timeoutMs })).ttlMs, 3_600_000);

  const parcels = db.session(undefined, { ttl: HOUR }).bucket("parcels");
  const stamp = Temporal.Now.instant().subtract({ minutes: 1 });
  await parcels.put("p", "later", { stamp });
  await parcels.put("p", "earlier", { stamp: stamp.subtract({ microseconds: 1 }) });
  assert.equal((await parcels.get("p", { hedge: brief, timeoutMs })).value, "later");
  assert.equal((await Array.fromAsync(db.bucket("parcels").entries({ timeoutMs }))).length, 1);
  assert.equal((await Array.fromAsync(db.bucket("jobs").changes({ follow: false, timeoutMs })))[0]?.kind, "reset");
});

test("what names no fixed time is refused with its remedy", async () => {
  const table: [object, RegExp][] = [
    [{ ttl: Temporal.Duration.from({ months: 1 }) }, /ttl is P1M, but months and years have no fixed length/],
    [{ ttl: HOUR.negated() }, /ttl takes a duration/],
    [{ ttl: START }, /give a Temporal.Instant as expiresAt/],
    [{ expiresAt: HOUR }, /give it as ttl/],
    [{ expiresAt: Temporal.PlainDate.from("2035-01-01") }, /no time zone/],
    [{ expiresAt: "2035-02-30T00:00:00Z" }, /expiresAt takes a Date/],
    [{ sort: START.toZonedDateTimeISO("UTC") }, /toInstant\(\)/],
  ];
  for (const [options, message] of table)
    await assert.rejects(node.db.bucket("jobs").put("never", 1, options), { code: "bad-request", message });
});

test("instants are written as Dates are, or with nine digits, and are found in the order of time", async () => {
  const events = node.db.bucket("events");
  const offsets = [0, 100, 120, 123, 500];
  const at = (milliseconds: number) => START.add({ milliseconds });
  for (const offset of offsets) await events.put(String(offset), { at: at(offset) });
  await events.put("fine", { at: START.add({ microseconds: 200_100 }) });
  assert.deepEqual((await events.get("0")).value, { at: new Date(START.epochMilliseconds).toISOString() });
  assert.deepEqual((await events.get("fine")).value, { at: "2027-01-08T10:00:00.200100000Z" });

  const keysOf = async (query: object) => (await events.index("byTime").find(query)).items.map(({ key }) => key).join();
  assert.equal(await keysOf({}), "0,100,120,123,fine,500");
  assert.equal(await keysOf({ from: at(100), to: at(500) }), "100,120,123,fine");
  assert.equal(await keysOf({ equal: [START] }), "0");
});

test("an instant is a sort key and a bound of cells", async () => {
  const { db } = node;
  const [log, ledger] = [db.bucket("log"), db.bucket("ledger")];
  const at = (milliseconds: number) => START.add({ milliseconds });
  await log.put("k", 0, { sort: at(0) });
  await db.batch({ writes: [100, 120, 500].map((value) => ({ bucket: "log", key: "k", sort: at(value), value })) });
  const valuesOf = async (options: object) => (await log.range("k", options)).cells.map(({ value }) => value);
  assert.deepEqual(await valuesOf({ from: at(0), to: at(500) }), [0, 100, 120]);
  assert.deepEqual(await valuesOf({ from: at(0), after: at(100) }), [120, 500]);
  assert.equal((await log.get("k", { sort: "2027-01-08T10:00:00.100Z" })).value, 100);
  assert.equal((await log.getMany([{ key: "k", sort: at(120) }]))[0].value, 120);
  await log.delete("k", { sort: at(500) });
  assert.deepEqual(await log.deleteAllCells("k", { to: at(120) }), { deleted: 2 });
  assert.deepEqual(await valuesOf({}), [120]);

  const cell = { sort: START };
  await ledger.update("k", () => 1, cell);
  await db.transaction(async (tx) => tx.put(ledger, "k", Number((await tx.get(ledger, "k", cell)).value) + 1, cell));
  assert.equal((await ledger.get("k", { sort: "2027-01-08T10:00:00.000Z" })).value, 2);
  const { failed } = await db.transact({ checks: [{ bucket: "ledger", key: "k", sort: START, ifAbsent: true }] });
  assert.deepEqual(failed, [{ bucket: "ledger", key: "k", sort: "2027-01-08T10:00:00.000Z" }]);
  await db.transact({ writes: [{ bucket: "ledger", key: "k", sort: START, delete: true }] });
  assert.equal(await ledger.exists("k", cell), false);
});

test("the end of a block releases a lock, and lets the running calls of a client end", async () => {
  const jobs = node.db.bucket("jobs");
  const options = { ttl: HOUR, waitMs: new Temporal.Duration() };
  for (let round = 0; round < 2; round++) {
    await using _lock = await jobs.lock("nightly", options);
    await assert.rejects(jobs.lock("nightly", options), { code: "locked" });
  }

  let running: Promise<unknown>;
  {
    await using db = new MurmurClient({ nodes: [node.url], timeoutMs });
    running = db.bucket("jobs").update("drained", () => 1);
  }
  assert.equal(await running, 1);
});

test("the signal of lead reaches its task, which holds the lock until it ends", async () => {
  const jobs = node.db.bucket("jobs");
  const stop = new AbortController();
  const reason = await jobs.lead("leader", { ttl: "1h", signal: stop.signal }, async ({ signal }) => {
    const aborted = once(signal, "abort");
    stop.abort("shutdown");
    await aborted;
    await assert.rejects(jobs.lock("leader", { ttl: "1h", waitMs: 0 }), { code: "locked" });
    return signal.reason;
  });
  assert.deepEqual([reason, (await jobs.get("leader")).found], ["shutdown", false]);
});
