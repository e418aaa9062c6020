/** One round of one row and one build: a new cluster serves all kinds of calls, first healthy and then with the fault. */
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { eventually } from "../../test/eventually.js";
import { type Build, clientIn } from "../release/builds.js";
import { inFlight } from "../shared/closed-loop.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import { benchCluster, portsOf } from "../shared/cluster.js";
import { spreadOf } from "../shared/spread.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { Caller } from "./caller.js";
import { type Application, fill, KINDS, MERGED_INCR, SETTINGS } from "./calls.js";
import { type Case, FAULTY_NODE, type Layout, variablesForFaults } from "./cases.js";

export interface Plan {
  /** The rate of each caller. */
  readonly perSecond: number;
  /** The number of keys of each caller. */
  readonly keys: number;
  readonly warmUpMs: number;
  readonly lastingMs: number;
}

export interface TimedCall {
  readonly kind: string;
  readonly caller: string;
  /** When the call was due, counted from the beginning of the fault. */
  readonly dueMs: number;
  readonly tookMs: number;
  readonly error: string | undefined;
}

export interface Sample {
  readonly row: string;
  readonly build: string;
  readonly calls: readonly TimedCall[];
  readonly wrongKeys: readonly string[];
}

const WARM_UP_IN_FLIGHT = 8;

export function runRound(build: Build, { name, fault, layout }: Case, plan: Plan): Promise<Sample> {
  return closingAfter(async (keep) => {
    const consistency = { read: "QUORUM", write: "QUORUM" } as const;
    const cluster = await benchCluster(keep, { ...SETTINGS, consistency, ...layout.cluster }, build);
    const node = cluster.node(FAULTY_NODE) as TestNode;
    // Only a new process can load the modules that make the faults.
    await node.drain();
    node.launch = { env: variablesForFaults() };
    await cluster.start();

    const connect = await connector(keep, build, cluster, layout);
    await fill(connect());
    const callers = callersOf(connect, plan.keys);
    // This compiles the nodes' code. It also writes each key once, so that only one kind of call meets new keys.
    const callInTurn = (index: number) => (callers[index % callers.length] as Caller).call();
    await inFlight(WARM_UP_IN_FLIGHT, plan.keys * callers.length, callInTurn);
    const warmUp = await callOnSchedule(callers, plan.perSecond, plan.warmUpMs);
    await fault.begin(node);
    const calls = await callOnSchedule(callers, plan.perSecond, plan.lastingMs);

    // The other replicas must have every acknowledged change.
    if (node.pid !== undefined) await node.kill();
    const wrongKeys: string[] = [];
    for (const caller of callers) wrongKeys.push(...(await wrongKeysOf(caller)));
    const counted = layout.datacenter === undefined ? calls : withoutDistance(calls, warmUp);
    return { row: name, build: build.name, calls: counted, wrongKeys };
  });
}

async function connector(keep: Keep, build: Build, cluster: TestCluster, layout: Layout): Promise<() => Application> {
  const Client = await clientIn(build);
  const [port] = portsOf(cluster) as [number];
  return () => {
    const db = keep(new Client({ nodes: cluster.urls, datacenter: layout.datacenter, timeoutMs: timeoutFromTest() }));
    const redis = new Redis(port, "127.0.0.1", { lazyConnect: true, autoResendUnfulfilledCommands: false });
    keep({ close: async () => redis.disconnect() });
    return { db, redis };
  };
}

/**
 * A busy application makes all kinds of calls, so each of them tells its client about the faulty node. A quiet one makes
 * only one kind. The merged INCR would hold up the other commands on the connection of the busy one.
 */
function callersOf(connect: () => Application, keys: number): Caller[] {
  const busy = connect();
  return Object.keys(KINDS).flatMap((kind) => [
    new Caller(kind, `${kind}, quiet`, connect(), keys),
    ...(kind === MERGED_INCR ? [] : [new Caller(kind, `${kind}, busy`, busy, keys)]),
  ]);
}

/** This is an open loop: no call waits for another. Each pass takes all callers, in a new order. */
async function callOnSchedule(callers: readonly Caller[], perSecond: number, lastingMs: number): Promise<TimedCall[]> {
  const startedMs = performance.now();
  const elapsedMs = () => performance.now() - startedMs;
  const timed = async (caller: Caller, dueMs: number): Promise<TimedCall> => {
    const error = await caller.call();
    return { kind: caller.kind, caller: caller.name, dueMs, tookMs: elapsedMs() - dueMs, error };
  };

  const intervalMs = 1000 / (perSecond * callers.length);
  const calls: Promise<TimedCall>[] = [];
  for (let pass = 0; pass < (perSecond * lastingMs) / 1000; pass++) {
    const left = [...callers];
    while (left.length > 0) {
      const dueMs = calls.length * intervalMs;
      if (dueMs > elapsedMs()) await sleep(Math.ceil(dueMs - elapsedMs()));
      const [caller] = left.splice(randomInt(left.length), 1) as [Caller];
      calls.push(timed(caller, dueMs));
    }
  }
  return Promise.all(calls);
}

/** The first reads may fail, while keys are locked by the transactions that the faulty node has left. */
async function wrongKeysOf(caller: Caller): Promise<string[]> {
  const read = () => caller.wrongKeys().catch((error: unknown) => error);
  return (await eventually(read, Array.isArray)) as string[];
}

function withoutDistance(calls: readonly TimedCall[], warmUp: readonly TimedCall[]): TimedCall[] {
  return Object.keys(KINDS).flatMap((kind) => {
    const isOfKind = (call: TimedCall) => call.kind === kind;
    const usualMs = spreadOf(warmUp.filter(isOfKind).map(({ tookMs }) => tookMs)).median;
    return calls.filter(isOfKind).map((call) => ({ ...call, tookMs: call.tookMs - usualMs }));
  });
}
