/** The kinds of calls that the bench makes, and the data that they need. */
import { randomInt, randomUUID } from "node:crypto";
import type { Redis } from "ioredis";
import type { MurmurClient } from "../../src/client/client.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";

export interface Application {
  readonly db: MurmurClient;
  /** A connection to a healthy node. */
  readonly redis: Redis;
}

export interface Kind {
  /** `key` is one of a few that no other caller uses, so that calls do not contend. */
  call(application: Application, key: string): Promise<unknown>;
  /** Reads how often the call has taken effect on a key. */
  effects?(application: Application, key: string): Promise<unknown>;
}

export const SETTINGS: ClusterOptions = {
  buckets: {
    users: { type: "register" },
    carts: { type: "siblings" },
    visits: { type: "counter" },
    tags: { type: "set" },
    events: { type: "row" },
    orders: { indexes: { byTown: ["town"] } },
    accounts: { writes: "agreed" },
    redis: { type: "redis" },
    exact: { writes: "agreed" },
  },
  redis: { rules: [{ keys: "exact:*", bucket: "exact" }] },
};

/** This call keeps its replica while that is merely slow, so the tables count it apart. */
export const MERGED_INCR = "merged INCR";

const RECORDS = 400;
const PAGE = 20;
const GROUPS = RECORDS / PAGE;
const FILL_TIMEOUT_MS = 30_000;

const anyUser = (): string => `user${randomInt(RECORDS)}`;
const balanceOf = async ({ db }: Application, key: string): Promise<unknown> =>
  (await db.bucket("accounts").get(key)).value;

export const KINDS: Readonly<Record<string, Kind>> = {
  get: { call: ({ db }) => db.bucket("users").get(anyUser()) },
  put: { call: ({ db }) => db.bucket("users").put(anyUser(), 1) },
  delete: { call: ({ db }, key) => db.bucket("users").delete(key) },
  "put of siblings": { call: replaceCart },
  add: {
    call: ({ db }, key) => db.bucket("visits").add(key, 1),
    effects: async ({ db }, key) => (await db.bucket("visits").count(key)).value,
  },
  "add to a new key": { call: ({ db }) => db.bucket("visits").add(randomUUID(), 1) },
  addTo: { call: ({ db }, key) => db.bucket("tags").addTo(key, `tag${randomInt(PAGE)}`) },
  getMany: { call: ({ db }) => db.bucket("users").getMany(Array.from({ length: PAGE }, anyUser)) },
  batch: { call: writeBatch },
  range: { call: ({ db }) => db.bucket("events").range(`day${randomInt(GROUPS)}`, { limit: PAGE }) },
  keys: { call: ({ db }) => db.bucket("users").keys({ limit: PAGE }) },
  find: { call: findOrders },
  "agreed get": { call: balanceOf },
  "agreed put": { call: ({ db }, key) => db.bucket("accounts").put(key, 1) },
  update: {
    call: ({ db }, key) => db.bucket("accounts").update(key, (balance) => Number(balance ?? 0) + 1),
    effects: balanceOf,
  },
  transaction: { call: raiseTwoBalances, effects: balanceOf },
  SET: { call: ({ redis }, key) => redis.set(key, "value") },
  "exact INCR": {
    call: ({ redis }, key) => redis.incr(`exact:${key}`),
    effects: ({ redis }, key) => redis.get(`exact:${key}`),
  },
  [MERGED_INCR]: { call: ({ redis }, key) => redis.incr(key), effects: ({ redis }, key) => redis.get(key) },
};

async function replaceCart({ db }: Application, key: string): Promise<void> {
  const carts = db.bucket("carts");
  const { context } = await carts.get(key);
  await carts.put(key, randomUUID(), { context });
}

async function writeBatch({ db }: Application, key: string): Promise<void> {
  const writes = Array.from({ length: 10 }, (_, index) => ({ bucket: "users", key: `${key}/${index}`, value: index }));
  await db.batch({ writes, partial: false });
}

async function findOrders({ db }: Application): Promise<void> {
  const byTown = db.bucket("orders").index("byTown");
  await byTown.find({ equal: [randomInt(GROUPS)], limit: PAGE });
}

async function raiseTwoBalances({ db }: Application, key: string): Promise<void> {
  const keys = [key, `${key}/savings`];
  await db.transaction(async (tx) => {
    const found = await tx.getMany("accounts", keys);
    for (const [index, each] of keys.entries()) tx.put("accounts", each, Number(found[index]?.value ?? 0) + 1);
  });
}

/** Writes what the reads will find. */
export async function fill({ db }: Application): Promise<void> {
  const indexes = Array.from({ length: RECORDS }, (_, index) => index);
  const batches = [
    indexes.map((index) => ({ bucket: "users", key: `user${index}`, value: index })),
    indexes.map((index) => ({ bucket: "events", key: `day${index % GROUPS}`, sort: `event${index}`, value: index })),
    indexes.map((index) => ({ bucket: "orders", key: `order${index}`, value: { town: index % GROUPS } })),
  ];
  for (const writes of batches)
    await db.batch({ writes, partial: false, consistency: "ALL", timeoutMs: FILL_TIMEOUT_MS });
}
