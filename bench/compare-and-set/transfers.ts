/**
 * Transfers between two and between ten accounts, beside etcd where it is installed.
 *
 * A transfer reads its accounts in one request, and writes them in another if none has changed. Otherwise it waits as the
 * client library does, and begins again. The systems take turns, and after each turn the balances must add up to 0.
 */
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { createHistogram } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { backoffMs } from "../../src/client/retry.js";
import { REAL_WORLD } from "../../src/client/world.js";
import { EtcdCluster, etcdVersion } from "../other-stores/etcd.js";
import { beginTurn } from "../profile/profile.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf, portsOf } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { EtcdConnection } from "./etcd-connection.js";
import { HttpTeller, type Teller } from "./teller.js";

interface Load {
  /** The number of accounts in a transfer. */
  readonly keys: number;
  readonly clients: number;
  /** Whether all clients draw from the same accounts. */
  readonly isShared: boolean;
}

interface Plan {
  readonly rounds: number;
  readonly roundMs: number;
  readonly loads: readonly Load[];
}

interface System {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  readonly open: (client: number) => Promise<Teller>;
}

interface Arm {
  readonly system: System;
  readonly load: Load;
  readonly rounds: Round[];
}

interface Round {
  readonly transfers: number;
  readonly conflicts: number;
  readonly failures: number;
  readonly perSecond: number;
  readonly p50Millis: number;
  readonly p99Millis: number;
}

const NODES = 3;
/** A transfer draws its accounts from this many. */
const ACCOUNTS = 20;
const FAILURES_MAX = 1000;
const ETCD = "etcd";

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  const version = etcdVersion();
  return closingAfter(async (keep) => {
    const systems: System[] = [];
    say(version === undefined ? "etcd is not installed: going on without it" : `starting etcd ${version}`);
    if (version !== undefined) {
      const etcd = keep(await EtcdCluster.start(NODES));
      const port = await etcd.leaderPort();
      systems.push({ name: ETCD, pids: etcd.pids, open: () => EtcdConnection.open(port) });
    }
    say("starting the nodes");
    const cluster = await benchCluster(keep, {
      nodes: NODES,
      buckets: { accounts: { type: "register", writes: "agreed" } },
    });
    const ports = portsOf(cluster);
    systems.push({
      name: "MurmurDB",
      pids: pidsOf(cluster),
      open: (client) => HttpTeller.open(ports[client % NODES] as number, "accounts"),
    });
    const arms = plan.loads.flatMap((load) => systems.map((system): Arm => ({ system, load, rounds: [] })));
    for (const arm of arms) await measure(arm, plan);
    for (let round = 0; round < plan.rounds; round++) {
      say(`round ${round + 1} of ${plan.rounds}`);
      for (const arm of round % 2 === 0 ? arms : [...arms].reverse()) arm.rounds.push(await measure(arm, plan));
    }
    return resultOf(arms, plan, version);
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  const many = tiny ? 2 : 16;
  const loads = [2, 10].flatMap((keys) => [
    { keys, clients: 1, isShared: false },
    { keys, clients: many, isShared: false },
    { keys, clients: many, isShared: true },
  ]);
  if (tiny) return { rounds: 1, roundMs: 30, loads };
  return quick ? { rounds: 2, roundMs: 500, loads } : { rounds: 6, roundMs: 2_000, loads };
}

function accountsOf({ keys, clients, isShared }: Load, client: number): string[] {
  return Array.from({ length: ACCOUNTS }, (_, index) => `${keys}-${clients}-${isShared ? "all" : client}-${index}`);
}

/** The first account pays 1 to each of the others. False: another client was faster. Undefined: a request has failed. */
async function transfer(teller: Teller, keys: readonly string[]): Promise<boolean | undefined> {
  const accounts = await teller.read(keys);
  const changed = accounts?.map((account, index) => ({
    ...account,
    balance: account.balance + (index === 0 ? 1 - keys.length : 1),
  }));
  return changed && teller.write(changed);
}

async function measure({ system, load }: Arm, { roundMs }: Plan): Promise<Round> {
  const tellers = await Promise.all(Array.from({ length: load.clients }, (_, client) => system.open(client)));
  const micros = createHistogram();
  const counts = { transfers: 0, conflicts: 0, failures: 0 };
  const endTurn = beginTurn(
    `transfers (${system.name}) of ${load.keys} ${load.isShared ? "shared " : ""}keys, ${load.clients} in flight`,
    system.pids,
  );
  const startedMs = performance.now();
  const leftMs = () => Math.max(0, startedMs + roundMs - performance.now());
  const goesOn = () => leftMs() > 0 || counts.transfers === 0;
  const loop = async (teller: Teller, client: number) => {
    while (goesOn()) {
      const pool = accountsOf(load, client);
      const keys = Array.from({ length: load.keys }, () => pool.splice(randomInt(pool.length), 1)).flat();
      const askedMs = performance.now();
      for (let runs = 1; goesOn(); runs++) {
        const isMade = await transfer(teller, keys);
        if (isMade) {
          counts.transfers++;
          micros.record(Math.max(1, Math.round((performance.now() - askedMs) * 1000)));
          break;
        }
        counts[isMade === undefined ? "failures" : "conflicts"]++;
        assert.ok(counts.failures < FAILURES_MAX, `${system.name} keeps answering with errors`);
        await sleep(Math.min(leftMs(), backoffMs(runs, CLIENT_LIMITS, REAL_WORLD.random)));
      }
    }
  };
  try {
    await Promise.all(tellers.map(loop));
    const perSecond = (counts.transfers * 1000) / (performance.now() - startedMs);
    endTurn(counts.transfers);
    for (const [client, teller] of tellers.entries()) {
      const accounts = await teller.read(accountsOf(load, client));
      if (accounts === undefined) counts.failures++;
      else
        assert.equal(
          accounts.reduce((sum, { balance }) => sum + balance, 0),
          0,
          `the sum of the balances in ${system.name}`,
        );
    }
    return { ...counts, perSecond, p50Millis: micros.percentile(50) / 1000, p99Millis: micros.percentile(99) / 1000 };
  } finally {
    for (const teller of tellers) teller.close();
  }
}

function totalOf(rounds: readonly Round[], count: "transfers" | "conflicts" | "failures"): number {
  return rounds.reduce((sum, round) => sum + round[count], 0);
}

function resultOf(arms: readonly Arm[], plan: Plan, version: string | undefined): Result {
  const failures = totalOf(
    arms.flatMap(({ rounds }) => rounds),
    "failures",
  );
  return {
    name: "transactions",
    command: "npm run bench -- transactions",
    title: `Transfers between accounts, ${NODES} nodes that own every key`,
    columns: [
      ...["keys", "clients", "accounts", "store"].map((name) => ({ name, isLabel: true })),
      ...["transfers/s", "of etcd", "p50 ms", "p99 ms", "runs"].map((name) => ({ name })),
    ],
    rows: arms.map((arm) => rowOf(arm, arms)),
    notes: [
      `A closed loop. A transfer reads some of ${ACCOUNTS} accounts, and writes them if none has changed. Both stores sync to disk before they answer.`,
      `${plan.rounds} alternating rounds of ${plan.roundMs} ms; median (least - most). The ratio is of neighbouring rounds.`,
      "runs: reads and writes per transfer made. ms: of the transfers that were made within their round, with all runs.",
      version === undefined
        ? "etcd is not installed here (Debian: etcd-server), so there is no comparison."
        : `etcd ${version}: ${NODES} members, as they are by default; transactions over gRPC, all sent to the leader.`,
      "MurmurDB: the clients are spread over the nodes, and each write has an idempotency key.",
      ...(failures === 0 ? [] : [`${failures} requests were answered with an error; they are not counted.`]),
    ],
    charted: "transfers/s",
    reference: ETCD,
  };
}

function rowOf({ system, load, rounds }: Arm, arms: readonly Arm[]): Row {
  const ratesOf = (some: readonly Round[]) => some.map(({ perSecond }) => perSecond);
  const reference = arms.find((arm) => arm.system.name === ETCD && arm.load === load);
  return {
    keys: String(load.keys),
    clients: String(load.clients),
    accounts: load.isShared ? "the same" : "their own",
    store: system.name,
    "transfers/s": spreadOf(ratesOf(rounds)),
    "of etcd": reference && ratioSpread(ratesOf(rounds), ratesOf(reference.rounds)),
    "p50 ms": spreadOf(rounds.map(({ p50Millis }) => p50Millis)),
    "p99 ms": spreadOf(rounds.map(({ p99Millis }) => p99Millis)),
    runs: 1 + totalOf(rounds, "conflicts") / totalOf(rounds, "transfers"),
  };
}
