/**
 * Compare-and-set in an agreed bucket, beside ordinary writes at QUORUM and, where it is installed, beside etcd.
 *
 * Each system has three processes on this machine, and its data on the same disk. The clients run in a closed loop: each
 * changes its own keys, or all change the same one. Who finds another version there tries again with that one. The variants
 * take turns, and each is divided by etcd in the same round.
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
}

interface Arm {
  readonly system: System;
  readonly clients: number;
  readonly isOneKey: boolean;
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
    const arms = armsOf(systems, plan);
    for (const arm of arms) await measure(arm, plan);
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) arm.rounds.push(await measure(arm, plan));
    }
    return resultOf(arms, plan, version);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { rounds: 1, roundMs: 30, keys: 2, clients: [4], rivals: 2 };
  const load = { keys: 20, clients: [1, 16, 64], rivals: 16 };
  return quick ? { rounds: 2, roundMs: 300, ...load } : { rounds: 7, roundMs: 1_000, ...load };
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
  return [
    { name: "agreed", pids, open: openIn("agreed", true) },
    { name: "ordinary, QUORUM", pids, open: openIn("values", false) },
  ];
}

function armsOf(systems: readonly System[], { clients, rivals }: Plan): Arm[] {
  const loads = [...clients.map((count) => ({ clients: count, isOneKey: false })), { clients: rivals, isOneKey: true }];
  return loads.flatMap((load) => systems.map((system) => ({ ...load, system, versions: new Map(), rounds: [] })));
}

async function measure({ system, clients, isOneKey, versions }: Arm, { roundMs, keys }: Plan): Promise<Round> {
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
    for (let count = 0; performance.now() < endsMs; count++) {
      const key = isOneKey ? "one" : `${clients}-${index}-${count % keys}`;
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
    const cpu = endTurn(changes);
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
      "MurmurDB: the clients are spread over the nodes.",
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
