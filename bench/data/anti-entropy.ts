/**
 * Anti-entropy: the cost of comparing replicas, the time until they are equal, and the time until a full store can be
 * used again.
 *
 * Bytes and messages are counted on a simulated network, so they depend on the seed only. Times are those of real
 * processes on this machine's disk.
 */
import { execFile } from "node:child_process";
import { setTimeout as rest } from "node:timers/promises";
import { promisify } from "node:util";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { fillFolder, rowsOf, SyncMeter, simulated } from "./filled-stores.js";

/** The number of nodes in the measured cluster. */
const NODES = 3;
const PAIRS = (NODES * (NODES - 1)) / 2;
const QUIET_ROUNDS = 20;
/** A wiped node is ready only when it has all rows again. */
const DEADLINE_MS = 600_000;
const LOOK_EVERY_MS = 50;
const CASES = ["1 % apart", "one node wiped"] as const;

export async function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const say = onProgress ?? (() => {});
  const counts = tiny ? [100] : quick ? [10_000] : [10_000, 1_000_000];
  const differences = tiny ? [0, 5] : [0, 1, 10, 100, 1000];
  const moved = tiny ? 300 : quick ? 10_000 : 100_000;
  const stored = tiny ? 300 : quick ? 50_000 : 1_000_000;
  const rows = counts.flatMap((keys) =>
    differences.map((differing) => {
      say(`${differing} of ${keys} rows differ`);
      return compared(keys, differing);
    }),
  );
  const timed: Row[] = [];
  for (const name of CASES.slice(0, tiny ? 1 : undefined)) {
    say(`${NODES} nodes, ${moved} keys, ${name}`);
    timed.push(await equalized(moved, name));
  }
  say(`a node with ${stored} rows starts`);
  const starts = await started(stored);
  return {
    name: "anti-entropy",
    command: "npm run bench -- anti-entropy",
    title: "The cost of comparing two replicas",
    columns: [
      { name: "keys", isLabel: true },
      { name: "differing", isLabel: true },
      { name: "bytes to compare", digits: 0 },
      { name: "messages to compare", digits: 1 },
      { name: "bytes in all", digits: 0 },
      { name: "messages in all", digits: 1 },
    ],
    rows,
    more: [
      { title: "From the start of the nodes to equal replicas", columns: TIMED, rows: timed },
      { title: "From the start of a node to ready", columns: STARTS, rows: starts },
    ],
    notes: [
      `${NODES} nodes, 3 replicas, values of 100 bytes. Comparisons are made in virtual time and counted per pair; without differences per pair and round, over ${QUIET_ROUNDS} rounds.`,
      "differing: rows that one node lacks; only this node and one with all rows are counted. in all: with the rows that are moved.",
      "Equal: all nodes have the same number of rows and are ready, and murmur repair --check finds no difference.",
    ],
  };
}

const TIMED = [
  { name: "case", isLabel: true },
  { name: "keys", digits: 0 },
  { name: "seconds", digits: 2 },
  { name: "rows a second", digits: 0 },
];

const STARTS = [
  { name: "after", isLabel: true },
  { name: "rows", digits: 0 },
  { name: "seconds", digits: 2 },
];

function compared(keys: number, differing: number): Row {
  const meter = new SyncMeter();
  const cluster = simulated(NODES, keys, differing, meter);
  const isEqual = () => cluster.ids.every((id) => cluster.member(id).describe().rows === keys);
  const { syncIntervalMs } = cluster.config.limits;
  // If rows differ, only one pair is measured: the node that lacks rows, and the node that gives them.
  if (differing > 0) cluster.network.partition([["n1", "n3"], ["n2"]]);
  cluster.startAll(0);
  const isPairEqual = () => ["n1", "n3"].every((id) => cluster.member(id).describe().rows === keys);
  cluster.runUntil(differing > 0 ? isPairEqual : isEqual, 600_000);
  if (differing === 0) {
    cluster.run(10_000);
    meter.reset();
    cluster.run(QUIET_ROUNDS * syncIntervalMs);
  }
  const per = differing === 0 ? PAIRS * QUIET_ROUNDS : 1;
  return {
    keys,
    differing,
    "bytes to compare": meter.comparing.bytes / per,
    "messages to compare": meter.comparing.messages / per,
    "bytes in all": (meter.comparing.bytes + meter.moving.bytes) / per,
    "messages in all": (meter.comparing.messages + meter.moving.messages) / per,
  };
}

/**
 * Folders of nodes that were started once, so they have a layout. The nodes were killed, so the sums of their hash
 * trees were not saved.
 */
async function folders(keep: Keep, nodes: number): Promise<TestCluster> {
  const cluster = await benchCluster(keep, { nodes, deadlineMs: DEADLINE_MS });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  return cluster;
}

/** The time counts from the start of the nodes, because they begin to sync while they start. */
function equalized(keys: number, name: (typeof CASES)[number]): Promise<Row> {
  return closingAfter(async (keep) => {
    const cluster = await folders(keep, NODES);
    const wallMs = Date.now();
    const isWiped = name === "one node wiped";
    for (const [index, { id, folder }] of cluster.nodes.entries()) {
      const lacks = index < NODES - 1 ? 0 : Math.ceil(keys / 100);
      if (isWiped && lacks > 0) await cluster.wipe(id);
      else await fillFolder(folder, rowsOf(keys - lacks, wallMs));
    }
    const startedMs = performance.now();
    await cluster.start();
    for (const url of cluster.urls) {
      // Asking without a pause would slow the nodes down.
      while (!isFull(await statusOf(url), keys)) await rest(LOOK_EVERY_MS);
    }
    const seconds = (performance.now() - startedMs) / 1000;
    // Rejects if the replicas are not equal.
    await promisify(execFile)(process.execPath, [MAIN_FILE, "repair", "--check", "--config", cluster.file]);
    const moved = isWiped ? keys : Math.ceil(keys / 100);
    return { case: name, keys, seconds, "rows a second": moved / seconds };
  });
}

interface Status {
  readonly rows: number;
  readonly nodes: readonly { readonly rebuilding?: number }[];
}

async function statusOf(url: string): Promise<Status> {
  return (await (await fetch(`${url}/v1/cluster`)).json()) as Status;
}

function isFull({ rows, nodes }: Status, keys: number): boolean {
  return rows === keys && nodes.every(({ rebuilding }) => rebuilding === 0);
}

function started(rows: number): Promise<Row[]> {
  return closingAfter(async (keep) => {
    const cluster = await folders(keep, 1);
    await fillFolder(cluster.node("n1").folder, rowsOf(rows, Date.now()));
    const start = async (after: string): Promise<Row> => {
      const startedMs = performance.now();
      await cluster.start("n1");
      return { after, rows, seconds: (performance.now() - startedMs) / 1000 };
    };
    const unnoted = await start("a kill, no sums noted");
    await cluster.drain("n1");
    const clean = await start("an orderly stop");
    await cluster.kill("n1");
    return [clean, await start("a kill, sums noted before"), unnoted];
  });
}
