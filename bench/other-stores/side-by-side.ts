/**
 * The same requests to MurmurDB and to other replicated stores, each through its usual client for Node.js.
 *
 * Each store has three nodes on this machine that hold every key, and a load generator in a process of its own. The stores
 * take turns. A store that is not installed is left out. A request is sent only to stores that promise about the same for it:
 * Cassandra and Redis answer a write before it is on disk, as MurmurDB does with `durability: os`, and etcd syncs it first,
 * as MurmurDB does by default.
 */
import { fileURLToPath } from "node:url";
import { merged } from "../../src/testing/load/report.js";
import { beginTurn } from "../profile/profile.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { BETWEEN_TURNS, residentMib, rest } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import type { Level, LoadOrder, LoadReport, Request } from "./load.js";
import { Missing, NODES, type Start, type Store } from "./store.js";
import { PEERS, startMurmur } from "./stores.js";

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  /** How much of the time that a store needs to warm up it gets. */
  readonly warmth: number;
  readonly keys: number;
  readonly flights: readonly number[];
  readonly peers: readonly string[];
}

interface Case {
  readonly name: string;
  readonly request: Request;
  readonly level: Level;
  /** MurmurDB comes first. */
  readonly stores: readonly string[];
}

interface Running extends Store {
  readonly name: string;
  readonly generator: ClientProcess<LoadOrder, LoadReport>;
}

interface Arm {
  readonly kind: Case;
  readonly inFlight: number;
  readonly store: Running;
  readonly rounds: Round[];
}

interface Round extends LoadReport {
  readonly perSecond: number;
  readonly serversMicros: number | undefined;
}

const MURMUR = "MurmurDB";
const MURMUR_OS = "MurmurDB, os";
const CASES: readonly Case[] = [
  { name: "read ONE", request: "read", level: "ONE", stores: [MURMUR, "Cassandra", "Redis", "etcd"] },
  { name: "read QUORUM", request: "read", level: "QUORUM", stores: [MURMUR, "Cassandra", "etcd"] },
  { name: "write ONE", request: "write", level: "ONE", stores: [MURMUR_OS, "Cassandra", "Redis"] },
  { name: "write QUORUM", request: "write", level: "QUORUM", stores: [MURMUR_OS, "Cassandra", "Redis"] },
  { name: "write QUORUM, synced", request: "write", level: "QUORUM", stores: [MURMUR, "etcd"] },
];
const GENERATOR = fileURLToPath(new URL("./load-child.js", import.meta.url));
const VALUE_BYTES = 100;

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    const missing: string[] = [];
    const stores: Running[] = [];
    const starts = new Map([[MURMUR, startMurmur("group")], [MURMUR_OS, startMurmur("os")], ...PEERS]);
    for (const [name, start] of starts) {
      if (PEERS.has(name) && !plan.peers.includes(name)) continue;
      say(`starting ${name}`);
      const store = await started(name, start, keep, say);
      if (typeof store === "string") missing.push(store);
      else stores.push(store);
    }
    const arms = armsOf(stores, plan);
    for (const store of stores) {
      say(`filling and warming up ${store.name}`);
      const own = arms.filter((arm) => arm.store === store && arm.inFlight === plan.flights.at(-1));
      const roundMs = (plan.warmth * store.warmUpMs) / own.length;
      for (const arm of own) await measure(arm, { ...plan, roundMs });
    }
    const pids = stores.flatMap((store) => store.pids);
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) {
        await rest(pids, { ...BETWEEN_TURNS, mostMs: plan.warmth * BETWEEN_TURNS.mostMs });
        arm.rounds.push(await measure(arm, plan));
      }
    }
    return resultOf(arms, stores, missing, plan);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { rounds: 1, roundMs: 30, warmth: 0.001, keys: 64, flights: [4], peers: [] };
  const plan = { flights: [1, 16, 64], peers: [...PEERS.keys()] };
  return quick
    ? { ...plan, rounds: 2, roundMs: 150, warmth: 0.05, keys: 1_000 }
    : { ...plan, rounds: 5, roundMs: 500, warmth: 1, keys: 10_000 };
}

/** The running store, or why there is none. */
async function started(name: string, start: Start, keep: Keep, say: (text: string) => void): Promise<Running | string> {
  try {
    const store = await start(keep, say);
    return { ...store, name, generator: keep(new ClientProcess<LoadOrder, LoadReport>(GENERATOR)) };
  } catch (error) {
    if (!(error instanceof Missing)) throw error;
    const note = `Without ${name}: ${error.message}`;
    say(note);
    return note;
  }
}

/** Stores that are compared with each other take turns at once. */
function armsOf(stores: readonly Running[], { flights }: Plan): Arm[] {
  return CASES.flatMap((kind) =>
    flights.flatMap((inFlight) =>
      stores
        .filter(({ name }) => kind.stores.includes(name))
        .map((store) => ({ kind, inFlight, store, rounds: [] as Round[] })),
    ),
  );
}

async function measure({ kind, inFlight, store }: Arm, { keys, roundMs }: Plan): Promise<Round> {
  const { request, level } = kind;
  const endTurn = beginTurn(`${kind.name} (${store.name}), ${inFlight} in flight`, store.pids);
  const order = { access: store.access, keys, valueBytes: VALUE_BYTES, request, level, inFlight, lastingMs: roundMs };
  const report = await store.generator.run(order);
  const serversMicros = endTurn(report.answers);
  return { ...report, perSecond: report.answers / report.seconds, serversMicros };
}

function resultOf(arms: readonly Arm[], stores: readonly Running[], missing: readonly string[], plan: Plan): Result {
  const peers = stores.map(({ name }) => name).filter((name) => PEERS.has(name));
  const labels = ["request", "in flight"].map((name) => ({ name, isLabel: true }));
  return {
    name: "peers",
    command: "npm run bench -- peers",
    title: `MurmurDB beside other stores, ${NODES} nodes that hold every key`,
    columns: [...labels, { name: "requests/s" }, ...peers.map((name) => ({ name: `of ${name}` }))],
    rows: arms.filter(({ kind, store }) => store.name === kind.stores[0]).map((arm) => ratiosOf(arm, arms)),
    more: [
      {
        title: "Each store",
        columns: [
          ...labels,
          { name: "store", isLabel: true },
          ...["requests/s", "p50 ms", "p99 ms", "client us", "servers us"].map((name) => ({ name })),
        ],
        rows: arms.map(detailsOf),
      },
    ],
    notes: [...notesOf(stores, plan), ...stores.flatMap((store) => failuresOf(store, arms)), ...missing],
  };
}

function notesOf(stores: readonly Running[], { rounds, roundMs, keys }: Plan): string[] {
  const memories = stores.flatMap(({ name, pids }) => {
    const all = pids.flatMap((pid) => residentMib(pid) ?? []);
    return all.length === 0 ? [] : [`${name} ${spreadOf(all).median.toFixed(0)} MiB`];
  });
  return [
    `${keys} keys of ${VALUE_BYTES} bytes. ${rounds} alternating rounds of ${roundMs} ms; median (least - most).`,
    "of Cassandra …: MurmurDB's requests a second, divided by those of that store in the same round.",
    "us: CPU time per request, of the load generator and of all nodes.",
    `Memory of a node at the end: ${memories.join("; ")}.`,
    ...stores.map(({ about }) => about),
  ];
}

function failuresOf(store: Running, arms: readonly Arm[]): string[] {
  const rounds = arms.filter((arm) => arm.store === store).flatMap((arm) => arm.rounds);
  const failures = rounds.reduce((sum, round) => sum + round.failures, 0);
  const complaint = rounds.findLast((round) => round.complaint !== undefined)?.complaint;
  return failures === 0 ? [] : [`${failures} requests to ${store.name} failed and are not counted: ${complaint}`];
}

function ratiosOf({ kind, inFlight, rounds }: Arm, arms: readonly Arm[]): Row {
  const rates = rounds.map(({ perSecond }) => perSecond);
  const others = arms.filter((arm) => arm.kind === kind && arm.inFlight === inFlight && PEERS.has(arm.store.name));
  const ratios = others.map((arm) => [
    `of ${arm.store.name}`,
    ratioSpread(
      rates,
      arm.rounds.map(({ perSecond }) => perSecond),
    ),
  ]);
  return {
    request: kind.name,
    "in flight": String(inFlight),
    "requests/s": spreadOf(rates),
    ...Object.fromEntries(ratios),
  };
}

function detailsOf({ kind, inFlight, store, rounds }: Arm): Row {
  const took = merged(rounds.map(({ tookMs }) => tookMs));
  const perAnswer = (micros: readonly (number | undefined)[]) =>
    micros.reduce<number>((sum, each) => sum + (each ?? Number.NaN), 0) / took.count;
  const servers = perAnswer(rounds.map(({ serversMicros }) => serversMicros));
  return {
    request: kind.name,
    "in flight": String(inFlight),
    store: store.name,
    "requests/s": spreadOf(rounds.map(({ perSecond }) => perSecond)),
    "p50 ms": took.quantile(0.5),
    "p99 ms": took.quantile(0.99),
    "client us": perAnswer(rounds.map(({ cpuMicros }) => cpuMicros)),
    "servers us": Number.isNaN(servers) ? undefined : servers,
  };
}
