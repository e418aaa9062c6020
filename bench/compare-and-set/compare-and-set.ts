/**
 * Compare-and-set in an agreed bucket, beside ordinary writes at QUORUM and, where it is installed, beside etcd.
 *
 * Each system has three processes on this machine, and its data on the same disk. The clients run in a closed loop: each
 * changes its own keys, or all change the same one. Who finds another version there tries again with that one. The variants
 * take turns, and each is divided by etcd in the same round.
 *
 * etcd's clients ask its leader. The counterpart is the first replica of a key, which `MurmurClient` asks. Any other node
 * has to forward the change to that one.
 */
import { createHistogram } from "node:perf_hooks";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { EtcdCluster, etcdVersion } from "../other-stores/etcd.js";
import { beginTurn } from "../profile/profile.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf, portsOf } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { type Changer, type End, HttpChanger } from "./changer.js";
import { EtcdConnection } from "./etcd-connection.js";

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  /** The time under full load before the rounds, for each system. V8 needs it to compile the code of the nodes. */
  readonly warmUpMs: number;
  /** Of each client. */
  readonly keys: number;
  readonly clients: readonly number[];
  readonly rivals: number;
}

interface System {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  /** Client number `index`. */
  readonly open: (index: number) => Promise<Changer>;
  /** Whether client number `index` may have this key as its own. Without this function, any key will do. */
  readonly suits?: (index: number, key: string) => Promise<boolean>;
}

interface Arm {
  readonly system: System;
  readonly clients: number;
  readonly isOneKey: boolean;
  /** The keys of each client. */
  readonly keys: readonly (readonly string[])[];
  /** By key; kept for the next round. */
  readonly versions: Map<string, string>;
  readonly rounds: Round[];
}

interface Round {
  readonly changes: number;
  readonly failures: number;
  readonly perSecond: number;
  readonly p50Millis: number;
  readonly p99Millis: number;
  readonly cpuMicros: number | undefined;
}

const NODES = 3;
const VALUE = "v".repeat(100);
const ETCD = "etcd";
const OF_ETCD = "of etcd";

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  const version = etcdVersion();
  return closingAfter(async (keep) => {
    say(version === undefined ? "etcd is not installed: going on without it" : `starting etcd ${version}`);
    const etcd = version === undefined ? undefined : keep(await EtcdCluster.start(NODES));
    say("starting the nodes");
    const agreed = { type: "register", writes: "agreed" } as const;
    const cluster = await benchCluster(keep, { nodes: NODES, buckets: { agreed } });
    const systems = [...(etcd === undefined ? [] : [await systemOf(etcd)]), ...systemsOf(cluster)];
    const arms = await armsOf(systems, plan);
    say("warming up");
    for (const arm of arms) {
      const isFullLoad = arm.clients === Math.max(...plan.clients);
      await measure(arm, isFullLoad ? plan.warmUpMs : plan.roundMs, false);
    }
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) arm.rounds.push(await measure(arm, plan.roundMs));
    }
    return resultOf(arms, plan, version);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { rounds: 1, roundMs: 30, warmUpMs: 30, keys: 2, clients: [4], rivals: 2 };
  const load = { keys: 20, clients: [1, 16, 64], rivals: 16 };
  return quick
    ? { rounds: 2, roundMs: 300, warmUpMs: 300, ...load }
    : { rounds: 7, roundMs: 1_000, warmUpMs: 12_000, ...load };
}

async function systemOf(etcd: EtcdCluster): Promise<System> {
  const port = await etcd.leaderPort();
  return { name: ETCD, pids: etcd.pids, open: () => EtcdConnection.open(port) };
}

function systemsOf(cluster: TestCluster): System[] {
  const pids = pidsOf(cluster);
  const ports = portsOf(cluster);
  const openIn = (bucket: string, isConditional: boolean) => (index: number) =>
    HttpChanger.open(ports[index % ports.length] as number, bucket, isConditional);
  const isAtFirstReplica = async (index: number, key: string) => {
    const { id, url } = cluster.nodes[index % ports.length] as TestCluster["nodes"][number];
    const { owners } = (await (await fetch(`${url}/v1/owners/agreed/${key}`)).json()) as { owners: { node: string }[] };
    return owners[0]?.node === id;
  };
  return [
    { name: "agreed, first replica", pids, open: openIn("agreed", true), suits: isAtFirstReplica },
    { name: "agreed, any node", pids, open: openIn("agreed", true) },
    { name: "ordinary, QUORUM", pids, open: openIn("values", false) },
  ];
}

async function armsOf(systems: readonly System[], plan: Plan): Promise<Arm[]> {
  const arms: Arm[] = [];
  const add = (system: System, isOneKey: boolean, keys: Arm["keys"]) =>
    arms.push({ system, clients: keys.length, isOneKey, keys, versions: new Map(), rounds: [] });
  for (const clients of plan.clients) {
    for (const system of systems) {
      const keysOf = (_: unknown, index: number) => ownKeys(system, index, `${arms.length}-${index}`, plan.keys);
      add(system, false, await Promise.all(Array.from({ length: clients }, keysOf)));
    }
  }
  for (const system of systems.filter(({ suits }) => suits === undefined)) {
    add(system, true, new Array(plan.rivals).fill(["one"]));
  }
  return arms;
}

async function ownKeys({ suits }: System, index: number, prefix: string, count: number): Promise<string[]> {
  const keys: string[] = [];
  for (let serial = 0; keys.length < count; serial++) {
    const key = `${prefix}-${serial}`;
    if (suits === undefined || (await suits(index, key))) keys.push(key);
  }
  return keys;
}

async function measure(
  { system, clients, isOneKey, keys, versions }: Arm,
  roundMs: number,
  counts = true,
): Promise<Round> {
  const all = await Promise.all(Array.from({ length: clients }, (_, index) => system.open(index)));
  const micros = createHistogram();
  const startedMs = performance.now();
  const endsMs = startedMs + roundMs;
  const endTurn = beginTurn(
    `changes (${system.name}), ${clients} in flight${isOneKey ? " on one key" : ""}`,
    system.pids,
  );
  let changes = 0;
  let failures = 0;
  const loop = async (changer: Changer, index: number) => {
    const own = keys[index] as readonly string[];
    for (let count = 0; performance.now() < endsMs; count++) {
      const key = own[count % own.length] as string;
      const askedMs = performance.now();
      for (let isMade = false; !isMade && performance.now() < endsMs; ) {
        const end = await new Promise<End>((done) => changer.change(key, versions.get(key), VALUE, done));
        if (end.kind === "failed") failures++;
        else versions.set(key, end.version);
        isMade = end.kind === "made";
        if (isMade) changes++;
      }
      micros.record(Math.max(1, Math.round((performance.now() - askedMs) * 1000)));
    }
  };
  try {
    await Promise.all(all.map(loop));
    const seconds = (performance.now() - startedMs) / 1000;
    // Only turns that end are in a profile.
    const cpu = counts ? endTurn(changes) : undefined;
    const p50Millis = micros.percentile(50) / 1000;
    const p99Millis = micros.percentile(99) / 1000;
    return { changes, failures, perSecond: changes / seconds, p50Millis, p99Millis, cpuMicros: cpu };
  } finally {
    for (const changer of all) changer.close();
  }
}

function resultOf(arms: readonly Arm[], plan: Plan, version: string | undefined): Result {
  const failures = arms.flatMap(({ rounds }) => rounds).reduce((sum, round) => sum + round.failures, 0);
  return {
    name: "agreed",
    command: "npm run bench -- agreed",
    title: `Compare-and-set in an agreed bucket, ${NODES} nodes that own every key`,
    columns: [
      ...["clients", "keys", "writes"].map((name) => ({ name, isLabel: true })),
      ...["changes/s", OF_ETCD, "p50 ms", "p99 ms", "CPU us"].map((name) => ({ name })),
    ],
    rows: arms.map((arm) => rowOf(arm, arms)),
    notes: [
      `A closed loop; values of ${VALUE.length} bytes, ${plan.keys} keys a client. All systems sync to disk before they answer.`,
      `${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most). The ratio is of neighbouring rounds.`,
      "ms: until a change is made, with all attempts. CPU us: CPU time of all nodes per change.",
      version === undefined
        ? "etcd is not installed here (Debian: etcd-server), so there is no comparison."
        : `etcd ${version}: ${NODES} members, as they are by default; transactions over gRPC, all sent to the leader.`,
      "MurmurDB: the clients are spread over the nodes. With `first replica`, each has keys whose first replica is its node.",
      ...(failures === 0 ? [] : [`${failures} requests were answered with an error; they are not counted.`]),
    ],
    charted: "changes/s",
    reference: ETCD,
  };
}

function rowOf({ system, clients, isOneKey, rounds }: Arm, arms: readonly Arm[]): Row {
  const ratesOf = (some: readonly Round[]) => some.map(({ perSecond }) => perSecond);
  const reference = arms.find(
    (arm) => arm.system.name === ETCD && arm.clients === clients && arm.isOneKey === isOneKey,
  );
  const changes = rounds.reduce((sum, round) => sum + round.changes, 0);
  const cpu = rounds.reduce((sum, round) => sum + (round.cpuMicros ?? Number.NaN), 0);
  return {
    clients: String(clients),
    keys: isOneKey ? "the same" : "their own",
    writes: system.name,
    "changes/s": spreadOf(ratesOf(rounds)),
    [OF_ETCD]: reference === undefined ? undefined : ratioSpread(ratesOf(rounds), ratesOf(reference.rounds)),
    "p50 ms": spreadOf(rounds.map(({ p50Millis }) => p50Millis)),
    "p99 ms": spreadOf(rounds.map(({ p99Millis }) => p99Millis)),
    "CPU us": Number.isNaN(cpu) ? undefined : cpu / changes,
  };
}
