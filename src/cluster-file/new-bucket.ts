/**
 * The settings of a bucket that is created while the cluster runs. They are read as a line of a cluster file, so both
 * ways have the same rules and the same defaults.
 */
import type { BucketConfig, ClusterConfig, Consistency, Hedge } from "../core/config/cluster.js";
import type { LayoutMember } from "../core/ring/layout.js";
import { parseClusterFile } from "./cluster-file.js";

/**
 * Returns the settings with all defaults, or a sentence with their mistakes. `written` has the form of a bucket in a
 * cluster file.
 */
export function newBucket(
  written: {
    readonly consistency: Readonly<Record<keyof Consistency, unknown>>;
    readonly hedge?: Readonly<Record<keyof Hedge, unknown>>;
  },
  { defaults, limits }: Pick<ClusterConfig, "defaults" | "limits">,
  members: readonly LayoutMember[],
): BucketConfig | string {
  const file = {
    cluster: "any",
    replication: defaults.replication,
    consistency: defaults.consistency,
    limits: { ttlMsMax: limits.ttlMsMax, coalesceMsMax: limits.coalesceMsMax },
    nodes: members.map(({ id, datacenter }, index) => {
      return { id, datacenter, host: "127.0.0.1", http: 2 * index + 1, peer: 2 * index + 2 };
    }),
    buckets: { bucket: written },
  };
  const read = parseClusterFile(JSON.stringify(file, null, 2), "cluster.yaml");
  if (!Array.isArray(read)) {
    const bucket = read.buckets.get("bucket") as BucketConfig;
    // An agreed bucket has QUORUM, whatever the cluster's levels are.
    const levels = (["read", "write"] as const).filter(
      (use) => !bucket.isAgreed && written.consistency[use] === undefined,
    );
    const parts = (["after", "budgetPercent"] as const).filter((part) => written.hedge?.[part] === undefined);
    const hedge = { ...bucket.hedge, ...Object.fromEntries(parts.map((part) => [part, defaults.hedge[part]])) };
    const ofHedge = parts.length === 2 ? (["hedge"] as const) : parts.map((part) => `hedge.${part}` as const);
    return { ...bucket, hedge, inherits: [...levels, ...ofHedge] };
  }
  const sentences = read.map(({ key, sentence }) => `${key.replace("buckets.bucket.", "")}: ${sentence}`);
  return sentences.join("; ").replaceAll("remove the line", "leave it out");
}
