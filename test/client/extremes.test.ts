/** Options that are well-formed, but extreme: each call ends with a result or a MurmurError, and no timer overflows. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient, MurmurError } from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { type ClientWorld, REAL_WORLD } from "../../src/client/time/world.js";
import { SimRandom } from "../../src/sim/random.js";
import { checkOptions, checkSlowness, nodeOptions } from "../../src/testing/options.js";
import { pick } from "../../src/util/seeded-random.js";
import { TIMER_MS_MAX } from "../../src/util/text.js";
import { CONTEXT, FakeCluster, problem, reply } from "./fake-cluster.js";

const NUMBERS = [
  ...[0, -0, -1, Number.MIN_VALUE, 0.5, 1, 1.5, 1000, TIMER_MS_MAX, 2 ** 31, 2 ** 32],
  ...[Number.MAX_SAFE_INTEGER, Number.MAX_VALUE, Number.POSITIVE_INFINITY, Number.NaN, undefined],
];
const DURATIONS = [...NUMBERS, "0ms", "1ms", "596h", "600h", "999999999999999ms", "max(p999,600h)"];
const TEXTS = ["", "A", "A".repeat(255), "A".repeat(20_000), undefined];
const EXTREMES: Readonly<Record<string, readonly unknown[]>> = {
  timeoutMs: NUMBERS,
  consistency: NUMBERS,
  stamp: NUMBERS,
  fence: NUMBERS,
  limit: NUMBERS,
  waitMs: NUMBERS,
  ttl: DURATIONS,
  hedge: DURATIONS,
  context: TEXTS,
  version: TEXTS,
  idempotencyKey: TEXTS,
  contentType: TEXTS,
  sort: TEXTS,
  from: TEXTS,
  to: TEXTS,
  after: TEXTS,
};

const AGREED = { "Murmur-Context": CONTEXT, "Murmur-Fence": 1 };

type Call = (db: MurmurClient, options: never) => Promise<unknown>;

const OF_WRITES = "timeoutMs consistency sort context idempotencyKey";
/** Each call, with the names of its options. */
const CALLS: readonly (readonly [names: string, call: Call])[] = [
  ["timeoutMs consistency sort hedge", (db, options) => db.bucket("b").get("k", options)],
  [`${OF_WRITES} stamp version fence ttl contentType`, (db, options) => db.bucket("b").put("k", 1, options)],
  [`${OF_WRITES} stamp version fence`, (db, options) => db.bucket("b").delete("k", options)],
  [OF_WRITES, (db, options) => db.bucket("b").add("k", Number.MAX_SAFE_INTEGER, options)],
  ["timeoutMs consistency idempotencyKey", (db, options) => db.bucket("b").addMany([["k", 1]], options)],
  ["timeoutMs consistency sort fence contentType", (db, options) => db.bucket("b").update("u", () => 1, options)],
  ["timeoutMs consistency limit after", (db, options) => db.bucket("b").keys(options)],
  ["timeoutMs consistency limit from to", (db, options) => db.bucket("b").deleteCells("k", options)],
  ["timeoutMs consistency hedge", (db, options) => db.batch({ reads: [{ bucket: "b", key: "k" }] }, options)],
  ["ttl waitMs", (db, options) => db.bucket("b").lead("lock", { ttl: "1s", ...(options as object) }, () => {})],
];

/** A cluster that refuses every third request, and a world that notes delays which no timer can wait. */
async function setUp(seed: string) {
  const cluster = await FakeCluster.start(2);
  const wrong: unknown[] = [];
  let count = 0;
  for (const node of cluster.nodes) {
    node.instead = ({ method, path }, response) => {
      if (++count % 3 === 0) return problem(response, 503, "overloaded");
      // The lock is always free.
      if (path.endsWith("/lock")) return reply(response, method === "GET" ? 404 : 200, {}, AGREED);
      const json = { results: [{ status: 404, context: CONTEXT }], keys: [], deleted: 0 };
      return !path.includes("/keys/") && reply(response, 200, json);
    };
  }
  const checked = (delayMs: number) => {
    if (!(delayMs >= 0 && delayMs <= TIMER_MS_MAX)) wrong.push(delayMs);
    return delayMs;
  };
  const world: ClientWorld = {
    ...REAL_WORLD,
    // All random waits are as short as they can be.
    random: { u32: () => 0 },
    after: (delayMs, fn) => REAL_WORLD.after(checked(delayMs), fn),
    afterIdle: (delayMs, fn) => REAL_WORLD.afterIdle(checked(delayMs), fn),
  };
  const ends = async (what: unknown, work: () => unknown) => {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof MurmurError)) wrong.push(error);
    }
    assert.deepEqual(wrong, [], JSON.stringify(what).slice(0, 300));
  };
  return { cluster, world, ends, random: new SimRandom(seed) };
}

test("each option of each call takes its extremes", async (context) => {
  const { cluster, world, ends } = await setUp("calls");
  const limits = { unavailableRestMs: 0, retryPercent: 100 };
  const db = new MurmurClient({ nodes: cluster.urls, limits, coalesceMs: 1 }, world);
  context.after(() => Promise.all([db.close(), cluster.stop()]));
  for (const [names, call] of CALLS) {
    for (const name of names.split(" ")) {
      const tried = (value: unknown) => ends([`${call}`, name, `${value}`], () => call(db, { [name]: value } as never));
      await Promise.all((EXTREMES[name] as unknown[]).map(tried));
    }
  }
});

test("each limit of a client takes its extremes, beside random ones of others", async (context) => {
  const { cluster, world, ends, random } = await setUp("limits");
  context.after(() => cluster.stop());
  const names = Object.keys(CLIENT_LIMITS);
  const nodes = cluster.urls;
  for (const name of names) {
    const tried = async (value: number | undefined) => {
      const limits = { [pick(random, names)]: pick(random, [1, TIMER_MS_MAX]), [name]: value };
      const options = { nodes, limits, coalesceMs: pick(random, [0, Number.MIN_VALUE, 1]) };
      const [, call] = pick(random, CALLS.slice(0, -1));
      await ends([limits, `${call}`], async () => {
        const db = new MurmurClient(options, world);
        // Limits may ask for waits of weeks, so the call has a timeout of its own.
        await call(db, { timeoutMs: 200 } as never).finally(() => db.close());
      });
    };
    await Promise.all([0, 1.5, TIMER_MS_MAX, 2 ** 31, Number.MAX_VALUE, -1, Number.NaN].map(tried));
  }
  for (const value of NUMBERS) {
    await ends(`${value}`, () => new MurmurClient({ nodes, timeoutMs: value }).close());
    await ends(`${value}`, () => new MurmurClient({ nodes, coalesceMs: value }).close());
  }
});

test("startCluster refuses numbers that no machine or timer can serve, before it starts anything", () => {
  const accepted = (check: (value: number) => void) =>
    NUMBERS.filter((value) => {
      try {
        check(value as number);
        return value !== undefined;
      } catch (error) {
        assert.match(String(error), /^TypeError: \w+: expected /);
        return false;
      }
    });
  const delays = [0, -0, Number.MIN_VALUE, 0.5, 1, 1.5, 1000, TIMER_MS_MAX];
  assert.deepEqual(
    accepted((nodes) => [checkOptions({ nodes }), nodeOptions(nodes ?? 1)]),
    [1],
  );
  assert.deepEqual(
    accepted((deadlineMs) => checkOptions({ deadlineMs })),
    delays.slice(2),
  );
  assert.deepEqual(
    accepted((distanceMs) => checkOptions({ distanceMs })),
    delays,
  );
  assert.deepEqual(
    accepted((delayMs) => checkSlowness({ percent: 100, delayMs })),
    delays,
  );
  assert.throws(() => checkOptions({ nodes: Array(100_000).fill({ id: "a" }) }), /nodes: expected at most 256/);
});
