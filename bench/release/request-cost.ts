/** The CPU time of a get and a put in each build, with the nodes and the client of that build. */

import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { inFlight } from "../shared/in-flight.js";
import { cpuMicros, readBytes } from "../shared/process-usage.js";
import type { Table } from "../shared/report.js";
import { COLD_BYTES } from "../shared/rounds.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { warmUp } from "../shared/warm-up.js";
import { type Build, clientIn, inOrderOf } from "./builds.js";

export interface CostPlan {
  readonly nodes: number;
  readonly keys: number;
  readonly rounds: number;
  readonly roundMs: number;
  readonly warmUpRoundsMax: number;
}

interface Running {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  readonly get: (key: number) => Promise<unknown>;
  readonly put: (key: number) => Promise<unknown>;
}

interface Round {
  readonly perSecond: number;
  readonly nodesMicros: number;
  readonly clientMicros: number;
  readonly diskBytes: number;
}

const CASES = [
  { request: "get", lanes: 16 },
  { request: "put", lanes: 16 },
  { request: "put", lanes: 1 },
] as const;
type Case = (typeof CASES)[number];

const MEASURES = { "nodes us": "nodesMicros", "client us": "clientMicros", "requests/s": "perSecond" } as const;
const VALUE = "v".repeat(100);
const FILLING_AT_ONCE = 128;

export function requestCosts(
  builds: readonly [Build, Build],
  plan: CostPlan,
  say: (text: string) => void,
): Promise<{ table: Table; notes: string[] }> {
  return closingAfter(async (keep) => {
    const notes: string[] = [];
    const clusters: Running[] = [];
    for (const build of builds) {
      say(`filling ${build.name}`);
      clusters.push(await started(keep, build, plan));
    }
    const rows = [];
    for (const kind of CASES) {
      const request = `${kind.request}, ${kind.lanes} in flight`;
      say(request);
      const [ours = [], theirs = []] = await roundsOf(clusters, kind, plan, (text) =>
        notes.push(`${request}: ${text}`),
      );
      for (const [measure, field] of Object.entries(MEASURES)) {
        const now = ours.map((round) => round[field]);
        const before = theirs.map((round) => round[field]);
        // The CPU time of other processes cannot be read on all systems, nor in very short rounds.
        if (![...now, ...before].every((value) => value > 0)) continue;
        const figures = { [builds[0].name]: spreadOf(now), [builds[1].name]: spreadOf(before) };
        rows.push({ request, measure, ratio: ratioSpread(now, before), ...figures });
      }
    }
    const labels = ["request", "measure"].map((name) => ({ name, isLabel: true }));
    const columns = [...labels, { name: "ratio" }, ...builds.map(({ name }) => ({ name }))];
    return { table: { title: `This build beside ${builds[1].name}: requests at QUORUM`, columns, rows }, notes };
  });
}

async function started(keep: Keep, build: Build, { nodes, keys }: CostPlan): Promise<Running> {
  const MurmurClient = await clientIn(build);
  const cluster = await benchCluster(keep, { nodes }, build);
  const bucket = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: 10_000 })).bucket("values");
  const put = (key: number) => bucket.put(`key-${key}`, VALUE);
  await inFlight(FILLING_AT_ONCE, keys, put);
  return { name: build.name, pids: pidsOf(cluster), get: (key) => bucket.get(`key-${key}`), put };
}

/** The rounds of each cluster. */
async function roundsOf(
  clusters: readonly Running[],
  kind: Case,
  plan: CostPlan,
  note: (text: string) => void,
): Promise<Round[][]> {
  for (const cluster of clusters) {
    const round = async () => (await measure(cluster, kind, { ...plan, roundMs: plan.roundMs / 2 })).perSecond;
    if (!(await warmUp(round, plan.warmUpRoundsMax))) note(`the rate of ${cluster.name} may still have been rising.`);
  }
  const arms = clusters.map((cluster) => ({ cluster, rounds: [] as Round[] }));
  for (let round = 0; round < plan.rounds; round++) {
    for (const { cluster, rounds } of inOrderOf(round, arms)) rounds.push(await measure(cluster, kind, plan));
  }
  for (const { cluster, rounds } of arms) {
    const cold = rounds.filter(({ diskBytes }) => diskBytes > COLD_BYTES).length;
    if (cold > 0) note(`${cluster.name} has read from the disk in ${cold} of ${plan.rounds} rounds.`);
  }
  return arms.map(({ rounds }) => rounds);
}

async function measure(cluster: Running, { request, lanes }: Case, { keys, roundMs }: CostPlan): Promise<Round> {
  const usage = () => ({ micros: cpuMicros(cluster.pids) ?? 0, bytes: readBytes(cluster.pids) ?? 0 });
  const before = usage();
  const clientBefore = process.cpuUsage();
  const beganMs = performance.now();
  let answers = 0;
  const lane = async () => {
    for (; answers === 0 || performance.now() < beganMs + roundMs; answers++)
      await cluster[request](Math.floor(Math.random() * keys));
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  const { user, system } = process.cpuUsage(clientBefore);
  const after = usage();
  return {
    perSecond: (1000 * answers) / (performance.now() - beganMs),
    nodesMicros: (after.micros - before.micros) / answers,
    clientMicros: (user + system) / answers,
    diskBytes: after.bytes - before.bytes,
  };
}
