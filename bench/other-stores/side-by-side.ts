/**
 * The same requests to MurmurDB and to other replicated stores, each through its usual client for Node.js.
 *
 * Each store has three nodes on this machine that hold every key, and a load generator in a process of its own. The stores
 * take turns. A store that is not installed is left out. A request is sent only to stores that promise about the same for it:
 * Cassandra and Redis answer a write before it is on disk, as MurmurDB does with `durability: os`, and etcd syncs it first,
 * as MurmurDB does by default.
 */
import { merged, samplesFor } from "../../src/testing/load/report.js";
import { type Build, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { residentMib } from "../shared/process-usage.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { detailTable, quantileOf, ratioTable, samplesOf } from "../shared/round-tables.js";
import { type Arm, Rounds } from "../shared/rounds.js";
import { spreadOf } from "../shared/spread.js";
import {
  type FilledStore,
  fillStore,
  type Case as PlainCase,
  type Kind as PlainKind,
  type Running,
  VALUE_BYTES,
} from "./arms.js";
import { STALL_MS, stalling } from "./stall.js";
import { NODES } from "./store.js";
import { PEERS, startMurmur } from "./stores.js";

interface Kind extends PlainKind {
  readonly peers: readonly string[];
  /** That of MurmurDB. The default is `os`. */
  readonly durability?: "group";
}

interface Case extends PlainCase {
  readonly kind: Kind;
}

const READ_QUORUM: Kind = { name: "read-quorum", readShare: 1, level: "QUORUM", peers: ["cassandra", "etcd"] };
const KINDS: readonly Kind[] = [
  { name: "read-one", readShare: 1, level: "ONE", peers: ["cassandra", "redis", "etcd"] },
  READ_QUORUM,
  { name: "write-one", readShare: 0, level: "ONE", peers: ["cassandra", "redis"] },
  { name: "write-quorum", readShare: 0, level: "QUORUM", peers: ["cassandra", "redis"] },
  { name: "write-synced", readShare: 0, level: "QUORUM", peers: ["etcd"], durability: "group" },
  { name: "ycsb-a", readShare: 0.5, level: "QUORUM", distribution: "zipfian", peers: ["cassandra"] },
  { name: "ycsb-b", readShare: 0.95, level: "QUORUM", distribution: "zipfian", peers: ["cassandra"] },
];
const STALL = {
  name: "stall",
  kind: { ...READ_QUORUM, peers: ["cassandra"] },
  arrivals: { perSecond: 1000 },
} as const satisfies Case;
const TAIL = 0.999;
const TUNED_AFTER_MS = 10;

export async function run(options: BenchOptions): Promise<Result> {
  const { quick, tiny, choice } = options;
  const flights = tiny ? [4] : [1, 16, 64];
  const keys = tiny ? 64 : quick ? 1_000 : 10_000;
  const cases = chosenRows(casesOf(flights), choice);
  const peers = cases.flatMap(({ kind }) => kind.peers);
  const chosen = new ChosenStores(["release", ...peers], tiny ? [] : peers, choice);
  const rounds = new Rounds(options);
  return closingAfter(async (keep) => {
    const stores = await startAll(keep, cases, chosen, rounds.say);
    // All tables are created before any warm-up, so that no change of the schema disturbs a warm Cassandra.
    const filled: FilledStore[] = [];
    for (const store of stores) filled.push(await fillStore(keep, store, rounds, keys));
    const all = filled.flatMap((store) => store.arms);
    const arms = cases
      .flatMap(({ name }) => all.filter(({ row }) => row === name))
      .map((arm) => (arm.row === STALL.name ? withStalls(arm) : arm));
    const healthy = arms.filter(({ row }) => row !== STALL.name);
    const stalled = arms.filter(({ row }) => row === STALL.name);

    const hasHealthyRows = (store: FilledStore) => store.arms.some(({ row }) => row !== STALL.name);
    for (const store of filled) if (hasHealthyRows(store)) await store.warm();
    await rounds.alternate(healthy);
    // The stalls come last, because stores and clients go on avoiding a node that was slow.
    for (const store of filled) if (!hasHealthyRows(store)) await store.warm();
    await rounds.alternate(stalled);

    const ratios = ratioTable(`MurmurDB beside other stores, ${NODES} nodes that hold every key`, healthy);
    const tails = {
      ...detailTable(stalled, (arm) => ({ "p99.9 ms": quantileOf(arm, TAIL) })),
      title: `${STALL.arrivals.perSecond} reads a second at QUORUM, while one node stands still for ${STALL_MS} ms in each second`,
    };
    const [first = ratios, ...more] = [ratios, detailTable(healthy), tails].filter(({ rows }) => rows.length > 0);
    const notes = [...notesOf(stores, cases, keys), ...rounds.notesOn(arms), ...chosen.notes];
    const command = commandOf("peers", choice);
    return { ...first, name: "peers", command, more, notes, leftOut: rounds.leftOut(arms), samples: samplesOf(arms) };
  });
}

function casesOf(flights: readonly number[]): Case[] {
  const cases = KINDS.flatMap((kind) =>
    flights.map((inFlight) => ({ name: `${kind.name}/${inFlight}`, kind, arrivals: { inFlight } })),
  );
  // Windows has no signal that stops a process.
  return process.platform === "win32" ? cases : [...cases, STALL];
}

async function startAll(
  keep: Keep,
  all: readonly Case[],
  chosen: ChosenStores,
  say: Rounds["say"],
): Promise<Running[]> {
  const stores: Running[] = [];
  const startBuild = async (build: Build) => {
    say(`starting ${build.name}`);
    for (const durability of ["os", "group"] as const) {
      const cases = all.filter(({ kind }) => (kind.durability ?? "os") === durability);
      if (cases.length > 0)
        stores.push({ ...(await startMurmur(keep, build, { durability })), name: build.name, cases });
    }
  };
  // This build takes its turns between those of the release and of the first peer.
  await chosen.start("release", () => startBuild(lastRelease()));
  await startBuild(THIS_BUILD);
  for (const [name, start] of PEERS) {
    const word = name.toLowerCase();
    await chosen.start(word, async () => {
      say(`starting ${name}`);
      const store = { ...(await start(keep, say)), name, cases: all.filter(({ kind }) => kind.peers.includes(word)) };
      stores.push(store);
      if (store.cases.includes(STALL)) stores.push(tuned(store));
    });
  }
  return stores;
}

/** The same nodes of Cassandra, with a table and a client that are set up for a short tail. */
function tuned({ name, pids, access, warmUpMs }: Running): Running {
  return {
    name: `${name}, tuned`,
    about: `${name} has its default speculative_retry, the 99th percentile. Tuned, that is ${TUNED_AFTER_MS} ms, and its driver asks a second coordinator after the same time.`,
    pids,
    access: { ...access, speculatesAfterMs: TUNED_AFTER_MS },
    // The nodes are warm only for the first table. Another policy runs other code, which they have yet to compile.
    warmUpMs,
    hasSlowSpells: true,
    cases: [STALL],
  };
}

function withStalls(arm: Arm): Arm {
  return {
    ...arm,
    load: (lastingMs) => stalling(arm.store.pids.at(-1) as number, arm.load(lastingMs)),
    // A stall alone delays far fewer than half of the reads, so it hardly raises the median.
    isOverloaded: ({ tookMs }) => (merged([tookMs]).quantile(0.5) ?? 0) > STALL_MS / 10,
  };
}

function notesOf(stores: readonly Running[], cases: readonly Case[], keys: number): string[] {
  const memories = stores.flatMap(({ name, pids }) => {
    const all = pids.flatMap((pid) => residentMib(pid) ?? []);
    return all.length === 0 ? [] : [`${name} ${spreadOf(all).median.toFixed(0)} MiB`];
  });
  const onYcsb = "ycsb-a has 50 % reads and ycsb-b 95 %, and the rest are writes, at QUORUM and with Zipfian keys.";
  const onStall = `stall: an open loop. A latency counts from when its read was due, also if the read fails. The p99.9 needs ${samplesFor(TAIL)} reads.`;
  return [
    `${keys} keys of ${VALUE_BYTES} bytes. The number in a row's name is that of the requests in flight.`,
    ...(cases.some(({ kind }) => kind.distribution === "zipfian") ? [onYcsb] : []),
    ...(cases.includes(STALL) ? [onStall] : []),
    `Memory of a node at the end: ${memories.join("; ")}.`,
    ...new Set(stores.map(({ about }) => about)),
  ];
}
