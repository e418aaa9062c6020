/** What secondary indexes cost: queries and writes beside Cassandra, and queries as the bucket grows. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { IndexesReport } from "../../src/api/reports/index-reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { JSON_TYPE } from "../../src/util/json-value.js";
import { grouped } from "../../src/util/words.js";
import { NODES } from "../other-stores/store.js";
import { perSecond } from "../shared/closed-loop.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { Findings } from "../shared/findings.js";
import type { BenchOptions, Result, Row, Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { growingMurmur } from "../size/growing-store.js";
import { besideCassandra, type ComparisonPlan } from "./beside-cassandra.js";
import { finderOf, INDEX, inTurns, QUERIES, userWith } from "./users.js";

interface Plan extends ComparisonPlan {
  /** The numbers of keys of the small and the large bucket. */
  readonly sizes: readonly [number, number];
}

const THIS_CHECKOUT = join(import.meta.dirname, "../../../");
/** The bucket that `growingMurmur` fills. */
const BUCKET = "values";
const POLL_MS = 250;
const BUILDING_MS_MAX = 300_000;

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  const findings = new Findings("indexes", options);
  findings.note(
    `${NODES} nodes that hold every key, at QUORUM, with values of about 100 bytes. Neither store waits for its disk.`,
    `${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most). us: CPU time per request, of all nodes.`,
  );
  await findings.attempt("queries and writes", () => besideCassandra(plan, findings, say));
  await findings.attempt("the growing bucket", async () => {
    const { table, note } = await closingAfter((keep) => asTheBucketGrows(keep, plan, say));
    findings.add(table);
    findings.note(note);
  });
  return findings.result();
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny)
    return { keys: 50, sizes: [30, 60], rounds: 1, roundMs: 30, warmUpMs: 10, flights: [4], hasCassandra: false };
  const plan = { rounds: 3, flights: [1, 16], hasCassandra: true };
  if (quick) return { ...plan, keys: 10_000, sizes: [10_000, 100_000], roundMs: 300, warmUpMs: 3000 };
  return { ...plan, keys: 200_000, sizes: [10_000, 1_000_000], rounds: 5, roundMs: 500, warmUpMs: 20_000 };
}

/** The same queries in two clusters, one at a time. */
async function asTheBucketGrows(keep: Keep, plan: Plan, say: (text: string) => void) {
  const buckets = [];
  for (const keys of plan.sizes) {
    say(`filling and indexing ${grouped(keys)} keys`);
    buckets.push(await indexedBucket(keep, keys));
  }
  const [few, many] = plan.sizes.map((keys) => `ms among ${grouped(keys)}`) as [string, string];
  const rows: Row[] = [];
  for (const [name, query] of Object.entries(QUERIES)) {
    const arms = buckets.map(({ keys, finder, pids }) => ({
      name: `${name} among ${grouped(keys)}`,
      pids,
      request: () => query(finder, keys),
    }));
    for (const { request } of arms) await perSecond(request, Math.max(...plan.flights), plan.warmUpMs / 4);
    const measured = await inTurns(arms, { ...plan, inFlight: 1 });
    const [fewMs = [], manyMs = []] = measured.map(({ rates }) => rates.map((rate) => 1000 / rate));
    rows.push({ request: name, [few]: spreadOf(fewMs), [many]: spreadOf(manyMs), ratio: ratioSpread(manyMs, fewMs) });
  }
  const columns = [{ name: "request", isLabel: true }, { name: few }, { name: many }, { name: "ratio" }];
  const times = buckets.map(({ keys, buildingMs }) => `${(buildingMs / 1000).toFixed(1)} s for ${grouped(keys)} keys`);
  const table: Table = { title: "The time of a query as the bucket grows", columns, rows };
  return { table, note: `Building the index took ${times.join(", and ")}.` };
}

/** A cluster with so many users, whose index is created afterwards. */
async function indexedBucket(keep: Keep, keys: number) {
  const contentOf = (user: number) => ({ contentType: JSON_TYPE, value: Buffer.from(JSON.stringify(userWith(user))) });
  const store = await growingMurmur(keep, THIS_CHECKOUT, { nodes: NODES, durability: "os", valueBytes: 0, contentOf });
  await store.fill?.(keys);
  const nodes = store.access.addresses;
  const creation = `${nodes[0]}/v1/indexes/${BUCKET}/${INDEX.name}?fields=${INDEX.fields.join()}`;
  const create = () => fetch(creation, { method: "PUT" });
  // The cluster log of the new stores may have no leader yet.
  let created = await create();
  while (created.status === 503) created = await sleep(POLL_MS).then(create);
  if (!created.ok) throw new Error(`the index was not created: ${await created.text()}`);
  const startedMs = performance.now();
  for (let isBuilt = false; !isBuilt; await sleep(POLL_MS)) {
    const { indexes, missing } = (await (await fetch(`${nodes[0]}/v1/indexes`)).json()) as IndexesReport;
    if (performance.now() - startedMs > BUILDING_MS_MAX) throw new Error("the index was not built in time");
    isBuilt = indexes[0]?.state === "built" && missing.length === 0;
  }
  const db = keep(new MurmurClient({ nodes, timeoutMs: timeoutFromTest() }));
  const finder = finderOf(db.bucket(BUCKET).index(INDEX.name));
  return { keys, finder, pids: store.pids(), buildingMs: performance.now() - startedMs };
}
