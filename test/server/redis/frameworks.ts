/** Limiters and locks for Redis, each set up as its own manual says, behind one interface. */
import { once } from "node:events";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import fastifyRateLimit from "@fastify/rate-limit";
import express from "express";
import { rateLimit } from "express-rate-limit";
import fastify from "fastify";
import type { Redis } from "ioredis";
import { type RedisReply, RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { Mutex } from "redis-semaphore";

/** The exports of this package hide its types. */
export const Redlock = createRequire(import.meta.url)("redlock").default;

export const LIMIT = 25;
/** No window and no lock ends during a test. */
export const HOUR_MS = 3_600_000;

/** Makes one request of a user, and returns its HTTP status: 200, 429, or 500. */
export type Limiter = (user: string) => Promise<number>;

export const LIMITERS: Record<string, (redis: Redis, context: TestContext) => Promise<Limiter>> = {
  async "rate-limiter-flexible"(storeClient) {
    const limiter = new RateLimiterRedis({ storeClient, points: LIMIT, duration: HOUR_MS / 1000 });
    return (user) =>
      limiter.consume(user).then(
        () => 200,
        (reason) => (reason instanceof Error ? 500 : 429),
      );
  },

  async "rate-limit-redis"(redis, context) {
    const store = new RedisStore({
      sendCommand: (name: string, ...args: string[]) => redis.call(name, ...args) as Promise<RedisReply>,
    });
    const server = express()
      .set("env", "test")
      .use(rateLimit({ store, limit: LIMIT, windowMs: HOUR_MS, keyGenerator: ({ path }) => path }))
      .use((_request, response) => response.end())
      .listen(0, "127.0.0.1");
    server.keepAliveTimeout = HOUR_MS;
    context.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    return async (user) => (await fetch(`http://127.0.0.1:${port}/${user}`, { method: "HEAD" })).status;
  },

  async "@fastify/rate-limit"(redis) {
    const app = fastify();
    await app.register(fastifyRateLimit, { redis, max: LIMIT, timeWindow: HOUR_MS, keyGenerator: ({ url }) => url });
    app.get("/:user", async () => "");
    return async (user) => (await app.inject(`/${user}`)).statusCode;
  },
};

/** Tries once to take a lock. Returns the function that releases it, or undefined. */
type TryLock = (redis: Redis, name: string) => Promise<(() => Promise<unknown>) | undefined>;

export const LOCKS: Record<string, TryLock> = {
  async redlock(redis, name) {
    const lock = await new Redlock([redis], { retryCount: 0 }).acquire([name], HOUR_MS).catch(() => undefined);
    return lock && (async () => (await lock.extend(HOUR_MS)).release());
  },

  async "redis-semaphore"(redis, name) {
    const mutex = new Mutex(redis, name, { lockTimeout: HOUR_MS, acquireAttemptsLimit: 1, refreshInterval: 0 });
    return (await mutex.tryAcquire().catch(() => false)) ? () => mutex.release() : undefined;
  },
};
