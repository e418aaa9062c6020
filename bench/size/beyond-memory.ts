/**
 * A store that does not fit the page cache, at a tenth of its size and at the whole. The machine need not be small: the
 * files are dropped from the page cache every second.
 *
 * Two nodes hold every key. The rows of the first are written into its file in the order in which clients would write
 * them (growing-store.ts), and the second gets its own by the measured refill. The first counts as a restored one, so it
 * pushes its rows one by one. From a ready peer they would be fetched in pages.
 */

import { execFile } from "node:child_process";
import { mkdirSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { MurmurClient } from "../../src/client/client.js";
import { writeStore } from "../../src/machine/storage/open.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import type { LoadReport } from "../other-stores/load.js";
import { Missing } from "../other-stores/store.js";
import { THIS_BUILD } from "../release/builds.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter, type Keep, temporaryFolder } from "../shared/closing.js";
import { benchCluster, NODE_WARM_UP_MS, pidsOf } from "../shared/cluster.js";
import { startNode, storeOf, VALUE_BYTES } from "../shared/large-stores.js";
import { readBytes, rest } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { addRows } from "./growing-store.js";
import type { Order, Work } from "./load-child.js";
import { bytesIn, canEvict, evict, keepEvicting, warm } from "./page-cache.js";

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  /** The new keys of a round. */
  readonly inserts: number;
  readonly warmUpMs: number;
  readonly say: (text: string) => void;
}

/** One round of a task. `diskBytes` is what the nodes have read from the disk. */
interface Round {
  readonly keys: number;
  readonly seconds: number;
  readonly failed?: number;
  readonly diskBytes?: number | undefined;
}

interface Step {
  readonly keys: number;
  readonly storeBytes: number;
  readonly tasks: ReadonlyMap<string, readonly Round[]>;
}

const [FILLED, EMPTY] = ["n1", "n2"];
const IN_FLIGHT = 64;
/** What a key takes in two stores and a backup. */
const DISK_BYTES_PER_KEY = 3 * 1500;
const AT_REST = { cores: 0.1, lookMs: 1000, mostMs: 3_600_000 };
const GENERATOR = join(import.meta.dirname, "load-child.js");

export async function run({ quick, tiny, onProgress: say = () => {}, onStep }: BenchOptions): Promise<Result> {
  if (!canEvict()) throw new Missing("it needs the dd of GNU, to drop files from the page cache");
  const keys = tiny ? 1000 : quick ? 200_000 : 6_000_000;
  const { bavail, bsize } = statfsSync(tmpdir());
  if (bavail * bsize < keys * DISK_BYTES_PER_KEY)
    throw new Missing(`it needs ${(keys * DISK_BYTES_PER_KEY) / 1e9} GB in ${tmpdir()}; TMPDIR names another folder`);
  const plan: Plan = tiny
    ? { rounds: 1, roundMs: 200, inserts: 20, warmUpMs: 0, say }
    : { rounds: quick ? 1 : 3, roundMs: 5000, inserts: 5000, warmUpMs: quick ? 0 : NODE_WARM_UP_MS, say };
  const tenth = await closingAfter((keep) => measure(keep, keys / 10, plan));
  onStep?.(resultOf([tenth], plan));
  return resultOf([tenth, await closingAfter((keep) => measure(keep, keys, plan))], plan);
}

async function measure(keep: Keep, keys: number, plan: Plan): Promise<Step> {
  const cluster = await benchCluster(keep, { nodes: 2, replication: 2, deadlineMs: AT_REST.mostMs });
  const prefilled = keys - plan.rounds * plan.inserts;
  plan.say(`writing ${prefilled} rows into a file`);
  await prefill(cluster, prefilled);
  const backups = keep(temporaryFolder()).path;
  keep(keepEvicting([...cluster.nodes.map(({ folder }) => folder), backups]));

  const tasks = new Map<string, Round[]>();
  const task = async (name: string, rounds: number, work: (round: number) => Promise<Omit<Round, "seconds">>) => {
    plan.say(`${keys} keys: ${name}`);
    const done: Round[] = [];
    for (let round = 1; round <= rounds; round++) done.push(await timed(cluster, () => work(round)));
    tasks.set(name, done);
  };
  const generator = keep(new ClientProcess<Order, LoadReport>(GENERATOR));
  const access = { client: "murmurdb", folder: THIS_BUILD.folder, addresses: cluster.urls } as const;
  const send = async (among: number, work: Work) => {
    const report = await generator.run({ access, keys: among, valueBytes: VALUE_BYTES, inFlight: IN_FLIGHT, work });
    return { keys: report.answers, failed: report.failures };
  };

  await task("refill of an empty disk", 1, async () => {
    await startNode(cluster, EMPTY);
    await cluster.start([]);
    return { keys: prefilled };
  });
  if (bytesIn(cluster.node(EMPTY).folder) < prefilled * VALUE_BYTES) throw new Error(`${EMPTY} is ready, but not full`);
  for (const request of ["read", "write"] as const) await send(prefilled, { request, lastingMs: plan.warmUpMs / 2 });
  await task("new keys", plan.rounds, (round) =>
    send(prefilled + round * plan.inserts, { request: "insert", count: plan.inserts }),
  );
  await task("reads", plan.rounds, () => send(keys, { request: "read", lastingMs: plan.roundMs }));
  await task("writes", plan.rounds, () => send(keys, { request: "write", lastingMs: plan.roundMs }));
  const db = keep(new MurmurClient({ nodes: [...cluster.urls], timeoutMs: timeoutFromTest() }));
  const listing = { after: undefined };
  await task("listing", plan.rounds, () => listFor(db, listing, plan.roundMs));
  await task("start after kill -9", plan.rounds, async () => {
    await cluster.kill(FILLED);
    await startNode(cluster, FILLED);
    return { keys };
  });
  await task("full backup", 1, async () => {
    await promisify(execFile)(process.execPath, [MAIN_FILE, "backup", backups, FILLED, "--config", cluster.file]);
    return { keys };
  });
  return { keys, storeBytes: bytesIn(cluster.node(FILLED).folder), tasks };
}

/** Leaves one node running with all rows and their Merkle trees, and the other one down with an empty disk. */
async function prefill(cluster: TestCluster, keys: number): Promise<void> {
  for (const id of [FILLED, EMPTY]) await cluster.kill(id);
  await cluster.wipe(EMPTY);
  const { folder } = cluster.node(FILLED);
  rmSync(folder, { recursive: true });
  mkdirSync(folder);
  writeStore(storeOf(cluster, FILLED), "WAL", () => {});
  await addRows(storeOf(cluster, FILLED), 0, keys, VALUE_BYTES);
  warm([folder]);
  await (cluster.node(FILLED) as TestNode).start();
  await rest([cluster.node(FILLED).pid], AT_REST);
  evict([folder]);
}

/** Lists keys for a time, and goes on where the last round has ended. */
async function listFor(db: MurmurClient, at: { after: string | undefined }, lastingMs: number) {
  let keys = 0;
  for (const endMs = performance.now() + lastingMs; performance.now() < endMs;) {
    const page = await db.bucket("values").keys(at);
    keys += page.keys.length;
    at.after = page.next;
  }
  return { keys };
}

async function timed(cluster: TestCluster, work: () => Promise<Omit<Round, "seconds">>): Promise<Round> {
  const before = new Map(pidsOf(cluster).map((pid) => [pid, readBytes([pid]) ?? 0]));
  const startedMs = performance.now();
  const done = await work();
  const seconds = (performance.now() - startedMs) / 1000;
  const diskBytes = pidsOf(cluster).reduce<number>(
    (sum, pid) => sum + (readBytes([pid]) ?? 0) - (before.get(pid) ?? 0),
    0,
  );
  return { ...done, seconds, diskBytes };
}

function resultOf(steps: readonly Step[], { rounds }: Plan): Result {
  const rateOf = (some: readonly Round[]) => spreadOf(some.map(({ keys, seconds }) => keys / seconds));
  const sum = (some: readonly Round[], of: keyof Round) => some.reduce((all, round) => all + (round[of] ?? 0), 0);
  const [tenth] = steps as [Step];
  const rows = [...tenth.tasks].flatMap(([task, atTenth]) =>
    steps.map((step): Row => {
      const done = step.tasks.get(task) ?? [];
      return {
        task,
        store: `${(step.storeBytes / 1e9).toFixed(1)} GB`,
        "keys a second": rateOf(done),
        seconds: spreadOf(done.map(({ seconds }) => seconds)),
        "time for a key, of a tenth": step === tenth ? undefined : rateOf(atTenth).median / rateOf(done).median,
        "nodes' disk reads for a key, kB": sum(done, "diskBytes") / sum(done, "keys") / 1000,
        failed: sum(done, "failed"),
      };
    }),
  );
  return {
    name: "beyond-memory",
    command: "npm run bench -- beyond-memory",
    title: "A store that does not fit the page cache",
    columns: Object.keys(rows[0] ?? {}).map((name, index) => ({ name, isLabel: index < 2 })),
    rows,
    notes: [
      `Two nodes hold all ${steps.map(({ keys }) => keys).join(" or ")} keys, with values of ${VALUE_BYTES} bytes, and wait for fsync. Their files are dropped from the page cache every second.`,
      `Requests go to random keys at QUORUM, ${IN_FLIGHT} in flight. A listing asks for one page at a time.`,
      "The empty disk is filled by one restored peer, row by row, which is the slowest way.",
      `The refill and the backup run once, and the other tasks ${rounds} times; median (least - most).`,
    ],
  };
}
