/** The clusters of the benches: those of `murmurdb/testing`, but with the limits and the durability of production. */
import type * as limits from "../../src/core/config/limits.js";
import type * as testing from "../../src/testing/start-cluster.js";
import type { ClusterOptions, TestCluster } from "../../src/testing/start-cluster.js";
import { profileCluster } from "../profile/profile.js";
import { type Build, moduleIn, THIS_BUILD } from "../release/builds.js";
import type { Keep } from "./closing.js";
import { limitsFromTest } from "./test-limits.js";

/** The time under load that V8 needs to compile the hot code of a new node. */
export const NODE_WARM_UP_MS = 20_000;

export async function benchCluster(
  keep: Keep,
  options: ClusterOptions,
  build: Build = THIS_BUILD,
): Promise<TestCluster> {
  const { startCluster } = await moduleIn<typeof testing>(build, "testing/start-cluster.js");
  const cluster = await startCluster(await withProductionSettings(options, build));
  keep({ close: () => cluster.stop() });
  await profileCluster(keep, cluster);
  return cluster;
}

export async function withProductionSettings(options: ClusterOptions, build: Build): Promise<ClusterOptions> {
  const { DEFAULT_LIMITS } = await moduleIn<typeof limits>(build, "core/config/limits.js");
  return { durability: "group", ...options, limits: { ...DEFAULT_LIMITS, ...limitsFromTest(), ...options.limits } };
}

export function pidsOf({ nodes }: TestCluster): (number | undefined)[] {
  return nodes.map(({ pid }) => pid);
}

export function portsOf({ urls }: TestCluster): number[] {
  return urls.map((url) => Number(new URL(url).port));
}
