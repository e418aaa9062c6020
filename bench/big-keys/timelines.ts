/**
 * A timeline beside Cassandra, at QUORUM: reading the latest twenty cells of a wide row, and appending to one.
 *
 * Cassandra answers a write before it is on disk, so MurmurDB runs with `durability: os`. Cassandra's table is ordered
 * with the newest cell first, as its users would declare it.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import { MurmurClient } from "../../src/client/client.js";
import { eachOf } from "../../test/process-cluster.js";
import { startCassandra } from "../other-stores/cassandra.js";
import { type CassandraDriver, cassandraKeyspace } from "../other-stores/clients.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { type Findings, patiently } from "../shared/findings.js";
import { perSecond } from "../shared/per-second.js";
import { BETWEEN_TURNS, rest } from "../shared/process-usage.js";
import type { BenchOptions, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { BUCKET, sortOf, TIMEOUT_MS, VALUE } from "./filled-rows.js";

interface Plan {
  readonly cells: number;
  readonly rounds: number;
  readonly roundMs: number;
  /** How long each store is under load before it is measured. */
  readonly warmUpMs: number;
  readonly flights: readonly number[];
}

interface Timelines {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  append(key: string, sort: string): Promise<unknown>;
  /** Appends these cells in one request. */
  appendAll(key: string, sorts: readonly string[]): Promise<unknown>;
  /** The sort keys of the latest cells, the newest first. */
  latest(key: string): Promise<readonly string[]>;
}

type Request = (store: Timelines) => Promise<unknown>;

const PAGE = 20;
const FILLED_TOGETHER = 200;
const FILLING_AT_ONCE = 4;

export function timelines(options: BenchOptions, findings: Findings): Promise<void> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    findings.note(
      `Timelines: requests a second in ${plan.rounds} alternating rounds of ${plan.roundMs} ms. Neither store waits for its disk.`,
    );
    let appended = 0;
    const requests: Record<string, Request> = {
      [`the latest ${PAGE}`]: (store) => store.latest("read"),
      append: (store) => store.append("appended", sortOf(appended++)),
    };
    const prepared = async (store: Timelines) => {
      say(`filling and warming up ${store.name}`);
      await fill(store, plan.cells);
      for (const request of Object.values(requests)) {
        await perSecond(() => request(store), Math.max(...plan.flights), plan.warmUpMs / 2);
      }
      return store;
    };
    const stores = [await prepared(await murmur(keep))];
    if (options.tiny !== true) {
      await findings.attempt("Cassandra", async () => stores.push(await prepared(await cassandra(keep, say))));
    }
    const rows: Row[] = [];
    for (const [name, request] of Object.entries(requests)) {
      say(name);
      for (const inFlight of plan.flights) {
        rows.push({
          request: name,
          "in flight": String(inFlight),
          ...(await findings.sideBySide(name, stores, () => compare(stores, request, inFlight, plan))),
        });
      }
    }
    const labels = ["request", "in flight"].map((name) => ({ name, isLabel: true }));
    const columns = [...labels, { name: "MurmurDB" }, { name: "Cassandra" }, { name: "ratio", digits: 2 }];
    findings.add({ title: `A timeline of ${plan.cells.toLocaleString("en-US")} cells`, columns, rows });
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { cells: 40, rounds: 1, roundMs: 30, warmUpMs: 10, flights: [4] };
  if (quick) return { cells: 2000, rounds: 2, roundMs: 300, warmUpMs: 2000, flights: [1, 16] };
  return { cells: 100_000, rounds: 5, roundMs: 500, warmUpMs: 40_000, flights: [1, 16, 64] };
}

async function fill(store: Timelines, cells: number): Promise<void> {
  const sorts = Array.from({ length: cells }, (_, index) => sortOf(index));
  const firsts = Array.from({ length: Math.ceil(cells / FILLED_TOGETHER) }, (_, at) => at * FILLED_TOGETHER);
  await eachOf(firsts, FILLING_AT_ONCE, async (first) => {
    await patiently(() => store.appendAll("read", sorts.slice(first, first + FILLED_TOGETHER)));
  });
  const latest = await store.latest("read");
  if (latest.join() !== sorts.slice(-PAGE).reverse().join()) {
    throw new Error(`${store.name} gave other cells than the latest: ${latest.join(", ")}`);
  }
}

async function compare(stores: readonly Timelines[], request: Request, inFlight: number, plan: Plan): Promise<Row> {
  const pids = stores.flatMap((store) => store.pids);
  const rates = stores.map((): number[] => []);
  for (let round = 0; round < plan.rounds; round++) {
    for (const [index, store] of stores.entries()) {
      await rest(pids, { ...BETWEEN_TURNS, mostMs: plan.roundMs });
      rates[index]?.push(await perSecond(() => request(store), inFlight, plan.roundMs));
    }
  }
  const [ours = [], theirs] = rates;
  return {
    MurmurDB: spreadOf(ours),
    Cassandra: theirs && spreadOf(theirs),
    ratio: theirs && ratioSpread(ours, theirs),
  };
}

async function murmur(keep: Keep): Promise<Timelines> {
  const cluster = await benchCluster(keep, { durability: "os", buckets: { [BUCKET]: { type: "row" } } });
  const db = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: TIMEOUT_MS }));
  const rows = db.bucket(BUCKET);
  return {
    name: "MurmurDB",
    pids: pidsOf(cluster),
    append: (key, sort) => rows.put(key, VALUE, { sort }),
    appendAll: (key, sorts) => {
      const writes = sorts.map((sort) => ({ bucket: BUCKET, key, sort, value: VALUE }));
      return db.batch({ writes, partial: false, return: "minimal" });
    },
    latest: async (key) => (await rows.range(key, { reverse: true, limit: PAGE })).cells.map(({ sort }) => sort),
  };
}

async function cassandra(keep: Keep, say: (text: string) => void): Promise<Timelines> {
  say("starting Cassandra");
  const { access, pids } = await startCassandra(keep, say);
  const driver = createRequire(join(access.folder, "package.json"))(access.client) as CassandraDriver;
  const client = await cassandraKeyspace(driver, access.addresses);
  keep({ close: () => client.shutdown() });
  await client.execute(
    "CREATE TABLE bench.timelines (k text, s text, v text, PRIMARY KEY (k, s)) WITH CLUSTERING ORDER BY (s DESC)",
  );
  const options = { prepare: true, consistency: driver.types.consistencies.quorum };
  const insert = "INSERT INTO bench.timelines (k, s, v) VALUES (?, ?, ?)";
  const select = `SELECT s, v FROM bench.timelines WHERE k = ? LIMIT ${PAGE}`;
  return {
    name: "Cassandra",
    pids,
    append: (key, sort) => client.execute(insert, [key, sort, VALUE], options),
    appendAll: (key, sorts) => {
      const inserts = sorts.map((sort) => ({ query: insert, params: [key, sort, VALUE] }));
      return client.batch(inserts, { ...options, logged: false });
    },
    latest: async (key) => (await client.execute(select, [key], options)).rows.map(({ s }) => s ?? ""),
  };
}
