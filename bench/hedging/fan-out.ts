/**
 * The fan-out of The Tail at Scale (Dean and Barroso, 2013) in virtual time: one read of many keys from a hundred servers is
 * as slow as the slowest of them. The nodes are those of production, with their own hedging, budget and cancellation.
 *
 * The paper says how slow its reads were, not how slow its servers. So the servers are as slow here as its figures
 * without hedging require, and what hedging changes is the result.
 */
import type { HedgePolicy } from "../../src/core/config/cluster.js";
import { parseHedgePolicy } from "../../src/core/config/hedge-policy.js";
import type { ReadRequest } from "../../src/core/coordinator/coordinator.js";
import type { NodeId } from "../../src/core/ports.js";
import { partitionOf } from "../../src/core/ring/layout.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { Histogram, PERCENTILES } from "../../src/testing/load/report.js";
import { utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { fraction, SeededRandom } from "../../src/util/seeded-random.js";
import type { BenchOptions, Result, Row, Table } from "../shared/report.js";

/** How long a request waits at a server, for a random number from 0 to 1. */
type Wait = (random: number) => number;

/**
 * A wait with a heavy tail. Two figures of the paper determine it: 2 % of the requests were sent again after 10 ms, and one
 * fan-out in 1,000 took more than 1,800 ms.
 */
const STRAGGLERS: Wait = (random) => Math.min(WAIT_MS_MAX, 10 * (0.02 / random) ** (1 / 1.464));
/** A queue for the disk, where the paper's reads took 19, 38, 67 and 98 ms at p50, p90, p99 and p99.9. */
const IDLE: Wait = (random) => 10 - 13 * Math.log(random);
/** The same beside a batch job: 24, 56, 108 and 159 ms. */
const BUSY: Wait = (random) => 6.5 - 22 * Math.log(random);
const DISKS = [
  ["idle", IDLE],
  ["beside a batch job", BUSY],
] as const;

const WAIT_MS_MAX = 5_000;
const DEADLINE_MS = 2 * WAIT_MS_MAX;
const HOUR_MS = 3_600_000;
/** What nodes do in the background would take most of the bench's time. */
const QUIET = {
  pingIntervalMs: 5_000,
  peerSilenceMsMax: 60_000,
  syncIntervalMs: HOUR_MS,
  pushPullIntervalMs: HOUR_MS,
  reapIntervalMs: HOUR_MS,
  upkeepRestMsMax: 60_000,
  treeLeavesMax: 1024,
};
/** By then the nodes have compared their clocks, and take requests. */
const SETTLE_MS = 20_000;
const CLIENT = "n1";

export async function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const [fanOuts, reads] = tiny ? [20, 100] : quick ? [1_000, 10_000] : [10_000, 20_000];
  const servers = tiny ? 5 : 100;
  const fanOutRows = ["never", "10ms", "tied"].map((hedge) => {
    onProgress?.(`reads from ${servers} servers, hedge ${hedge}`);
    const cluster = new Servers(servers, STRAGGLERS);
    return { hedge, ...cluster.measure(cluster.keys, fanOuts, hedge) };
  });
  return {
    name: "fan-out",
    command: "npm run bench -- fan-out",
    title: `Reads of keys on ${servers} servers: milliseconds until the last value is there`,
    columns: [{ name: "hedge", isLabel: true }, ...MEASURES],
    rows: fanOutRows,
    more: [tiedTable(reads, onProgress)],
    notes: [
      `Virtual time, level ONE, three replicas (two in the second table), ${fanOuts} fan-outs. One key of each server stands for ten, which`,
      "would travel in one message.",
      "sent again: in percent of the requests. done twice: those that were not cancelled before they began.",
      "Not measured here. The Tail at Scale, 1,000 keys on 100 servers: p99.9 1,800 ms, and 74 ms when 2 % were sent again after 10 ms.",
      "Tied after 1 ms, p50 to p99.9: 19, 38, 67, 98 -> 16, 29, 42, 61 ms; beside a batch job 24, 56, 108, 159 -> 19, 38, 67, 108 ms.",
    ],
    charted: "p50",
    reference: "never",
  };
}

const MEASURES = [
  ...PERCENTILES.map(([name]) => ({ name })),
  ...["sent again %", "done twice %"].map((name) => ({ name, digits: 1 })),
];

function tiedTable(reads: number, onProgress: BenchOptions["onProgress"]): Table {
  const rows = DISKS.flatMap(([disk, wait]) =>
    ["never", "1ms"].map((hedge) => {
      onProgress?.(`reads of one key, ${disk}, hedge ${hedge}`);
      // The paper ties two requests.
      const servers = new Servers(5, wait, 2);
      return { disk, hedge, ...servers.measure(servers.keys.slice(0, 1), reads, hedge) };
    }),
  );
  const labels = ["disk", "hedge"].map((name) => ({ name, isLabel: true }));
  return { title: "Reads of one key, where each waits in a queue", columns: [...labels, ...MEASURES], rows };
}

/** Servers that let each request wait, and a node that only coordinates. */
class Servers {
  /** One for each server. */
  readonly keys: readonly Uint8Array[];
  private readonly cluster: SimCluster;
  private readonly random = new SeededRandom("waits");
  private readonly waiting = new Set<NodeId>();

  constructor(count: number, wait: Wait, replicas = 3) {
    this.cluster = new SimCluster({
      seed: "fan-out",
      nodes: count + 1,
      partitions: 256,
      replication: { servers: replicas },
      place: (index) => ({ datacenter: index === 0 ? "client" : "servers", rack: `r${index}` }),
      limits: QUIET,
    });
    this.cluster.startAll(SETTLE_MS);
    this.keys = keysOf(this.cluster);
    this.letWait(wait);
  }

  measure(keys: readonly Uint8Array[], times: number, hedge: string): Row {
    const after = parseHedgePolicy(hedge) as HedgePolicy;
    const options = { bucket: "b", level: "ONE", timeoutMs: DEADLINE_MS, readRepair: false } as const;
    const reads: ReadRequest[] = keys.map((key) => ({ ...options, key, hedge: { after, budgetPercent: 10 } }));
    const { cluster } = this;
    const durations = new Histogram();
    for (let time = 0; time < times; time++) {
      const fromMs = cluster.clock.nowMs();
      const outcome = cluster.batch(CLIENT, { reads, writes: [] });
      for (const read of outcome.reads) if (!read.ok) throw new Error(`a read has failed: ${read.failure.detail}`);
      durations.record(cluster.clock.nowMs() - fromMs);
      cluster.runUntil(() => this.waiting.size === 0);
      // The last cancellations are answered.
      cluster.run(2);
    }
    const percent = (outcome: string) =>
      (100 * cluster.meter(CLIENT).value("murmur_hedges_total", { outcome })) / (times * keys.length);
    const sent = percent("sent");
    const cancelled = percent("cancelled");
    const percentiles = PERCENTILES.map(([name, share]) => [name, durations.quantile(share)] as const);
    return { ...Object.fromEntries(percentiles), "sent again %": sent, "done twice %": sent - cancelled };
  }

  /** A server that gets a request while it is free stands still for a while: a queue, a disk, the garbage collector. */
  private letWait(wait: Wait): void {
    const { network, clock } = this.cluster;
    const depart = network.depart.bind(network);
    network.depart = (from, to, frames) => {
      if (from.node === CLIENT && !this.waiting.has(to)) {
        this.waiting.add(to);
        network.pause(to);
        clock.after(wait(1 - fraction(this.random)), () => {
          this.waiting.delete(to);
          network.resume(to);
        });
      }
      depart(from, to, frames);
    };
  }
}

/** For each server a key for which it is asked first. */
function keysOf({ layout }: SimCluster): Uint8Array[] {
  const keys = new Map<NodeId, Uint8Array>();
  for (let index = 0; keys.size < layout.members.length - 1; index++) {
    const key = utf8(`key ${index}`);
    const [first] = layout.owners[0]?.[partitionOf(layout.partitions, tokenOf(key))] ?? [];
    if (first !== undefined) keys.set(first, key);
  }
  return [...keys.values()];
}
