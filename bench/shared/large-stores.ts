/** What the benches of large stores and clusters share: the start of a node, its file, and a load of reads. */

import { join } from "node:path";
import { setTimeout as rest } from "node:timers/promises";
import type { LoadPlan } from "../../src/testing/load/plan.js";
import { type LoadReport, merged } from "../../src/testing/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";

export const VALUE_BYTES = 1000;
const LOOK_EVERY_MS = 50;

/** Starts a node, and waits until it is ready. */
export async function startNode(cluster: TestCluster, id: string): Promise<void> {
  const node = cluster.node(id) as TestNode;
  await node.start();
  // The cluster's own wait asks all nodes so often that it would slow them down.
  while (!(await isReady(node.url))) await rest(LOOK_EVERY_MS);
}

async function isReady(url: string): Promise<boolean> {
  return ((await (await fetch(`${url}/health/ready`)).json()) as { ready: boolean }).ready;
}

export function storeOf(cluster: TestCluster, id: string): string {
  return join(cluster.node(id).folder, "store.db");
}

/** Each plan has a seed of its own: the keys of the last one are cached. */
let plans = 0;

/** Reads of the first `keys` keys, each as often as the others. Without `perSecond`: 64 in flight. */
export function readsOf(cluster: TestCluster, keys: number, lastingMs: number, perSecond?: number): LoadPlan {
  return {
    urls: cluster.urls,
    via: "client",
    bucket: "values",
    keys,
    distribution: "uniform",
    valueBytes: VALUE_BYTES,
    readShare: 1,
    lastingMs,
    timeoutMs: 10_000,
    seed: plans++,
    arrivals: perSecond === undefined ? { kind: "closed" } : { kind: "poisson", perSecond },
    underWayMax: perSecond === undefined ? 64 : 4096,
  };
}

/** Of reads and writes together. With too few of them for a percentile, the longest. */
export function p99Ms({ readRounds, writes }: LoadReport): number {
  const all = merged([...readRounds, writes]);
  return all.quantile(0.99) ?? all.mostMs ?? Number.NaN;
}
