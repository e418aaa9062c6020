/** A row of a million cells: what requests cost beside those to a row of 1,000, and what its repair sends. */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { closingAfter } from "../shared/closing.js";
import { pidsOf } from "../shared/cluster.js";
import type { Findings } from "../shared/findings.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Row, Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { BUCKET, clusterWithRows, recordsOf, sortOf, sumOfMetric, TIMEOUT_MS, VALUE } from "./filled-rows.js";

interface Plan {
  /** The number of cells by key. */
  readonly cells: { readonly narrow: number; readonly wide: number };
  readonly rounds: number;
  readonly requestsPerRound: number;
  readonly repairs: readonly (keyof typeof REPAIRS)[];
}

type Rows = ReturnType<MurmurClient["bucket"]>;

const PAGE = 20;
const LOOK_EVERY_MS = 50;
const REPAIR_MS_MAX = 120_000;
const REPAIRED = "n3";
/** The share of the row that the node has when its refill is interrupted. */
const INTERRUPTED_AT = 0.4;

const REQUESTS: Record<string, (rows: Rows, key: string, sort: string) => Promise<unknown>> = {
  get: (rows, key, sort) => rows.get(key, { sort }),
  put: (rows, key, sort) => rows.put(key, VALUE, { sort }),
  [`${PAGE} cells`]: (rows, key, sort) => rows.range(key, { from: sort, limit: PAGE }),
  [`${PAGE} cells in reverse`]: (rows, key, sort) => rows.range(key, { to: sort, limit: PAGE, reverse: true }),
};

/** Each damages the node `REPAIRED`, and returns the function that lets the repair begin. */
const REPAIRS = {
  "one cell differs, for the first time": missOneCell,
  "one cell differs again": missOneCell,
  "an empty disk": emptyDisk,
  "an empty disk, and a kill during the refill": async (cluster: TestCluster, _rows: Rows, records: number) => {
    const start = await emptyDisk(cluster);
    return async () => {
      await start();
      await until(async () => (await recordsAt(cluster, REPAIRED)) >= INTERRUPTED_AT * records);
      await cluster.kill(REPAIRED);
      await start();
    };
  },
};

export function wideRows(options: BenchOptions, findings: Findings): Promise<void> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    say(`filling three stores with a row of ${plan.cells.wide} cells`);
    const cluster = await clusterWithRows(keep, plan.cells);
    const client = new MurmurClient({ nodes: cluster.urls.slice(0, 1), onlyGivenNodes: true, timeoutMs: TIMEOUT_MS });
    const rows = keep(client).bucket(BUCKET);
    findings.note(
      `Rows: three nodes, cells of ${VALUE.length} bytes. Requests go to random cells at QUORUM, one at a time, in ${plan.rounds} alternating rounds of ${plan.requestsPerRound}.`,
      "Repair: the bytes are all that the nodes sent each other. The seconds include the wait for the next round of anti-entropy.",
    );
    findings.add(await repairTable(cluster, rows, plan, findings, say));
    say("requests");
    findings.add(await requestTable(rows, plan), { isPictured: true });
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { cells: { narrow: 50, wide: 2000 }, rounds: 1, requestsPerRound: 3, repairs: ["an empty disk"] };
  const repairs = Object.keys(REPAIRS) as Plan["repairs"];
  if (quick) return { cells: { narrow: 1000, wide: 50_000 }, rounds: 3, requestsPerRound: 30, repairs };
  return { cells: { narrow: 1000, wide: 1_000_000 }, rounds: 7, requestsPerRound: 200, repairs };
}

async function requestTable(rows: Rows, { cells, rounds, requestsPerRound }: Plan): Promise<Table> {
  const [wide, narrow] = [cells.wide, cells.narrow].map((count) => `ms among ${count.toLocaleString("en-US")}`) as [
    string,
    string,
  ];
  const lines: Row[] = [];
  for (const [name, request] of Object.entries(REQUESTS)) {
    const medianMs = async (key: keyof Plan["cells"]) => {
      const tookMs: number[] = [];
      while (tookMs.length < requestsPerRound) {
        const sort = sortOf(PAGE + Math.floor(Math.random() * (cells[key] - 2 * PAGE)));
        const startedMs = performance.now();
        await request(rows, key, sort);
        tookMs.push(performance.now() - startedMs);
      }
      return spreadOf(tookMs).median;
    };
    // This round only warms the nodes up.
    await medianMs("narrow");
    const wideMs: number[] = [];
    const narrowMs: number[] = [];
    for (let round = 0; round < rounds; round++) {
      wideMs.push(await medianMs("wide"));
      narrowMs.push(await medianMs("narrow"));
    }
    const ratio = ratioSpread(wideMs, narrowMs);
    lines.push({ request: name, [wide]: spreadOf(wideMs), [narrow]: spreadOf(narrowMs), ratio });
  }
  return {
    title: "Requests to a wide row, and to a narrow one",
    columns: [{ name: "request", isLabel: true }, { name: wide }, { name: narrow }, { name: "ratio", digits: 2 }],
    rows: lines,
  };
}

async function repairTable(
  cluster: TestCluster,
  rows: Rows,
  plan: Plan,
  findings: Findings,
  say: (text: string) => void,
): Promise<Table> {
  const [record] = recordsOf("wide", 1);
  const rowBytes = plan.cells.wide * ((record?.key.length ?? 0) + (record?.value.length ?? 0));
  const lines: Row[] = [];
  const measure = async (name: keyof typeof REPAIRS): Promise<Row> => {
    say(name);
    const begin = await REPAIRS[name](cluster, rows, plan.cells.wide);
    const records = await recordsAt(cluster, "n1");
    const bytesBefore = await sumOfMetric(cluster, "murmur_sent_bytes_total");
    const microsBefore = cpuMicros(pidsOf(cluster));
    const startedMs = performance.now();
    await begin();
    await until(() => isRepaired(cluster, records));
    const seconds = (performance.now() - startedMs) / 1000;
    const bytes = (await sumOfMetric(cluster, "murmur_sent_bytes_total")) - bytesBefore;
    const micros = microsBefore === undefined ? undefined : cpuMicros(pidsOf(cluster));
    const cpuMs = micros === undefined ? undefined : (micros - (microsBefore ?? 0)) / 1000;
    return { case: name, "kB sent": bytes / 1000, "of the row": bytes / rowBytes, seconds, "CPU ms": cpuMs };
  };
  await findings.attempt("repairs", async () => {
    for (const name of plan.repairs) lines.push(await measure(name));
  });
  return {
    title: `The repair of a row of ${plan.cells.wide.toLocaleString("en-US")} cells, which take ${(rowBytes / 1e6).toFixed(1)} MB`,
    columns: [
      { name: "case", isLabel: true },
      { name: "kB sent", digits: 0 },
      { name: "of the row", digits: 4 },
      { name: "seconds", digits: 1 },
      { name: "CPU ms", digits: 0 },
    ],
    rows: lines,
  };
}

async function missOneCell(cluster: TestCluster, rows: Rows, cells: number): Promise<() => Promise<unknown>> {
  await cluster.partition(["n1", "n2"], [REPAIRED]);
  await rows.put("wide", VALUE, { sort: `${sortOf(Math.floor(Math.random() * cells))} missed` });
  // A younger difference would be compared again and again, and not be repaired yet.
  await sleep(DEFAULT_LIMITS.settleMs);
  return () => cluster.heal();
}

async function emptyDisk(cluster: TestCluster): Promise<() => Promise<unknown>> {
  await cluster.kill(REPAIRED);
  await cluster.wipe(REPAIRED);
  // The cluster's own `start` would wait until the node is ready.
  return () => (cluster.node(REPAIRED) as TestNode).start();
}

async function until(isReached: () => Promise<boolean>): Promise<void> {
  const startedMs = performance.now();
  while (!(await isReached())) {
    if (performance.now() - startedMs > REPAIR_MS_MAX) throw new Error("the row was not repaired in time");
    await sleep(LOOK_EVERY_MS);
  }
}

async function isRepaired(cluster: TestCluster, records: number): Promise<boolean> {
  if ((await recordsAt(cluster, REPAIRED)) < records) return false;
  const health = await fetch(`${cluster.node(REPAIRED).url}/health/ready`);
  return ((await health.json()) as { ready: boolean }).ready;
}

async function recordsAt(cluster: TestCluster, id: string): Promise<number> {
  return ((await (await fetch(`${cluster.node(id).url}/v1/cluster`)).json()) as { rows: number }).rows;
}
