/**
 * Scripts, and unchanged frameworks that use them, on a cluster with the settings of `murmur init`: through all three
 * nodes at once, and while one is killed.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import KeyvRedis from "@keyv/redis";
import { type Cache, createCache } from "cache-manager";
import { Redis } from "ioredis";
import Keyv from "keyv";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { Semaphore } from "redis-semaphore";
import { murmurIn, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { HOUR_MS, LIMIT, LIMITERS, type Limiter, LOCKS, Redlock } from "./frameworks.js";

const INCR = "return redis.call('INCR', KEYS[1])";

const times = <Result>(count: number, work: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, index) => work(index)));

/** Sends `LIMIT` requests to each instance, five at a time, and counts their outcomes. */
async function burst(instances: readonly Limiter[], user: string, onAnswer = () => {}) {
  const statuses: number[] = [];
  const work = async (limiter: Limiter) => {
    for (let sent = 0; sent < LIMIT / 5; sent++) statuses.push(await limiter(user).finally(onAnswer));
  };
  await Promise.all(instances.map((limiter) => times(5, () => work(limiter))));
  const count = (status: number) => statuses.filter((each) => each === status).length;
  return { admitted: count(200), limited: count(429), failed: count(500) };
}

test("frameworks for Redis", async (context) => {
  const project = temporaryFolder();
  assert.equal((await murmurIn(project, ["init"])).code, 0);
  const options = { config: join(project, "cluster.yaml"), nodes: 3, limits: { scriptMsMax: PATIENCE_MS } };
  const cluster = await startCluster(options, DETECTS_FAILURES_SLOWLY);
  const addresses = cluster.urls.map((url) => ({ host: "127.0.0.1", port: Number(new URL(url).port) }));
  // Each client begins at a node of its own, and goes on at another when that one dies.
  const clients = addresses.map((first) =>
    new Redis({ name: "mymaster", sentinels: [first, ...addresses.filter((other) => other !== first)] }).on(
      "error",
      () => {},
    ),
  );
  const [first, second, third] = clients as [Redis, Redis, Redis];
  // cache-manager 7 runs with Keyv 6, but declares its stores with the types of Keyv 5.
  const stores = [new Keyv({ store: new KeyvRedis(cluster.redisUrl) })] as unknown as Cache["stores"];
  const cache = createCache({ stores });
  context.after(async () => {
    for (const client of clients) client.disconnect();
    await cache.disconnect();
    await cluster.stop();
  });
  const nodeOf = async (client: Redis) => /murmurdb_node:(\w+)/.exec(await client.info())?.[1];
  assert.deepEqual(await Promise.all(clients.map(nodeOf)), ["n1", "n2", "n3"]);
  const limiters = new Map<string, Limiter[]>();
  for (const [name, create] of Object.entries(LIMITERS)) {
    limiters.set(name, await Promise.all(clients.map((client) => create(client, context))));
  }

  async function everydayUse(stage: string): Promise<void> {
    for (const [name, instances] of limiters) {
      await context.test(`${name} admits exactly its limit, ${stage}`, async () => {
        assert.deepEqual(await burst(instances, stage), { admitted: LIMIT, limited: 2 * LIMIT, failed: 0 });
      });
    }
    for (const [name, tryLock] of Object.entries(LOCKS)) {
      await context.test(`a lock of ${name} has one holder, and is given back, ${stage}`, async () => {
        for (let round = 0; round < 3; round++) {
          const holders = (await Promise.all(clients.map((client) => tryLock(client, stage)))).filter(Boolean);
          assert.equal(holders.length, 1);
          await holders[0]?.();
        }
      });
    }
    await context.test(`a semaphore has as many holders as it allows, ${stage}`, async () => {
      const options = { lockTimeout: HOUR_MS, acquireAttemptsLimit: 1, refreshInterval: 0 };
      const all = [...clients, ...clients].map((client) => new Semaphore(client, stage, 4, options));
      for (let round = 0; round < 2; round++) {
        assert.equal((await Promise.all(all.map((each) => each.tryAcquire()))).filter(Boolean).length, 4);
        await Promise.all(all.map((each) => each.release()));
      }
    });
    await context.test(`redlock takes all its resources or none, ${stage}`, async () => {
      const acquire = (client: Redis, ...names: string[]) =>
        new Redlock([client], { retryCount: 0 }).acquire(names, HOUR_MS);
      const lock = await acquire(first, "a", "b");
      await assert.rejects(acquire(second, "c", "b"));
      assert.equal(await third.exists("a", "b", "c"), 2);
      await lock.release();
      assert.equal(await third.exists("a", "b", "c"), 0);
    });
    await context.test(`rate-limiter-flexible punishes, rewards, blocks and forgets, ${stage}`, async () => {
      const limiter = new RateLimiterRedis({ storeClient: third, points: 5, duration: 3600 });
      await limiter.penalty("ada", 3);
      await limiter.reward("ada", 1);
      assert.equal((await limiter.get("ada"))?.remainingPoints, 3);
      await limiter.block("ada", 3600);
      await assert.rejects(limiter.consume("ada"), { remainingPoints: 0 });
      assert.deepEqual([await limiter.delete("ada"), await limiter.get("ada")], [true, null]);
    });
    await context.test(`cache-manager stores, wraps, deletes and clears, ${stage}`, async () => {
      await cache.mset(["a", "b", "c"].map((key) => ({ key, value: { key }, ttl: HOUR_MS })));
      assert.deepEqual([await cache.wrap("w", () => 1), await cache.wrap("w", () => 2)], [1, 1]);
      await cache.mdel(["b", "c"]);
      assert.deepEqual(await cache.mget(["a", "b", "w"]), [{ key: "a" }, undefined, 1]);
      await cache.clear();
      assert.deepEqual(await cache.mget(["a", "w"]), [undefined, undefined]);
    });
  }

  await everydayUse("with all nodes");

  await context.test("a slow script gets its turn on a key that two other nodes change without a pause", async () => {
    let isOver = false;
    const numbers: unknown[] = [];
    const load = [first, second].map(async (client) => {
      while (!isOver) numbers.push(await client.incr("hot"));
    });
    try {
      for (let round = 0; round < 5; round++) numbers.push(await third.eval(`for i = 1, 5e6 do end ${INCR}`, 1, "hot"));
    } finally {
      isOver = true;
      await Promise.all(load);
    }
    assert.deepEqual(new Set(numbers), new Set(numbers.map((_, index) => index + 1)));
  });

  await context.test("scripts of several keys are atomic", async () => {
    const move = "return redis.call('INCR', KEYS[1]) + redis.call('DECR', KEYS[2])";
    const sums = await Promise.all(clients.map((client) => times(6, () => client.eval(move, 2, "to", "from"))));
    assert.deepEqual([new Set(sums.flat()), await first.mget("to", "from")], [new Set([0]), ["18", "-18"]]);
    const replies = await second.multi().set("to", 20).eval(move, 2, "to", "from").get("from").exec();
    assert.deepEqual(
      replies?.map(([, reply]) => reply),
      ["OK", 2, "-19"],
    );
  });

  await context.test(
    "while a node is killed, no limit is exceeded, no lock is shared, and no script counts twice",
    async () => {
      let answers = 0;
      let isOver = false;
      const killed = eventually(() => answers >= LIMIT)
        .then(() => cluster.kill("n3"))
        .finally(() => {
          isOver = true;
        });
      const limiting = [...limiters].map(async ([name, instances]) => {
        const { admitted, failed } = await burst(instances, "killed", () => answers++);
        // ioredis sends again the five commands that the killed node has not answered, so they may count twice.
        assert.ok(
          admitted <= LIMIT && admitted + failed + 5 >= LIMIT,
          `${name}: ${admitted} admitted, ${failed} failed`,
        );
      });
      const locking = Object.values(LOCKS).map(async (tryLock) => {
        let round = 0;
        while (!isOver) {
          const name = `lock${round++}`;
          assert.ok((await Promise.all(clients.map((client) => tryLock(client, name)))).filter(Boolean).length <= 1);
        }
      });
      const caching = times(2, async (index) => {
        let value = 0;
        while (!isOver) {
          const key = `${index}/${++value}`;
          assert.deepEqual([await cache.wrap(key, () => value), await cache.wrap(key, () => value)], [value, value]);
        }
      });
      const counting = times(12, async (index) => {
        const client = index % 2 === 0 ? first : second;
        const key = `runs${index >> 1}`;
        const outcomes: unknown[] = [];
        while (!isOver) {
          const run = client.eval(
            "return redis.call('HINCRBY', KEYS[1], ARGV[1], 1)",
            1,
            key,
            `${index}/${outcomes.length}`,
          );
          outcomes.push(await run.catch(String));
        }
        const counts = await client.hgetall(key);
        for (const [number, outcome] of outcomes.entries()) {
          const allowed = outcome === 1 ? [1] : /may have been applied/.test(String(outcome)) ? [0, 1] : [0];
          assert.ok(allowed.includes(Number(counts[`${index}/${number}`] ?? 0)), `${key} after ${outcome}`);
        }
      });
      await Promise.all([killed, ...limiting, ...locking, caching, counting]);
      assert.notEqual(await nodeOf(third), "n3");
    },
  );

  await everydayUse("without a node");
});
