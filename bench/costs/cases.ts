/** The calls whose cost the bench `costs` measures. Most have a small and a large input, and should cost the same on both. */
import type { Redis } from "ioredis";
import type { MurmurClient } from "../../src/client/client.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import type { Keep } from "../shared/closing.js";

export const CLUSTER: ClusterOptions = {
  durability: "os",
  buckets: {
    merged: { type: "redis" },
    counters: { type: "counter" },
    sets: { type: "set" },
    maps: { type: "map" },
    rows: { type: "row" },
    watched: { feed: true },
  },
  redis: { keys: "exact", rules: [{ keys: "merged:*", bucket: "merged" }] },
};

/** The clients of one build's cluster. */
export interface Clients {
  readonly db: MurmurClient;
  /** Makes a further client, which is closed at the end. */
  newClient(): MurmurClient;
  /** A client for each node, which uses only that one. */
  readonly pinned: readonly MurmurClient[];
  /** One of several connections to one node, in turns. */
  redis(): Redis;
  readonly keep: Keep;
}

/** `serial` is different for each call. A call throws if its result is wrong, which must not count as cheap. */
export type Call = (serial: number) => Promise<unknown>;

export interface Case {
  /** In lower case. Each size is a row, named `name/size`. */
  readonly name: string;
  /** The numbers of elements, bytes or clients. */
  readonly sizes: readonly number[];
  /** The default is 1. */
  readonly inFlight?: number;
  /** Writes what the calls need, under keys that no other row uses. */
  prepare(clients: Clients, size: number, row: string): Promise<Call>;
}

/** An exact collection has at most 1 MiB of JSON. */
const ELEMENTS = [10, 1000, 40_000];
const ELEMENTS_PER_FILL = 2500;
const KEYS = 1000;
const MANY_IN_FLIGHT = 16;

/** Names of 8 characters in no order, so that calls fall anywhere in a collection. */
function nameOf(number: number): string {
  return `u${(Math.imul(number + 1, 0x9e3779b1) >>> 0).toString(36).padStart(7, "0")}`;
}

function expect(isRight: boolean): void {
  if (!isRight) throw new Error("a call has returned a wrong result");
}

interface Element {
  readonly key: string;
  readonly name: string;
  readonly size: number;
}

/** The command that fills a collection, with its words for one element. */
const FILLS = {
  HSET: (number: number) => [nameOf(number), "1"],
  ZADD: (number: number) => [String(number), nameOf(number)],
};

/** A call on one element of a collection, for an exact key and for a merged one. */
function onCollection(
  command: string,
  fill: keyof typeof FILLS,
  call: (redis: Redis, element: Element) => Promise<unknown>,
): Case[] {
  return ["exact", "merged"].map((kind) => ({
    name: `${kind}/${command}`,
    sizes: ELEMENTS,
    async prepare({ redis }, size, row) {
      const key = `${kind}:${row}`;
      for (let from = 0; from < size; from += ELEMENTS_PER_FILL) {
        const numbers = Array.from({ length: Math.min(ELEMENTS_PER_FILL, size - from) }, (_, index) => from + index);
        await redis().call(fill, key, ...numbers.flatMap(FILLS[fill]));
      }
      return (serial) => call(redis(), { key, name: nameOf(serial % size), size });
    },
  }));
}

async function topTen(redis: Redis, { key }: Element): Promise<void> {
  expect((await redis.zrevrange(key, 0, 9)).length === 10);
}

async function wholeScan(redis: Redis, { key, size }: Element): Promise<void> {
  let words = 0;
  for await (const page of redis.hscanStream(key, { count: 1000 })) words += page.length;
  expect(words >= 2 * size);
}

const POPULAR_IN_FLIGHT = 64;
const WATCHING_CLIENTS_MAX = 10;
const MINIMAL = { return: "minimal" } as const;

async function fillInParts(size: number, fill: (names: string[]) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < size; from += ELEMENTS_PER_FILL) {
    await fill(Array.from({ length: Math.min(ELEMENTS_PER_FILL, size - from) }, (_, index) => nameOf(from + index)));
  }
}

/** Up to ten clients watch these keys, each key once. A call puts one key, and waits until its watch has the value. */
async function prepareWatchedPut({ db, newClient, keep }: Clients, keys: number, row: string): Promise<Call> {
  const clients = Array.from({ length: Math.min(keys, WATCHING_CLIENTS_MAX) }, newClient);
  const watches = Array.from({ length: keys }, (_, index) =>
    (clients[index % clients.length] as MurmurClient).bucket("watched").watch(`${row}:${index}`),
  );
  keep({ close: async () => void (await Promise.all(watches.map((watch) => watch.return()))) });
  await Promise.all(watches.map((watch) => watch.next()));
  return async (serial) => {
    const seen = watches[serial % keys]?.next();
    const [change] = await Promise.all([seen, db.bucket("watched").put(`${row}:${serial % keys}`, serial)]);
    expect(change?.value?.kind === "put");
  };
}

/** Changes one key through all nodes in turn, so that its replicas usually hold changes that a coordinator has not seen. */
function contended(
  name: string,
  sizes: readonly number[],
  prepare: (db: MurmurClient, size: number, key: string) => Promise<unknown>,
  change: (db: MurmurClient, key: string, serial: number, size: number) => Promise<unknown>,
): Case {
  return {
    name: `contended/${name}`,
    sizes,
    inFlight: POPULAR_IN_FLIGHT,
    async prepare({ db, pinned }, size, row) {
      await prepare(db, size, row);
      return (serial) => change(pinned[serial % pinned.length] as MurmurClient, row, serial, size);
    },
  };
}

const incrementWithId = (db: MurmurClient, key: string) => db.bucket("counters").add(key, 1, { idempotencyKey: true });

const CONTENDED_CASES: readonly Case[] = [
  contended(
    "counter",
    [1],
    (db, _, key) => db.bucket("counters").add(key, 0),
    (db, key) => db.bucket("counters").add(key, 1),
  ),
  contended(
    "counter-with-ids",
    [10_000],
    (db, ids, key) => fillInParts(ids, (names) => Promise.all(names.map(() => incrementWithId(db, key)))),
    incrementWithId,
  ),
  contended(
    "set",
    [10, 100_000],
    (db, size, key) => fillInParts(size, (names) => db.bucket("sets").addTo(key, names, MINIMAL)),
    (db, key, serial, size) => db.bucket("sets").addTo(key, nameOf(serial % size), MINIMAL),
  ),
  contended(
    "field",
    [1, 10],
    (db, _, key) => db.bucket("maps").editMap(key, { set: { [nameOf(0)]: 0 } }),
    (db, key, serial, size) => db.bucket("maps").editMap(key, { set: { [nameOf(serial % size)]: serial } }),
  ),
];

const CLIENT_CASES: readonly Case[] = [
  { name: "client/watched-put", sizes: [1, 100, 5000], prepare: prepareWatchedPut },
  {
    name: "client/popular-set",
    sizes: ELEMENTS,
    inFlight: POPULAR_IN_FLIGHT,
    async prepare({ db }, size, row) {
      const sets = db.bucket("sets");
      await fillInParts(size, (names) => sets.addTo(row, names, MINIMAL));
      return (serial) => sets.addTo(row, nameOf(serial % size), MINIMAL);
    },
  },
  {
    name: "client/map-field",
    sizes: ELEMENTS,
    async prepare({ db }, size, row) {
      const assign = (names: readonly string[], value: number) =>
        db.bucket("maps").editMap(row, { set: Object.fromEntries(names.map((name) => [name, value])) }, MINIMAL);
      await fillInParts(size, (names) => assign(names, 0));
      return (serial) => assign([nameOf(serial % size)], serial);
    },
  },
  {
    name: "client/increment-with-id",
    sizes: [1, KEYS],
    inFlight: POPULAR_IN_FLIGHT,
    async prepare({ db }, counters, row) {
      // Each counter gets a thousand ids, so that the cost of a call does not grow with the length of the run.
      const keyOf = (serial: number) => `${row}:${Math.floor(serial / (1000 * counters))}:${serial % counters}`;
      return (serial) => db.bucket("counters").add(keyOf(serial), 1, { idempotencyKey: true });
    },
  },
  {
    name: "client/burst-of-pages",
    sizes: [10, 400],
    async prepare({ db }, pages, row) {
      const keys = Array.from({ length: pages }, (_, index) => `${row}:${index}`);
      await db.batch({ writes: keys.map((key) => ({ bucket: "rows", key, sort: "a", value: 1 })), partial: false });
      const read = async (key: string) => expect((await db.bucket("rows").range(key, { limit: 5 })).cells.length === 1);
      return () => Promise.all(keys.map(read));
    },
  },
];

export const CASES: readonly Case[] = [
  ...CLIENT_CASES,
  ...CONTENDED_CASES,
  ...onCollection("hget", "HSET", async (redis, { key, name }) => expect((await redis.hget(key, name)) === "1")),
  ...onCollection("hscan-10", "HSET", (redis, { key }) => redis.hscan(key, 0, "COUNT", 10)),
  ...onCollection("whole-hscan", "HSET", wholeScan),
  ...onCollection("zrevrange-10", "ZADD", topTen),
  ...onCollection("zincrby-and-top-10", "ZADD", async (redis, element) => {
    await redis.zincrby(element.key, 1, element.name);
    await topTen(redis, element);
  }),
  {
    name: "exact/set-ex",
    sizes: [100, 100_000],
    inFlight: MANY_IN_FLIGHT,
    async prepare({ redis }, bytes, row) {
      // A key never gets the value that it has, because SQLite would not write the same pages again.
      const values = ["a", "b", "c"].map((letter) => letter.repeat(bytes));
      return (serial) => redis().set(`${row}:${serial % KEYS}`, values[serial % values.length] as string, "EX", 3600);
    },
  },
  {
    name: "exact/mset",
    sizes: [2, 10, 100],
    inFlight: MANY_IN_FLIGHT,
    async prepare({ redis }, keys, row) {
      const pairOf = (number: number) => [`${row}:${number % (keys * KEYS)}`, String(number).padEnd(100)];
      return (serial) => redis().mset(Array.from({ length: keys }, (_, index) => pairOf(serial * keys + index)).flat());
    },
  },
];
