/** Clusters whose stores are filled beforehand, with the keys of the load generator, and the load that goes with them. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../../src/config/limits.js";
import { keyName, type LoadPlan } from "../../src/load/plan.js";
import { type LoadReport, merged } from "../../src/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { fillFolder, rowsOf } from "../data/filled-stores.js";
import type { Keep } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";

export const VALUE_BYTES = 1000;
const DEADLINE_MS = 600_000;

/** A cluster whose nodes are down, and have all keys, written in random order. */
export async function filledCluster(keep: Keep, nodes: number, keys: number): Promise<TestCluster> {
  const cluster = await benchCluster(keep, { nodes, deadlineMs: DEADLINE_MS });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
  const wallMs = Date.now();
  for (const { folder } of cluster.nodes) await fillFolder(folder, rowsOf(keys, wallMs, VALUE_BYTES, keyName));
  return cluster;
}

/** Starts a node with other limits than its cluster has. */
export function startWith(cluster: TestCluster, id: string, limits: Partial<Limits>, env = {}): Promise<void> {
  const config = loadClusterFile(cluster.file) as ClusterConfig;
  (cluster.node(id) as TestNode).launch = { config: { ...config, limits: { ...DEFAULT_LIMITS, ...limits } }, env };
  return cluster.start(id);
}

export function storeOf(cluster: TestCluster, id: string): string {
  return join(cluster.node(id).folder, "store.db");
}

/** Removes a file from the page cache, where GNU's dd is installed. */
export function uncache(file: string): void {
  spawnSync("dd", [`of=${file}`, "oflag=nocache", "conv=notrunc,nocreat,fdatasync", "count=0"]);
}

/** Reads of the first `keys` keys, each as often as the others. Without `perSecond`: 64 in flight. */
export function readsOf(cluster: TestCluster, keys: number, lastingMs: number, perSecond?: number): LoadPlan {
  return {
    ...{ urls: cluster.urls, via: "client", bucket: "b", keys, distribution: "uniform", valueBytes: VALUE_BYTES },
    ...{ readShare: 1, lastingMs, timeoutMs: 10_000, seed: performance.now() },
    arrivals: perSecond === undefined ? { kind: "closed" } : { kind: "poisson", perSecond },
    underWayMax: perSecond === undefined ? 64 : 4096,
  };
}

/** Of reads and writes together. With too few of them for a percentile, the longest. */
export function p99Ms({ readRounds, writes }: LoadReport): number {
  const all = merged([...readRounds, writes]);
  return all.quantile(0.99) ?? all.mostMs ?? Number.NaN;
}
