/** The chores. Each ends when its work is done, also the part that the nodes do by themselves, and rejects if it fails. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { HintsReport } from "../../src/api/reports/reports.js";
import type { JobName, JobStatus } from "../../src/core/jobs/job.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { Build } from "../release/builds.js";
import { startNode } from "../shared/large-stores.js";
import type { ProgramFolder } from "../shared/programs.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import type { WriterOrder } from "./writer.js";

export interface ChoreDeps {
  readonly build: Build;
  readonly cluster: TestCluster;
  /** The folder has `ORDERS_FILE`, with `keys` records of `valueBytes`. */
  readonly folder: ProgramFolder;
  readonly keys: number;
  readonly valueBytes: number;
  /** The duration of the chores that have no end of their own. */
  readonly lastingMs: number;
}

export interface Chore {
  readonly name: string;
  readonly needsImport?: true;
  run(deps: ChoreDeps): Promise<unknown>;
}

export const ORDERS_FILE = "orders.ndjson";
/** The node that is killed or paused. */
export const FAULTY_NODE = "n3";

const WRITER = join(import.meta.dirname, "writer.js");
/** Both builds get the default of a background client. */
const WRITER_TIMEOUT_MS = 10_000;
const BATCH_BYTES_MAX = 2_000_000;
const LOOK_EVERY_MS = 250;
/** The longest wait for a node's start, its hints or its job. */
export const NODES_WORK_MS_MAX = 600_000;

/** The control: latency above that of this row comes from queues in the nodes, and not from the shared cores. */
export const BUSY_CORES: Chore = { name: "busy-cores", run: occupyCores };

export const IMPORT: Chore = {
  name: "import",
  run: (deps) => murmur(deps, `import ${ORDERS_FILE} --bucket orders --key id`),
};

/** The chores that a client does. */
export const BULK_CHORES: readonly Chore[] = [
  IMPORT,
  { name: "export", needsImport: true, run: (deps) => murmur(deps, "export orders --output out.ndjson") },
  { name: "batches", run: (deps) => writeInBulk(deps, 4, 500) },
  { name: "flood", run: (deps) => writeInBulk(deps, 500, 1) },
];

export const CONTROLS: readonly Chore[] = [{ name: "calm", run: ({ lastingMs }) => sleep(lastingMs) }, BUSY_CORES];

/** The chores that stop nodes come late, because a node is slow until V8 has compiled its code again. */
export const NODE_CHORES: readonly Chore[] = [
  { name: "backup", needsImport: true, run: (deps) => murmur(deps, "backup backup") },
  { name: "index", needsImport: true, run: buildAndDropIndex },
  { name: "repair", needsImport: true, run: (deps) => murmur(deps, "repair") },
  { name: "restart", needsImport: true, run: restartAll },
  { name: "kill", needsImport: true, run: killAndStart },
  { name: "new-disk", needsImport: true, run: replaceDisk },
  { name: "drop", needsImport: true, run: dropBucket },
];

function occupyCores(deps: ChoreDeps): Promise<unknown> {
  const program = `for (const end = Date.now() + ${deps.lastingMs}; Date.now() < end; );`;
  return Promise.all(Array.from({ length: availableParallelism() }, () => runProgram(deps, ["--eval", program])));
}

function writeInBulk(deps: ChoreDeps, callsInFlight: number, putsPerCallMax: number): Promise<void> {
  const { build, cluster, keys, valueBytes } = deps;
  const order: WriterOrder = {
    build,
    client: { nodes: cluster.urls, timeoutMs: timeoutFromTest() ?? WRITER_TIMEOUT_MS, priority: "background" },
    puts: Math.ceil(keys / 2),
    valueBytes,
    callsInFlight,
    putsPerCall: Math.min(putsPerCallMax, Math.floor(BATCH_BYTES_MAX / valueBytes)),
  };
  return runProgram(deps, [WRITER, JSON.stringify(order)]);
}

async function buildAndDropIndex(deps: ChoreDeps): Promise<void> {
  await murmur(deps, "index create orders byTown town");
  await murmurWithJob(deps, "index drop orders byTown", "index-drop");
}

async function restartAll({ cluster }: ChoreDeps): Promise<void> {
  for (const { id } of cluster.nodes) {
    await cluster.drain(id);
    await startNode(cluster, id);
    await untilHintsAreDelivered(cluster);
  }
}

async function killAndStart({ cluster, lastingMs }: ChoreDeps): Promise<void> {
  await cluster.kill(FAULTY_NODE);
  await sleep(lastingMs / 2);
  await startNode(cluster, FAULTY_NODE);
  await untilHintsAreDelivered(cluster);
}

async function replaceDisk({ cluster }: ChoreDeps): Promise<void> {
  await cluster.kill(FAULTY_NODE);
  await cluster.wipe(FAULTY_NODE);
  await startNode(cluster, FAULTY_NODE);
}

function dropBucket(deps: ChoreDeps): Promise<void> {
  return murmurWithJob(deps, "bucket drop orders --yes", "bucket-purge");
}

function murmur(deps: ChoreDeps, command: string): Promise<void> {
  const main = join(deps.build.folder, "dist/src/cli/main.js");
  return runProgram(deps, [main, ...command.split(" "), "--config", deps.cluster.file]);
}

async function runProgram({ folder }: ChoreDeps, argv: readonly string[]): Promise<void> {
  const program = folder.run(process.execPath, argv);
  const code = await program.ended;
  if (code !== 0) throw new Error(`exit code ${code}: ${program.lastLines.replace(/\s+/g, " ")}`);
}

export function untilHintsAreDelivered(cluster: TestCluster): Promise<void> {
  return untilAllReport<HintsReport>(cluster, "/v1/hints", ({ targets }) => targets.every(({ hints }) => hints === 0));
}

/** Runs a command that leaves its work to a job, and waits until each node has ended a pass of that job since. */
async function murmurWithJob(deps: ChoreDeps, command: string, job: JobName): Promise<void> {
  const startedMs = performance.now();
  await murmur(deps, command);
  const isDone = ({ name, state, lastPass }: JobStatus) =>
    name === job && state === "idle" && lastPass !== undefined && lastPass.endedAgoMs < performance.now() - startedMs;
  await untilAllReport<{ jobs: JobStatus[] }>(deps.cluster, "/v1/jobs", ({ jobs }) => jobs.some(isDone));
}

/** Asks one node at a time, and seldom, so that the questions add no latency. */
async function untilAllReport<Report>(
  { urls }: TestCluster,
  path: string,
  isDone: (report: Report) => boolean,
): Promise<void> {
  const deadlineMs = performance.now() + NODES_WORK_MS_MAX;
  for (const url of urls) {
    while (!isDone((await (await fetch(url + path)).json()) as Report)) {
      if (performance.now() > deadlineMs) throw new Error(`the work that ${url}${path} shows does not end`);
      await sleep(LOOK_EVERY_MS);
    }
  }
}
