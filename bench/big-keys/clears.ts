/** The clear of a large row, and what the head of a trimmed queue costs beside a usual range. */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { closingAfter } from "../shared/closing.js";
import { pidsOf } from "../shared/cluster.js";
import type { Findings } from "../shared/findings.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { BUCKET, clusterWithRows, sortOf, sumOfMetric, TIMEOUT_MS } from "./filled-rows.js";

interface Plan {
  /** How many cells are cleared. */
  readonly cleared: number;
  readonly rounds: number;
  readonly requestsPerRound: number;
}

type Rows = ReturnType<MurmurClient["bucket"]>;

const PAGE = 20;
/** The cells of the usual row, and those that the clear leaves of the queue. */
const LEFT = 1000;
/** Each look at the metrics costs the nodes CPU time, which counts as that of the purge. */
const LOOK_EVERY_MS = 500;
const PURGE_MS_MAX = 120_000;

export function clears(options: BenchOptions, findings: Findings): Promise<void> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    say(`filling three stores with a queue of ${plan.cleared + LEFT} cells`);
    const cluster = await clusterWithRows(keep, { queue: plan.cleared + LEFT, usual: LEFT });
    const client = new MurmurClient({ nodes: cluster.urls.slice(0, 1), onlyGivenNodes: true, timeoutMs: TIMEOUT_MS });
    const rows = keep(client).bucket(BUCKET);
    say("clearing and purging");
    findings.note(
      "Clear: three nodes at QUORUM. The purge is timed until each node has removed all cleared cells, and its CPU time and bytes are those of all three nodes.",
    );
    findings.add(await clearTable(cluster, rows, plan));
    findings.add(await headTable(rows, plan));
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { cleared: 500, rounds: 1, requestsPerRound: 3 };
  if (quick) return { cleared: 50_000, rounds: 3, requestsPerRound: 30 };
  return { cleared: 1_000_000, rounds: 7, requestsPerRound: 200 };
}

async function clearTable(cluster: TestCluster, rows: Rows, { cleared }: Plan): Promise<Table> {
  // These clears of another key only warm the nodes up.
  for (let count = 0; count < PAGE; count++) await rows.clearCells("warm-up");
  const sentMb = async () => (await sumOfMetric(cluster, "murmur_sent_bytes_total")) / 1e6;
  const before = { micros: cpuMicros(pidsOf(cluster)), sentMb: await sentMb() };
  const startedMs = performance.now();
  await rows.clearCells("queue", { to: sortOf(cleared) });
  const callMs = performance.now() - startedMs;
  while ((await sumOfMetric(cluster, "murmur_purged_cells_total")) < cluster.nodes.length * cleared) {
    if (performance.now() - startedMs > PURGE_MS_MAX) throw new Error("the cleared cells were not purged in time");
    await sleep(LOOK_EVERY_MS);
  }
  const micros = cpuMicros(pidsOf(cluster));
  const line = {
    cells: cleared.toLocaleString("en-US"),
    "ms of the call": callMs,
    "seconds until purged": (performance.now() - startedMs) / 1000,
    "CPU seconds": micros === undefined ? undefined : (micros - (before.micros ?? 0)) / 1e6,
    "MB between nodes": (await sentMb()) - before.sentMb,
  };
  return {
    title: "The clear of a large range",
    columns: Object.keys(line).map((name) => (name === "cells" ? { name, isLabel: true } : { name, digits: 1 })),
    rows: [line],
  };
}

async function headTable(rows: Rows, { rounds, requestsPerRound }: Plan): Promise<Table> {
  const medianMs = async (key: string) => {
    const tookMs: number[] = [];
    while (tookMs.length < requestsPerRound) {
      const startedMs = performance.now();
      const { cells } = await rows.range(key, { limit: PAGE });
      if (cells.length !== PAGE) throw new Error(`the head of ${key} has ${cells.length} cells`);
      tookMs.push(performance.now() - startedMs);
    }
    return spreadOf(tookMs).median;
  };
  // This round only warms the nodes up.
  await medianMs("usual");
  const queueMs: number[] = [];
  const usualMs: number[] = [];
  for (let round = 0; round < rounds; round++) {
    queueMs.push(await medianMs("queue"));
    usualMs.push(await medianMs("usual"));
  }
  return {
    title: "The head of a trimmed queue, and a usual range",
    columns: [
      { name: "request", isLabel: true },
      { name: "ms in the queue" },
      { name: "ms in a usual row" },
      { name: "ratio", digits: 2 },
    ],
    rows: [
      {
        request: `the first ${PAGE} cells`,
        "ms in the queue": spreadOf(queueMs),
        "ms in a usual row": spreadOf(usualMs),
        ratio: ratioSpread(queueMs, usualMs),
      },
    ],
  };
}
