/** The everyday calls in MurmurDB and in Cassandra. */
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import { eventually } from "../../test/eventually.js";
import { type CassandraDriver, cassandraKeyspace } from "../other-stores/clients.js";
import type { Access } from "../other-stores/store.js";
import { clientIn } from "../release/builds.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { type CallStore, VALUE } from "./calls.js";

export const BUCKETS: NonNullable<ClusterOptions["buckets"]> = {
  users: {},
  chat: { type: "row" },
  visits: { type: "counter" },
  tags: { type: "set" },
  profiles: { type: "map" },
  orders: { indexes: { byTown: ["town"] } },
  names: { writes: "agreed" },
};

const TABLES = [
  "users (k text PRIMARY KEY, v text)",
  "chat (k text, s text, v text, PRIMARY KEY (k, s))",
  "visits (k text PRIMARY KEY, v counter)",
  "tags (k text PRIMARY KEY, v set<text>)",
  "profiles (k text PRIMARY KEY, v map<text, text>)",
  "orders (k text PRIMARY KEY, town int, v text)",
  "names (k text PRIMARY KEY, v text)",
];

const POLL_MS = 200;

export function callStoreOf(access: Access): Promise<CallStore> {
  return access.client === "murmurdb" ? murmur(access) : cassandra(access);
}

async function murmur(access: Access): Promise<CallStore> {
  const MurmurClient = await clientIn(access);
  const db = new MurmurClient({ nodes: access.addresses, timeoutMs: timeoutFromTest() });
  const [users, chat, orders] = [db.bucket("users"), db.bucket("chat"), db.bucket("orders")];
  const [visits, tags, profiles] = [db.bucket("visits"), db.bucket("tags"), db.bucket("profiles")];
  const [names, byTown] = [db.bucket("names"), orders.index("byTown")];
  return {
    put: (key) => users.put(key, VALUE),
    get: async (key) => (await users.get(key)).values.length,
    getMany: async (keys) => (await users.getMany(keys)).filter(({ found }) => found).length,
    putMany: (keys) =>
      db.batch({ writes: keys.map((key) => ({ bucket: "users", key, value: VALUE })), partial: false }),
    putCell: (row, sort) => chat.put(row, VALUE, { sort }),
    range: async (row, limit) => (await chat.range(row, { limit })).cells.length,
    increment: (key) => visits.add(key, 1),
    // Cassandra does not return the new collection either.
    addToSet: (key, elements) => tags.addTo(key, elements, { return: "minimal" }),
    setFields: (key, set) => profiles.editMap(key, { set }, { return: "minimal" }),
    putOrder: (key, town) => orders.put(key, { town, text: VALUE }),
    findOrders: async (town, limit) => (await byTown.find({ equal: [town], limit })).items.length,
    create: (key) => names.create(key, VALUE),
  };
}

async function cassandra({ client: library, folder, addresses }: Access): Promise<CallStore> {
  const driver = createRequire(join(folder, "package.json"))(library) as CassandraDriver;
  const client = await cassandraKeyspace(driver, addresses);
  for (const table of TABLES) await client.execute(`CREATE TABLE bench.${table}`);
  await client.execute("CREATE INDEX ON bench.orders (town) USING 'sai'");

  const options = { prepare: true, consistency: driver.types.consistencies.quorum };
  const run = (query: string, ...values: unknown[]) => client.execute(query, values, options);
  const count = async (query: string, ...values: unknown[]) => (await run(query, ...values)).rows.length;
  const insert = "INSERT INTO bench.users (k, v) VALUES (?, ?)";
  const findOrders = (town: number, limit: number) =>
    count("SELECT * FROM bench.orders WHERE town = ? LIMIT ?", town, limit);
  // It refuses queries until its nodes have told each other that the index is built.
  await eventually(
    () => findOrders(0, 1).catch((error) => sleep(POLL_MS, String(error))),
    (found) => found === 0,
  );

  return {
    put: (key) => run(insert, key, VALUE),
    get: (key) => count("SELECT v FROM bench.users WHERE k = ?", key),
    getMany: (keys) => count("SELECT k, v FROM bench.users WHERE k IN ?", keys),
    putMany: (keys) =>
      client.batch(
        keys.map((key) => ({ query: insert, params: [key, VALUE] })),
        { ...options, logged: false },
      ),
    putCell: (row, sort) => run("INSERT INTO bench.chat (k, s, v) VALUES (?, ?, ?)", row, sort, VALUE),
    range: (row, limit) => count("SELECT s, v FROM bench.chat WHERE k = ? LIMIT ?", row, limit),
    increment: (key) => run("UPDATE bench.visits SET v = v + 1 WHERE k = ?", key),
    addToSet: (key, elements) => run("UPDATE bench.tags SET v = v + ? WHERE k = ?", elements, key),
    setFields: (key, fields) => run("UPDATE bench.profiles SET v = v + ? WHERE k = ?", fields, key),
    putOrder: (key, town) => run("INSERT INTO bench.orders (k, town, v) VALUES (?, ?, ?)", key, town, VALUE),
    findOrders,
    create: (key) => run("INSERT INTO bench.names (k, v) VALUES (?, ?) IF NOT EXISTS", key, VALUE),
  };
}
