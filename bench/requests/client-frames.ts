/**
 * What a request costs through `MurmurClient`, over HTTP and in frames (docs/internals/frames.md).
 *
 * Two clients of one cluster take turns. One of them never asks for frames. Each round of frames is divided by the round
 * over HTTP beside it.
 */
import { MurmurClient } from "../../src/client/client.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  readonly keys: number;
  readonly flights: readonly number[];
}

interface Arm {
  readonly request: string;
  readonly inFlight: number;
  readonly way: string;
  readonly rounds: Round[];
}

interface Round {
  readonly perSecond: number;
  readonly clientMicros: number;
  /** Undefined where it cannot be read. */
  readonly nodesMicros: number | undefined;
}

const HTTP = "HTTP";
const FRAMES = "frames";
const OF_HTTP = "of HTTP";
const NEVER = 1e15;
const VALUE = "v".repeat(100);
const REQUESTS: ReadonlyMap<string, (client: MurmurClient, key: string) => Promise<unknown>> = new Map([
  ["get ONE", (client, key) => client.bucket("values").get(key, { consistency: "ONE" })],
  ["get QUORUM", (client, key) => client.bucket("values").get(key)],
  ["put QUORUM", (client, key) => client.bucket("values").put(key, VALUE)],
]);

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    say("starting the cluster");
    const cluster = await benchCluster(keep, { nodes: 3 });
    const pids = pidsOf(cluster);
    const nodes = cluster.urls;
    const clients = new Map([
      [HTTP, keep(new MurmurClient({ nodes, limits: { framesAfter: NEVER } }))],
      [FRAMES, keep(new MurmurClient({ nodes, limits: { framesAfter: 0 } }))],
    ]);
    say("filling");
    for (const client of clients.values())
      for (let key = 0; key < plan.keys; key++) await client.bucket("values").put(`key-${key}`, VALUE);
    const arms: readonly Arm[] = plan.flights.flatMap((inFlight) =>
      [...REQUESTS.keys()].flatMap((request) =>
        [HTTP, FRAMES].map((way) => ({ request, inFlight, way, rounds: [] as Round[] })),
      ),
    );
    const measure = (arm: Arm) => roundOf(arm, clients.get(arm.way) as MurmurClient, pids, plan);
    for (const arm of arms) await measure(arm);
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) arm.rounds.push(await measure(arm));
    }
    return resultOf(arms, plan);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { rounds: 1, roundMs: 20, keys: 16, flights: [4] };
  const plan = { keys: 2_000, flights: [1, 16, 64] };
  return quick ? { ...plan, rounds: 2, roundMs: 200 } : { ...plan, rounds: 5, roundMs: 1_000 };
}

async function roundOf(
  { request, inFlight }: Arm,
  client: MurmurClient,
  pids: readonly (number | undefined)[],
  { roundMs, keys }: Plan,
): Promise<Round> {
  const send = REQUESTS.get(request) as (client: MurmurClient, key: string) => Promise<unknown>;
  const beginMs = performance.now();
  const nodesBefore = cpuMicros(pids);
  const clientBefore = process.cpuUsage();
  let answers = 0;
  const loop = async () => {
    while (performance.now() < beginMs + roundMs) {
      await send(client, `key-${Math.floor(Math.random() * keys)}`);
      answers++;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  const { user, system } = process.cpuUsage(clientBefore);
  const nodesAfter = cpuMicros(pids);
  const isRead = nodesBefore !== undefined && nodesAfter !== undefined;
  return {
    perSecond: (1000 * answers) / (performance.now() - beginMs),
    clientMicros: (user + system) / answers,
    nodesMicros: isRead ? (nodesAfter - nodesBefore) / answers : undefined,
  };
}

function resultOf(arms: readonly Arm[], plan: Plan): Result {
  return {
    name: "client",
    command: "npm run bench -- client",
    title: "Requests through MurmurClient, three nodes that own every key",
    columns: [
      { name: "request", isLabel: true },
      { name: "in flight", isLabel: true },
      { name: "way", isLabel: true },
      { name: "requests/s" },
      { name: OF_HTTP },
      { name: "client us" },
      { name: "nodes us" },
    ],
    rows: arms.map((arm) => rowOf(arm, arms)),
    notes: [
      `${plan.keys} keys of ${VALUE.length} bytes; ${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most).`,
      "client us, nodes us: CPU time per request, of the client's process and of all nodes together.",
    ],
    charted: OF_HTTP,
    reference: HTTP,
  };
}

function rowOf({ request, inFlight, way, rounds }: Arm, arms: readonly Arm[]): Row {
  const other = arms.find((arm) => arm.request === request && arm.inFlight === inFlight && arm.way === HTTP);
  const rates = rounds.map(({ perSecond }) => perSecond);
  const nodes = rounds.flatMap(({ nodesMicros }) => nodesMicros ?? []);
  return {
    request,
    "in flight": String(inFlight),
    way,
    "requests/s": spreadOf(rates),
    [OF_HTTP]: ratioSpread(rates, other?.rounds.map(({ perSecond }) => perSecond) ?? []),
    "client us": spreadOf(rounds.map(({ clientMicros }) => clientMicros)).median,
    "nodes us": nodes.length === 0 ? undefined : spreadOf(nodes).median,
  };
}
