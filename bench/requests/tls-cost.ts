/**
 * What TLS costs: requests a second with and without it.
 *
 * Two clusters of three nodes that own every key, one of them with certificates. All requests go to n1. The variants
 * take turns, and each is divided by the cluster without TLS in the same round. Connections stay open, as those of the
 * client do, so handshakes are not measured.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { makeAuthority, makeCertificate } from "../../test/certificates.js";
import { PRODUCTION } from "../../test/patience.js";
import { ProcessCluster } from "../../test/process-cluster.js";
import { allRequests, closedLoop, type Load, withConnections } from "../shared/closed-loop.js";
import { closingAfter, temporaryFolder } from "../shared/closing.js";
import { cpuMicros, pidOf } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  readonly keys: number;
}

interface Arm {
  readonly method: "GET" | "PUT";
  readonly security: string;
  readonly cluster: ProcessCluster;
  /** Undefined: the requests come without TLS. */
  readonly ca: Buffer | undefined;
  readonly rounds: Round[];
}

interface Round extends Load {
  /** The CPU time of all nodes; undefined where it cannot be read. */
  readonly cpuMicros: number | undefined;
}

const CONNECTIONS = 64;
const NODES = 3;
const NONE = "none";
const OF_NONE = "of none";
const VALUE = "v".repeat(100);

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    say("starting the clusters");
    const { path: folder } = keep(temporaryFolder());
    const ca = readFileSync(await makeAuthority(folder));
    const plain = keep(await ProcessCluster.create({ pace: PRODUCTION, nodes: NODES }));
    const secured = keep(
      await ProcessCluster.create({ pace: PRODUCTION, nodes: NODES, lines: [securityLine(folder)] }),
    );
    for (const id of secured.ids) await makeCertificate(folder, id);
    await plain.startAll();
    await secured.startAll();
    const arms: readonly Arm[] = (["GET", "PUT"] as const).flatMap((method) => [
      { method, security: NONE, cluster: plain, ca: undefined, rounds: [] },
      { method, security: "TLS between nodes", cluster: secured, ca: undefined, rounds: [] },
      { method, security: "TLS everywhere", cluster: secured, ca, rounds: [] },
    ]);
    say("filling");
    for (const cluster of [plain, secured]) await fill(portOf(cluster), plan.keys);
    for (const arm of arms) await measure(arm, plan);
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) arm.rounds.push(await measure(arm, plan));
    }
    return resultOf(arms, plan);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { rounds: 1, roundMs: 30, keys: 64 };
  return quick ? { rounds: 2, roundMs: 200, keys: 1_000 } : { rounds: 7, roundMs: 1_000, keys: 5_000 };
}

function securityLine(folder: string): string {
  const [ca, cert, key] = ["ca.crt", "{id}.crt", "{id}.key"].map((name) => JSON.stringify(join(folder, name)));
  return `security: { tls: { ca: ${ca}, cert: ${cert}, key: ${key} }, plainHttp: true }`;
}

function portOf(cluster: ProcessCluster): number {
  return Number(new URL(cluster.url("n1")).port);
}

function requestText(method: Arm["method"], key: number): string {
  const head = `${method} /v1/buckets/values/keys/key-${key}?timeout=30s HTTP/1.1\r\nHost: 127.0.0.1\r\n`;
  return method === "GET" ? `${head}\r\n` : `${head}Content-Length: ${VALUE.length}\r\n\r\n${VALUE}`;
}

async function fill(port: number, keys: number): Promise<void> {
  const list = Array.from({ length: keys }, (_, key) => requestText("PUT", key));
  const { failures } = await withConnections(port, CONNECTIONS, (all) => allRequests(all, list));
  if (failures > 0) throw new Error(`${failures} of ${keys} keys could not be written`);
}

async function measure({ method, cluster, ca }: Arm, { roundMs, keys }: Plan): Promise<Round> {
  const next = () => requestText(method, Math.floor(Math.random() * keys));
  const pids = cluster.ids.map((id) => pidOf(["node", id, cluster.file]));
  return withConnections(
    portOf(cluster),
    CONNECTIONS,
    async (connections) => {
      const before = cpuMicros(pids);
      const load = await closedLoop(connections, next, roundMs);
      const after = cpuMicros(pids);
      return { ...load, cpuMicros: after === undefined || before === undefined ? undefined : after - before };
    },
    ca,
  );
}

/** Over all rounds together, because the kernel counts CPU time coarsely. */
function cpuPerAnswer(rounds: readonly Round[]): number | undefined {
  const micros = rounds.reduce((sum, round) => sum + (round.cpuMicros ?? Number.NaN), 0);
  return Number.isNaN(micros) ? undefined : micros / rounds.reduce((sum, { answers }) => sum + answers, 0);
}

function ratesOf(rounds: readonly Load[]): number[] {
  return rounds.map(({ perSecond }) => perSecond);
}

function resultOf(arms: readonly Arm[], plan: Plan): Result {
  const failures = arms.flatMap(({ rounds }) => rounds).reduce((sum, round) => sum + round.failures, 0);
  return {
    name: "security",
    command: "npm run bench -- security",
    title: `Put and get at QUORUM with and without TLS, ${NODES} nodes that own every key`,
    columns: [
      ...["request", "security"].map((name) => ({ name, isLabel: true })),
      { name: "requests/s" },
      { name: OF_NONE },
      { name: "CPU us" },
    ],
    rows: arms.map((arm) => rowOf(arm, arms)),
    notes: [
      `${CONNECTIONS} connections in a closed loop, all to the same coordinator; ${plan.keys} keys of ${VALUE.length} bytes.`,
      `${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most). The ratio is of neighbouring rounds.`,
      "CPU us: CPU time of all nodes per request.",
      ...(failures === 0 ? [] : [`${failures} requests were answered with an error; they are not counted.`]),
    ],
    charted: OF_NONE,
    reference: NONE,
  };
}

function rowOf({ method, security, rounds }: Arm, arms: readonly Arm[]): Row {
  const rates = ratesOf(rounds);
  const reference = arms.find((arm) => arm.method === method && arm.security === NONE);
  return {
    request: method,
    security,
    "requests/s": spreadOf(rates),
    [OF_NONE]: ratioSpread(rates, ratesOf(reference?.rounds ?? [])),
    "CPU us": cpuPerAnswer(rounds),
  };
}
