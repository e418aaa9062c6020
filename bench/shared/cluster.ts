/** The clusters of the benches: those of `murmurdb/testing`, but with the limits and the durability of production. */
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { type ClusterOptions, startCluster, type TestCluster } from "../../src/testing/start-cluster.js";
import { profileCluster } from "../profile/profile.js";
import type { Keep } from "./closing.js";

export async function benchCluster(keep: Keep, options: ClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({
    durability: "group",
    ...options,
    limits: { ...DEFAULT_LIMITS, ...options.limits },
  });
  keep({ close: () => cluster.stop() });
  await profileCluster(keep, cluster);
  return cluster;
}

export function pidsOf({ nodes }: TestCluster): (number | undefined)[] {
  return nodes.map(({ pid }) => pid);
}

export function portsOf({ urls }: TestCluster): number[] {
  return urls.map((url) => Number(new URL(url).port));
}
