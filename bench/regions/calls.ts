/** The calls of an application that runs in several regions, and the buckets that they need. */
import type { MurmurClient } from "../../src/client/client.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";

export interface Call {
  readonly name: string;
  /** Writes what the call needs under a key that no other call uses. */
  prepare?(db: MurmurClient, key: string, sizes: Sizes): Promise<unknown>;
  /** `key` is the same for all calls of one region, and `number` counts them. */
  call(db: MurmurClient, key: string, number: number): Promise<unknown>;
}

export interface Sizes {
  /** How many idempotency keys the busy counter has. */
  readonly ids: number;
}

export const BUCKETS: ClusterOptions["buckets"] = {
  users: { type: "register" },
  visits: { type: "counter" },
  tags: { type: "set" },
  events: { type: "row" },
  orders: { indexes: { byTown: ["town"] } },
  fed: { feed: true },
  accounts: { writes: "agreed", consistency: { read: "QUORUM", write: "QUORUM" } },
};

export const LARGE_BYTES = 100_000;
export const LARGE: string = "x".repeat(LARGE_BYTES);
const SMALL = "x".repeat(100);
const PAGE = 20;
const BATCH_ITEMS = 100;
const QUORUM = { consistency: "QUORUM" } as const;

const numbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
const pageOf = (key: string): string[] => numbers(PAGE).map((index) => `${key}/${index}`);
const storing = (bucket: string, value: unknown) => (db: MurmurClient, key: string) =>
  db.bucket(bucket).put(key, value);

/** Calls without a level in their name have that of their bucket: `LOCAL_QUORUM`, or `QUORUM` if it is agreed. */
export const CALLS: readonly Call[] = [
  { name: "get", prepare: storing("users", SMALL), call: (db, key) => db.bucket("users").get(key) },
  { name: "put", call: storing("users", SMALL) },
  { name: "add", call: (db, key) => db.bucket("visits").add(key, 1) },
  { name: "addTo", call: (db, key, number) => db.bucket("tags").addTo(key, `tag ${number}`) },
  { name: "getMany", prepare: writePage, call: (db, key) => db.bucket("orders").getMany(pageOf(key)) },
  { name: "batch", call: writePage },
  { name: "range", prepare: writeCells, call: (db, key) => db.bucket("events").range(key, { limit: PAGE }) },
  {
    name: "find",
    prepare: writePage,
    call: (db, key) =>
      db
        .bucket("orders")
        .index("byTown")
        .find({ equal: [key] }),
  },
  { name: "get at QUORUM", prepare: storing("users", SMALL), call: (db, key) => db.bucket("users").get(key, QUORUM) },
  { name: "put at QUORUM", call: (db, key) => db.bucket("users").put(key, SMALL, QUORUM) },
  { name: "agreed get", prepare: storing("accounts", SMALL), call: (db, key) => db.bucket("accounts").get(key) },
  { name: "create", call: (db, key, number) => db.bucket("accounts").create(`${key}/${number}`, SMALL) },
  { name: "update", call: (db, key) => db.bucket("accounts").update(key, (balance) => Number(balance ?? 0) + 1) },
  { name: "transaction", call: transfer },
  { name: "large put", call: storing("users", LARGE) },
  { name: "large put, until a feed delivers it", call: putAndFollow },
  {
    name: "large get at QUORUM",
    prepare: storing("users", LARGE),
    call: (db, key) => db.bucket("users").get(key, QUORUM),
  },
  { name: "large agreed get", prepare: storing("accounts", LARGE), call: (db, key) => db.bucket("accounts").get(key) },
  { name: "large agreed put", call: storing("accounts", LARGE) },
  {
    name: "add to a counter with many idempotency keys",
    prepare: fillCounter,
    call: (db, key) => db.bucket("visits").add(key, 1, { idempotencyKey: true }),
  },
];

function writePage(db: MurmurClient, key: string): Promise<unknown> {
  const writes = pageOf(key).map((each) => ({ bucket: "orders", key: each, value: { town: key } }));
  return db.batch({ writes, partial: false });
}

function writeCells(db: MurmurClient, key: string): Promise<unknown> {
  const writes = pageOf("event").map((sort) => ({ bucket: "events", key, sort, value: SMALL }));
  return db.batch({ writes, partial: false });
}

function transfer(db: MurmurClient, key: string): Promise<unknown> {
  const [from, to] = [`${key}/from`, `${key}/to`];
  return db.transaction(async (tx) => {
    const [debited, credited] = await tx.getMany("accounts", [from, to]);
    tx.put("accounts", from, Number(debited?.value ?? 0) - 1);
    tx.put("accounts", to, Number(credited?.value ?? 0) + 1);
  });
}

async function putAndFollow(db: MurmurClient, key: string): Promise<void> {
  const fed = db.bucket("fed");
  const changes = fed.changes({ after: "now" });
  await changes.next();
  await fed.put(key, LARGE);
  for await (const change of changes) if (change.kind === "put" && change.key === key) return;
}

async function fillCounter(db: MurmurClient, key: string, { ids }: Sizes): Promise<void> {
  const add = () => db.bucket("visits").add(key, 1, { idempotencyKey: true });
  for (let done = 0; done < ids; done += BATCH_ITEMS)
    await Promise.all(numbers(Math.min(BATCH_ITEMS, ids - done)).map(add));
}
