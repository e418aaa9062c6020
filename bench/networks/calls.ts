/** The kinds of calls that the bench makes, and the data that they read. */
import { randomInt, randomUUID } from "node:crypto";
import type { MurmurClient } from "../../src/client/client.js";
import { patiently } from "../shared/findings.js";

export const SIZES = ["small", "large"] as const;
export type Size = (typeof SIZES)[number];

/** `index` counts the calls of this kind and size. */
export type Call = (db: MurmurClient, index: number) => Promise<unknown>;

const ITEMS = 100;
const ITEM = "x".repeat(10_000);
const FEW = 10;
const MANY = 30;
const LARGE_VALUE = ITEM.repeat(MANY);
/** One in so many small updates and transactions goes to the regional bucket. */
const REGIONAL_EVERY = 5;
const TOWN = "Turin";
const FILL_TIMEOUT_MS = 30_000;

export const SIZES_NOTE = `A large call moves ${LARGE_VALUE.length / 1000} kB; a large range has ${ITEMS} cells of ${ITEM.length / 1000} kB, and a large update or transaction ${(FEW * ITEM.length) / 1000} kB.`;

const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, index) => `key${index}`);
const newKeys = (count: number): string[] => Array.from({ length: count }, () => randomUUID());
const agreedBucket = (index: number): string => (index % REGIONAL_EVERY === 0 ? "carts" : "accounts");

/** Reads find data that nobody changes, and each write has new keys. So no call waits for another one's key. */
export const CALLS = {
  get: {
    small: (db) => db.bucket("settings").get(`key${randomInt(MANY)}`),
    large: (db) => db.bucket("photos").get("photo"),
  },
  put: {
    small: (db) => db.bucket("events").put(randomUUID(), 1),
    large: (db) => db.bucket("events").put(randomUUID(), LARGE_VALUE),
  },
  range: {
    small: (db) => db.bucket("threads").range("short"),
    large: (db) => db.bucket("threads").range("long"),
  },
  getMany: {
    small: (db) => db.bucket("settings").getMany(keysUpTo(FEW)),
    large: (db) => db.bucket("documents").getMany(keysUpTo(MANY)),
  },
  batch: {
    small: (db) => writeBatch(db, FEW, 1),
    large: (db) => writeBatch(db, MANY, ITEM),
  },
  entries: {
    small: (db) => walk(db, "settings"),
    large: (db) => walk(db, "documents"),
  },
  update: {
    small: (db, index) => db.bucket(agreedBucket(index)).update(randomUUID(), () => 1),
    large: (db) => db.bucket("accounts").update(randomUUID(), () => ITEM.repeat(FEW)),
  },
  transaction: {
    small: (db, index) => db.transact({ writes: writesOf(agreedBucket(index), newKeys(2), 1) }),
    large: readAndWrite,
  },
} satisfies Record<string, Record<Size, Call>>;

export type Kind = keyof typeof CALLS;
export const KINDS = Object.keys(CALLS) as readonly Kind[];

/**
 * These kinds are only small. Some change one key again and again, so that their calls overlap on a far network. All
 * builds must have each of them.
 */
export const FURTHER_CALLS = {
  delete: (db) => db.bucket("events").delete(randomUUID()),
  overwrite: (db, index) => db.bucket("events").put("latest", index),
  "expiring put": (db) => db.bucket("events").put(randomUUID(), 1, { ttl: "5s" }),
  add: (db) => db.bucket("visits").add("home", 1, { idempotencyKey: true }),
  addTo: (db, index) => db.bucket("tags").addTo("post", `tag${index % FEW}`),
  removeFrom: (db, index) => db.bucket("tags").removeFrom("post", `tag${index % FEW}`),
  editMap: (db, index) => db.bucket("profiles").editMap("ada", { set: { visits: index } }),
  clearCells: (db) => db.bucket("threads").clearCells(randomUUID()),
  query: findOrders,
  create: (db) => db.bucket("accounts").create(randomUUID(), 1),
  lock: lockAndRelease,
  session: writeAndRead,
  watch: watchOwnPut,
  publish: (db) => db.publish("news", "hello"),
} satisfies Record<string, Call>;

export type FurtherKind = keyof typeof FURTHER_CALLS;
export const FURTHER_KINDS = Object.keys(FURTHER_CALLS) as readonly FurtherKind[];

export function callOf(kind: Kind | FurtherKind, size: Size): Call {
  return kind in CALLS ? CALLS[kind as Kind][size] : FURTHER_CALLS[kind as FurtherKind];
}

/** The large range, with the default limit and a higher one in turn, because the limit decides on its connection. */
export const download: Call = (db, index) => db.bucket("threads").range("long", { limit: ITEMS * (1 + (index % 2)) });

function writesOf(bucket: string, keys: readonly string[], value: unknown) {
  return keys.map((key) => ({ bucket, key, value }));
}

function writeBatch(db: MurmurClient, count: number, value: unknown): Promise<unknown> {
  return db.batch({ writes: writesOf("events", newKeys(count), value), partial: false });
}

async function walk(db: MurmurClient, bucket: string): Promise<void> {
  let count = 0;
  for await (const _ of db.bucket(bucket).entries()) count++;
  if (count !== MANY) throw new Error(`the walk has yielded ${count} of ${MANY} entries`);
}

function readAndWrite(db: MurmurClient): Promise<unknown> {
  const keys = newKeys(FEW);
  return db.transaction(async (tx) => {
    await tx.getMany("accounts", keys);
    for (const key of keys) tx.put("accounts", key, ITEM);
  });
}

async function findOrders(db: MurmurClient): Promise<void> {
  const byTown = db.bucket("orders").index("byTown");
  const { items } = await byTown.find({ equal: [TOWN] });
  if (items.length !== FEW) throw new Error(`the query has found ${items.length} of ${FEW} orders`);
}

async function lockAndRelease(db: MurmurClient): Promise<void> {
  const lock = await db.bucket("accounts").lock(randomUUID(), { ttl: "30s", waitMs: 0 });
  await lock.release();
}

/** The level of the write is named, because its default differs between builds. */
async function writeAndRead(db: MurmurClient): Promise<void> {
  const [events, key] = [db.session().bucket("events"), randomUUID()];
  await events.put(key, 1, { w: "QUORUM" });
  if (!(await events.get(key)).found) throw new Error("the session has not read its own write");
}

/** A watch yields the present state first, and the put follows that. It would retry an error for ever. */
async function watchOwnPut(db: MurmurClient): Promise<void> {
  const [news, key] = [db.bucket("news"), randomUUID()];
  const failure = new AbortController();
  for await (const change of news.watch(key, { signal: failure.signal, onError: (error) => failure.abort(error) })) {
    if (change.kind === "put") return;
    await news.put(key, 1);
  }
}

/** Writes what the reads will find. It then makes each call once, which shows that it works and compiles its code. */
export async function prepare(Client: typeof MurmurClient, url: string): Promise<void> {
  const db = new Client({ nodes: [url], onlyGivenNodes: true, timeoutMs: FILL_TIMEOUT_MS });
  const cellsOf = (key: string, count: number, value: unknown) =>
    keysUpTo(count).map((sort) => ({ bucket: "threads", key, sort, value }));
  const batches = [
    [...writesOf("settings", keysUpTo(MANY), 1), ...cellsOf("short", FEW, 1)],
    [...writesOf("documents", keysUpTo(MANY), ITEM), ...writesOf("photos", ["photo"], LARGE_VALUE)],
    [...cellsOf("long", ITEMS, ITEM), ...writesOf("orders", keysUpTo(FEW), { town: TOWN })],
  ];
  const calls = [...KINDS.flatMap((kind): Call[] => Object.values(CALLS[kind])), ...Object.values<Call>(FURTHER_CALLS)];
  try {
    for (const writes of batches) await patiently(() => db.batch({ writes, partial: false, consistency: "ALL" }));
    await Promise.all(calls.map((call) => patiently(() => call(db, 0))));
  } finally {
    await db.close();
  }
}
