/**
 * Queries and writes at QUORUM, beside Cassandra's storage-attached index. Each store has the same users twice: with an
 * index on their scores, and without one. Cassandra answers a write before it is on disk, so MurmurDB runs with
 * `durability: os`.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import { orderedToken } from "../../src/core/replica/storage-keys.js";
import { utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { eventually } from "../../test/eventually.js";
import { eachOf } from "../../test/process-cluster.js";
import { startCassandra } from "../other-stores/cassandra.js";
import { type CassandraDriver, cassandraKeyspace } from "../other-stores/clients.js";
import { perSecond } from "../shared/closed-loop.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { type Findings, patiently } from "../shared/findings.js";
import type { Row, Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { keyOf } from "../size/values.js";
import { type Arm, anyBelow, type Finder, finderOf, INDEX, inTurns, QUERIES, type Rounds, userWith } from "./users.js";

export interface ComparisonPlan extends Omit<Rounds, "inFlight"> {
  readonly keys: number;
  readonly flights: readonly number[];
  /** How long each store is under each kind of load before it is measured. */
  readonly warmUpMs: number;
  readonly hasCassandra: boolean;
}

const TABLES = ["indexed", "plain"] as const;
type TableName = (typeof TABLES)[number];

interface UserStore extends Finder {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  write(table: TableName, user: number, score: number): Promise<unknown>;
  /** Writes these users in one request, with their first scores. */
  fill(table: TableName, users: readonly number[]): Promise<unknown>;
}

type Say = (text: string) => void;

/** Cassandra refuses a batch of several partitions above 50 KiB, and a user takes some 150 bytes there. */
const FILLED_TOGETHER = 200;
const FILLING_AT_ONCE = 4;
const POLL_MS = 200;
const LABELS = ["request", "in flight"].map((name) => ({ name, isLabel: true }));

export function besideCassandra(plan: ComparisonPlan, findings: Findings, say: Say): Promise<void> {
  return closingAfter(async (keep) => {
    const users = inOrderOfTokens(plan.keys);
    const stores = [await filled(await murmur(keep), users, say)];
    if (plan.hasCassandra) {
      await findings.attempt("Cassandra", async () =>
        stores.push(await filled(await cassandra(keep, say), users, say)),
      );
    }
    findings.add(await queries(stores, plan, findings, say));
    // The writes come last, because they change the scores.
    findings.add(await writes(stores, plan, findings, say));
  });
}

/** The numbers of the users in the order of MurmurDB's stores, in which a batch changes the fewest pages. */
function inOrderOfTokens(keys: number): number[] {
  const placed = Array.from({ length: keys }, (_, user) => ({
    user,
    token: Number(orderedToken(tokenOf(utf8(keyOf(user))))),
  }));
  return placed.sort((a, b) => a.token - b.token).map(({ user }) => user);
}

async function filled(store: UserStore, users: readonly number[], say: Say): Promise<UserStore> {
  say(`filling ${store.name}`);
  const firsts = Array.from({ length: Math.ceil(users.length / FILLED_TOGETHER) }, (_, at) => at * FILLED_TOGETHER);
  await eachOf(firsts, FILLING_AT_ONCE, async (first) => {
    for (const table of TABLES) await patiently(() => store.fill(table, users.slice(first, first + FILLED_TOGETHER)));
  });
  return store;
}

async function queries(stores: UserStore[], plan: ComparisonPlan, findings: Findings, say: Say): Promise<Table> {
  const rows: Row[] = [];
  const measure = async (request: string, query: (typeof QUERIES)[string]) => {
    const measured: Row[] = [];
    say(request);
    const arms = stores.map((store) => armOf(store, request, () => query(store, plan.keys)));
    await warmUp(arms, plan);
    for (const inFlight of plan.flights) {
      const [ours, theirs] = await inTurns(arms, { ...plan, inFlight });
      measured.push({
        request,
        "in flight": String(inFlight),
        MurmurDB: ours && spreadOf(ours.rates),
        Cassandra: theirs && spreadOf(theirs.rates),
        ratio: ours && theirs && ratioSpread(ours.rates, theirs.rates),
        "MurmurDB us": ours?.micros,
        "Cassandra us": theirs?.micros,
      });
    }
    return measured;
  };
  for (const [request, query] of Object.entries(QUERIES)) {
    rows.push(...(await findings.sideBySide(request, stores, () => measure(request, query))));
  }
  const figures = ["MurmurDB", "Cassandra", "ratio", "MurmurDB us", "Cassandra us"].map((name) => ({ name }));
  const title = `Queries a second by an index, among ${plan.keys.toLocaleString("en-US")} keys`;
  return { title, columns: [...LABELS, ...figures], rows };
}

async function writes(
  stores: readonly UserStore[],
  plan: ComparisonPlan,
  findings: Findings,
  say: Say,
): Promise<Table> {
  const rows: Row[] = [];
  const measure = async (store: UserStore) => {
    say(`writes to ${store.name}`);
    const write = (table: TableName) => store.write(table, anyBelow(plan.keys), anyBelow(plan.keys));
    const arms = TABLES.map((table) => armOf(store, `write, ${table}`, () => write(table)));
    await warmUp(arms, plan, 1 / arms.length);
    for (const inFlight of plan.flights) {
      const [indexed, plain] = await inTurns(arms, { ...plan, inFlight });
      rows.push({
        request: `write to ${store.name}`,
        "in flight": String(inFlight),
        "one index": indexed && spreadOf(indexed.rates),
        "no index": plain && spreadOf(plain.rates),
        ratio: indexed && plain && ratioSpread(indexed.rates, plain.rates),
        "one index us": indexed?.micros,
        "no index us": plain?.micros,
      });
    }
  };
  for (const store of stores) await findings.attempt(`writes to ${store.name}`, () => measure(store));
  const figures = ["one index", "no index", "ratio", "one index us", "no index us"].map((name) => ({ name }));
  return { title: "Writes a second, each of which changes the indexed field", columns: [...LABELS, ...figures], rows };
}

function armOf({ name, pids }: UserStore, what: string, request: Arm["request"]): Arm {
  return { name: `${what} (${name})`, pids, request };
}

async function warmUp(arms: readonly Arm[], plan: ComparisonPlan, share = 1): Promise<void> {
  for (const { request } of arms) await perSecond(request, Math.max(...plan.flights), share * plan.warmUpMs);
}

async function murmur(keep: Keep): Promise<UserStore> {
  const buckets = { indexed: { indexes: { [INDEX.name]: INDEX.fields } }, plain: {} };
  const cluster = await benchCluster(keep, { durability: "os", buckets });
  const db = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: timeoutFromTest() }));
  const tables = { indexed: db.bucket("indexed"), plain: db.bucket("plain") };
  return {
    name: "MurmurDB",
    pids: pidsOf(cluster),
    ...finderOf(tables.indexed.index(INDEX.name)),
    write: (table, user, score) => tables[table].put(keyOf(user), userWith(score)),
    fill: (bucket, users) => {
      const writes = users.map((user) => ({ bucket, key: keyOf(user), value: userWith(user) }));
      return db.batch({ writes, partial: false, return: "minimal" });
    },
  };
}

async function cassandra(keep: Keep, say: Say): Promise<UserStore> {
  say("starting Cassandra");
  const { access, pids } = await startCassandra(keep, say);
  const driver = createRequire(join(access.folder, "package.json"))(access.client) as CassandraDriver;
  const client = await cassandraKeyspace(driver, access.addresses);
  keep({ close: () => client.shutdown() });
  for (const table of TABLES) {
    await client.execute(`CREATE TABLE bench.${table} (k text PRIMARY KEY, score int, name text)`);
  }
  await client.execute("CREATE INDEX ON bench.indexed (score) USING 'sai'");
  const options = { prepare: true, consistency: driver.types.consistencies.quorum };
  const found = async (condition: string, values: readonly number[]) =>
    (await client.execute(`SELECT k, score, name FROM bench.indexed WHERE ${condition}`, values, options)).rows.length;
  const insertOf = (table: TableName, user: number, score: number) => ({
    query: `INSERT INTO bench.${table} (k, score, name) VALUES (?, ?, ?)`,
    params: [keyOf(user), score, userWith(score).name],
  });
  const equal = (score: number) => found("score = ?", [score]);
  // It refuses queries until its nodes have told each other that the index is built.
  await eventually(
    () => equal(0).catch((error) => sleep(POLL_MS, String(error))),
    (answer) => answer === 0,
  );
  return {
    name: "Cassandra",
    pids,
    equal,
    range: (from, to) => found("score >= ? AND score < ?", [from, to]),
    write: (table, user, score) => {
      const { query, params } = insertOf(table, user, score);
      return client.execute(query, params, options);
    },
    fill: (table, users) => {
      const inserts = users.map((user) => insertOf(table, user, user));
      return client.batch(inserts, { ...options, logged: false });
    },
  };
}
