/**
 * 25 processes of `startCluster` on one machine: what they cost while idle, beside the last release, and whether a light
 * load at QUORUM notices a join, a removal, a killed node and a replaced disk.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { LoadPlan } from "../../src/testing/load/plan.js";
import { LoadProcess } from "../../src/testing/load/process.js";
import { merged } from "../../src/testing/load/report.js";
import type * as testing from "../../src/testing/start-cluster.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { type Build, lastRelease, moduleIn, THIS_BUILD } from "../release/builds.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { pidsOf } from "../shared/cluster.js";
import { p99Ms, readsOf } from "../shared/large-stores.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { tableOf } from "../shared/round-tables.js";
import { spreadOf } from "../shared/spread.js";

interface Plan {
  readonly nodes: number;
  readonly partitions: number;
  readonly keys: number;
  readonly roundMs: number;
}

const PER_SECOND = 50;
const IDLE_ROUNDS = 3;
const DEADLINE_MS = 600_000;

export async function run({ quick, tiny, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const plan: Plan = tiny
    ? { nodes: 4, partitions: 16, keys: 50, roundMs: 100 }
    : { nodes: quick ? 10 : 25, partitions: 1024, keys: 5000, roundMs: 5000 };
  const idle: Row[] = [];
  const startIdle = async (keep: Keep, build: Build) => {
    onProgress(`starting ${plan.nodes} nodes of ${build.name}`);
    const { cluster, row } = await idleCluster(keep, build, plan);
    idle.push(row);
    return cluster;
  };
  if (!quick) await closingAfter((keep) => startIdle(keep, lastRelease()));
  const rows = await closingAfter(async (keep) => changes(keep, await startIdle(keep, THIS_BUILD), plan, onProgress));
  return {
    name: "many-nodes",
    command: "npm run bench -- many-nodes",
    ...tableOf(`${plan.nodes} processes under a light load`, rows),
    more: [tableOf("The same nodes while idle", idle)],
    hasFailed: rows.some(({ failed }) => failed !== 0),
    notes: [
      `${plan.partitions} partitions, ${plan.keys} keys of 1 KB, and the settings of startCluster.`,
      `${PER_SECOND} requests a second at QUORUM, half of them writes. A change ends when all nodes are ready again.`,
    ],
  };
}

async function idleCluster(keep: Keep, build: Build, { nodes, partitions, roundMs }: Plan) {
  const { startCluster } = await moduleIn<typeof testing>(build, "testing/start-cluster.js");
  const startedMs = performance.now();
  const cluster = await startCluster({ nodes, partitions, deadlineMs: DEADLINE_MS });
  keep({ close: () => cluster.stop() });
  const startSeconds = (performance.now() - startedMs) / 1000;
  // A new node compares its partitions with all peers, and V8 compiles that code.
  await sleep(2 * roundMs);
  const cores: number[] = [];
  for (let round = 0; round < IDLE_ROUNDS; round++) {
    const before = cpuMicros(pidsOf(cluster)) ?? 0;
    await sleep(roundMs);
    cores.push(((cpuMicros(pidsOf(cluster)) ?? 0) - before) / 1000 / roundMs);
  }
  const busy = cores.every(Boolean) ? spreadOf(cores) : undefined;
  return { cluster, row: { build: build.name, "start, seconds": startSeconds, "cores in all": busy } };
}

async function changes(keep: Keep, cluster: TestCluster, plan: Plan, say: (text: string) => void): Promise<Row[]> {
  const load = keep(new LoadProcess());
  const mixed = (): LoadPlan => {
    const levels = { readLevel: "QUORUM", writeLevel: "QUORUM" };
    return { ...readsOf(cluster, plan.keys, DEADLINE_MS, PER_SECOND), ...levels, readShare: 0.5 };
  };
  say(`writing ${plan.keys} keys`);
  await load.run({ ...mixed(), readShare: 0, arrivals: { kind: "each" }, underWayMax: 8 });
  const restart = async (id: string, whileDown: () => Promise<unknown>) => {
    await cluster.kill(id);
    await whileDown();
    await cluster.start(id);
  };
  const steps: Record<string, () => Promise<unknown>> = {
    none: () => sleep(plan.roundMs),
    "a join": () => cluster.add(),
    "a removal": () => cluster.remove("n2"),
    "a node is killed, and returns": () => restart("n3", () => sleep(2 * plan.roundMs)),
    "a disk is replaced": () => restart("n4", () => cluster.wipe("n4")),
  };
  const rows: Row[] = [];
  for (const [change, make] of Object.entries(steps)) {
    say(change);
    const loading = load.run(mixed());
    await sleep(plan.roundMs / 5);
    const startedMs = performance.now();
    await make();
    const seconds = (performance.now() - startedMs) / 1000;
    load.stop();
    const report = await loading;
    const answered = merged([...report.readRounds, report.writes]).count;
    const failed = [...report.errors].reduce((sum, [, count]) => sum + count, 0);
    const errors = report.errors.map(([code, count]) => `${count} ${code}`).join(", ") || undefined;
    rows.push({ change, seconds, answered, failed, "p99 ms": answered === 0 ? undefined : p99Ms(report), errors });
  }
  return rows;
}
