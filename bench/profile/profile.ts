/**
 * `--profile`: where the nodes spend the CPU time of a request.
 *
 * The profiler also samples while other processes have the core, so only its shares are used. They divide the CPU time
 * that the kernel has counted for the main threads.
 */
import { existsSync, readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { eventually } from "../../test/eventually.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { Table } from "../shared/report.js";
import { FOLDER_VARIABLE, profileFile, WRITE_SIGNAL } from "./files.js";
import { type Period, type Place, samplesByPlace } from "./samples.js";

type Pids = readonly (number | undefined)[];

/** A period in which the nodes served one kind of request. */
interface Turn extends Period {
  readonly label: string;
  readonly requests: number;
  /** The CPU time of each node, by its process id. */
  readonly used: ReadonlyMap<number, { readonly all: number; readonly main: number }>;
}

const OTHER_THREADS = "other threads: fsync, checkpoints, V8's helpers, the profiler";
const PRELOAD = new URL("./preload.js", import.meta.url);
const FUNCTIONS_SHOWN = 15;

class Profiling {
  readonly folder = temporaryFolder();
  readonly turns: Turn[] = [];
  readonly profiles = new Map<number, Profiler.Profile>();
}

let profiling: Profiling | undefined;

/** Runs a bench with a profiler in each node that it starts. Returns its result, and two tables for each kind of request. */
export async function profiled<Result>(bench: () => Promise<Result>): Promise<{ result: Result; tables: Table[] }> {
  const present = new Profiling();
  profiling = present;
  try {
    const result = await bench();
    const turns = present.turns.filter(({ used }) => used.keys().some((pid) => present.profiles.has(pid)));
    const labels = new Set(turns.filter(({ requests }) => requests > 0).map(({ label }) => label));
    const turnsOf = (label: string) => turns.filter((turn) => turn.label === label);
    return { result, tables: [...labels].flatMap((label) => tablesOf(label, turnsOf(label), present.profiles)) };
  } finally {
    profiling = undefined;
    await present.folder.close();
  }
}

/**
 * Begins a turn in which these processes serve one kind of request. The returned function ends it, and returns their CPU
 * time in microseconds, or undefined where the system does not tell. Turns with the same label share a profile.
 */
export function beginTurn(label: string, pids: Pids): (requests: number) => number | undefined {
  const readEach = () =>
    pids.map((pid) => ({ pid: pid ?? 0, all: cpuMicros([pid]), main: profiling && cpuMicros([pid], "main thread") }));
  const fromMicros = nowMicros();
  const before = readEach();
  return (requests) => {
    const since = (now: number | undefined, then: number | undefined) => (now ?? Number.NaN) - (then ?? Number.NaN);
    const used = new Map(
      readEach().map(({ pid, all, main }, at) => [
        pid,
        { all: since(all, before[at]?.all), main: since(main, before[at]?.main) },
      ]),
    );
    profiling?.turns.push({ label, requests, used, fromMicros, toMicros: nowMicros() });
    const micros = used.values().reduce((sum, { all }) => sum + all, 0);
    return Number.isNaN(micros) ? undefined : micros;
  };
}

/**
 * Under `--profile`, starts the nodes of a new cluster again with a profiler, and fetches their profiles before they
 * stop. If the bench has named no turns, the whole life of the cluster is one.
 */
export async function profileCluster(keep: Keep, cluster: TestCluster): Promise<void> {
  const present = profiling;
  if (present === undefined) return;
  const env = { NODE_OPTIONS: `--import=${PRELOAD}`, [FOLDER_VARIABLE]: present.folder.path };
  for (const node of cluster.nodes as readonly TestNode[]) {
    node.launch = { env };
    await node.drain();
  }
  await cluster.start();
  const endLife = beginTurn(
    "all reads and writes of keys",
    cluster.nodes.map(({ pid }) => pid),
  );
  const close = async () => {
    const running = cluster.nodes.filter(({ state }) => state === "running");
    const pids = running.map(({ pid }) => pid as number);
    if (!present.turns.some(({ used }) => pids.some((pid) => used.has(pid)))) {
      const counts = await Promise.all(running.map(({ url }) => requestsOf(url)));
      endLife(counts.reduce((sum, count) => sum + count, 0));
    }
    for (const pid of pids) {
      const file = profileFile(present.folder.path, pid);
      process.kill(pid, WRITE_SIGNAL);
      await eventually(() => existsSync(file) || !cluster.nodes.some((node) => node.pid === pid));
      if (existsSync(file)) present.profiles.set(pid, JSON.parse(readFileSync(file, "utf8")));
    }
  };
  keep({ close });
}

/** A node that asks for a token or for TLS does not tell, and counts as 0. */
async function requestsOf(url: string): Promise<number> {
  const metrics = await fetch(`${url}/metrics`).then(
    (answer) => answer.text(),
    () => "",
  );
  const counts = [...metrics.matchAll(/^murmur_bucket_requests_total\S* (\d+)/gm)];
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

function tablesOf(label: string, turns: readonly Turn[], profiles: Profiling["profiles"]): Table[] {
  const requests = turns.reduce((sum, turn) => sum + turn.requests, 0);
  const spent: (readonly [Place, number])[] = [];
  for (const [pid, profile] of profiles) {
    const own = turns.filter(({ used }) => used.has(pid));
    const perRequest = (threads: "all" | "main") =>
      own.reduce((sum, { used }) => sum + (used.get(pid)?.[threads] || 0), 0) / requests;
    const samples = [...samplesByPlace(profile, own)];
    const total = samples.reduce((sum, [, count]) => sum + count, 0);
    for (const [place, count] of samples) spent.push([place, (perRequest("main") * count) / total]);
    spent.push([{ part: OTHER_THREADS, name: OTHER_THREADS }, perRequest("all") - perRequest("main")]);
  }
  const all = spent.reduce((sum, [, micros]) => sum + micros, 0);
  const tableOf = (title: string, column: string, field: keyof Place, rowsMax: number): Table => {
    const sums = new Map<string, number>();
    for (const [place, micros] of spent) sums.set(place[field], (sums.get(place[field]) ?? 0) + micros);
    const sorted = [...sums].filter(([, micros]) => micros > all / 1000).sort(([, a], [, b]) => b - a);
    return {
      title,
      columns: [{ name: column, isLabel: true }, { name: "µs" }, { name: "%", digits: 1 }],
      rows: sorted.slice(0, rowsMax).map(([name, µs]) => ({ [column]: name, µs, "%": (100 * µs) / all })),
    };
  };
  return [
    tableOf(
      `Profile of ${label}: all nodes take ${all.toFixed(0)} µs of CPU time for each`,
      "part",
      "part",
      spent.length,
    ),
    tableOf(`The costliest functions of ${label}, without those that they call`, "function", "name", FUNCTIONS_SHOWN),
  ];
}

function nowMicros(): number {
  return Number(process.hrtime.bigint() / 1000n);
}
