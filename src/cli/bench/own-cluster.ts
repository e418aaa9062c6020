/**
 * `murmur bench --fault` must not disturb the user's real cluster. So it starts a temporary cluster on this machine,
 * and makes one node of that cluster slow.
 *
 * The temporary cluster takes its replication, consistency levels, hedging and limits from the user's cluster file. It
 * has its own ports and data, and none of the file's security settings.
 */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parse, stringify } from "yaml";
import { loadClusterFile, parseClusterFile } from "../../cluster-file/cluster-file.js";
import type { ClusterConfig, NodeConfig, Replication } from "../../core/config/cluster.js";
import { hedgePolicyText } from "../../core/config/hedge-policy.js";
import { SLOT_MS } from "../../testing/load/plan.js";
import { type ClusterOptions, startCluster, type TestCluster } from "../../testing/start-cluster.js";
import { durationText, TIMER_MS_MAX } from "../../util/text.js";
import { loadConfig } from "../connection/cluster.js";
import { failure, usage } from "../exit.js";
import type { Fault } from "./settings.js";

/** More nodes on one machine would measure how they wait for its cores. */
const NODES_MAX = 5;
const STALL_MS = 150;
/** A stall ends at least this long before its slot, so that its backlog does not count against the next slot. */
const RECOVERY_MS = 200;
const LATE = { percent: 1.5, delayMs: 100 };

export const FAULT_TEXTS: Readonly<Record<Fault, string>> = {
  none: "no fault",
  stall: `one node stands still for ${STALL_MS} ms in each second`,
  late: `one node sends ${LATE.percent} % of its messages ${LATE.delayMs} ms late`,
};

/**
 * Reads the user's cluster file. Its secrets and its data folder are not needed, and may exist only on other machines.
 */
export function loadBenchConfig(path: string | undefined): ClusterConfig {
  const loaded = path === undefined ? undefined : loadClusterFile(path);
  if (loaded !== undefined && !Array.isArray(loaded)) return loaded;
  const hasOtherMistakes = loaded?.some(({ key }) => !/^(security|data)\b/.test(key));
  // `loadConfig` gives the default cluster if there is no file, and otherwise reports the mistakes.
  if (path === undefined || hasOtherMistakes) return loadConfig(path);

  // Only nodes on this machine may go without security, so the nodes get local addresses, which are never opened.
  const { security: _security, data: _data, ...file } = parse(readFileSync(path, "utf8"), { merge: true });
  const nodes = (file.nodes as NodeConfig[]).map(({ id, rack, datacenter }, index) => {
    return { id, rack, datacenter, host: "127.0.0.1", http: 10_000 + 2 * index, peer: 10_001 + 2 * index };
  });
  const local = parseClusterFile(stringify({ ...file, nodes }), path);
  return Array.isArray(local) ? loadConfig(path) : local;
}

type OwnOptions = Omit<ClusterOptions, "nodes"> & {
  readonly nodes: readonly Pick<NodeConfig, "id" | "rack" | "datacenter">[];
};

/** The options of a cluster that is as near to the user's as one machine allows. It declares only `bucket`. */
export function optionsLike(config: ClusterConfig, bucket: string): OwnOptions {
  const { replication, consistency, hedge, ttlMs, isAgreed } = config.buckets.get(bucket) ?? config.defaults;
  const nodes = spreadNodes(config.nodes, replication);
  const settings = { ...(ttlMs && { ttl: durationText(ttlMs) }), ...(isAgreed && { writes: "agreed" }) };
  return {
    nodes: nodes.map(({ id, rack, datacenter }) => ({ id, rack, datacenter })),
    replication: cappedReplication(replication, nodes),
    partitions: config.partitions,
    durability: config.durability,
    limits: config.limits,
    consistency,
    hedge: { after: hedgePolicyText(hedge.after), budgetPercent: hedge.budgetPercent },
    buckets: { [bucket]: { type: "register", ...settings } },
  };
}

/** Chooses at most NODES_MAX nodes that have replicas, from as many datacenters and racks as possible. */
function spreadNodes(all: readonly NodeConfig[], replication: Replication): NodeConfig[] {
  const left = all.filter(({ datacenter }) => typeof replication === "number" || replication[datacenter]);
  const chosen: NodeConfig[] = [];
  // The next node is from the datacenter with the fewest chosen nodes, and there from the rack with the fewest.
  const crowding = ({ datacenter, rack }: NodeConfig) => {
    const near = chosen.filter((node) => node.datacenter === datacenter);
    return near.length * NODES_MAX + near.filter((node) => node.rack === rack).length;
  };
  while (chosen.length < NODES_MAX && left.length > 0) {
    chosen.push(left.sort((one, other) => crowding(one) - crowding(other)).shift() as NodeConfig);
  }
  return all.filter((node) => chosen.includes(node));
}

/** Lowers the number of replicas to the number of the chosen nodes, in each datacenter. */
function cappedReplication(replication: Replication, nodes: readonly NodeConfig[]): Replication {
  if (typeof replication === "number") return Math.min(replication, nodes.length);
  const nodesIn = (name: string) => nodes.filter(({ datacenter }) => datacenter === name).length;
  const counts = Object.entries(replication).map(([name, count]) => [name, Math.min(count, nodesIn(name))] as const);
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}

/** Like `murmur up`, this waits for the nodes however long they take. A second Ctrl-C ends the command. */
export async function startOwn(options: ClusterOptions): Promise<TestCluster> {
  try {
    return await startCluster({ ...options, deadlineMs: TIMER_MS_MAX });
  } catch (error) {
    const { message } = error as Error;
    if (error instanceof TypeError) throw usage(`--fault: the settings do not fit ${NODES_MAX} nodes: ${message}`);
    throw failure(`--fault: the cluster does not start: ${message}`);
  }
}

/**
 * Disturbs the last node of `urls` until `signal` aborts. A stall pauses its process, as a long garbage collection would.
 *
 * The bench measures one hedging policy in each slot of a second. Each slot gets one stall at a random time, so all
 * policies meet the same fault. For that, this function must be called when the first slot begins.
 */
export async function disturb(
  cluster: TestCluster,
  fault: Fault,
  signal: AbortSignal,
  urls: readonly string[] = cluster.urls,
): Promise<void> {
  const id = cluster.nodes.find(({ url }) => url === urls.at(-1))?.id as string;
  if (fault === "late") await cluster.slow(id, LATE);
  if (fault !== "stall") return;

  const beganMs = performance.now();
  const wait = (durationMs: number) => sleep(Math.max(0, durationMs), undefined, { signal }).catch(() => {});
  // A slot that has passed while this process was held up gets no stall afterwards.
  for (let slot = 0; ; slot = Math.max(slot + 1, Math.floor((performance.now() - beganMs) / SLOT_MS))) {
    await wait(beganMs + slot * SLOT_MS + Math.random() * (SLOT_MS - STALL_MS - RECOVERY_MS) - performance.now());
    if (signal.aborted) return;
    await cluster.pause(id);
    await wait(STALL_MS);
    await cluster.resume(id);
  }
}
