/**
 * The option `config` of `startCluster`: a test gets the buckets of the application's cluster file.
 */
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { loadClusterShape, mistakeLine } from "../cluster-file/cluster-file.js";
import { fileNamed } from "../cluster-file/data-home.js";
import type { BucketSettings } from "../core/config/bucket-settings.js";
import { type Replication, replicationFactor } from "../core/config/cluster.js";
import type { ClusterOptions, ClusterSettings } from "./options.js";

/**
 * The options with the settings of their file, over which they take precedence. The file's addresses, folders, limits
 * and security belong to its own machines, so they are left out. `usualNodes` is the default number of nodes.
 */
export function withConfigFile({ config, ...options }: ClusterOptions, usualNodes: number): ClusterOptions {
  if (config === undefined) return options;
  const path = typeof config === "string" ? config : fileURLToPath(config.href);
  const shape = loadClusterShape(path);
  if (Array.isArray(shape)) {
    throw new TypeError(["config: the cluster file has mistakes:", ...shape.map(mistakeLine)].join("\n"));
  }
  const file = shape as ClusterSettings;
  const nodes = options.nodes ?? usualNodes;
  const adapted = (bucket: BucketSettings | null | undefined): BucketSettings => ({
    ...bucket,
    merge: bucket?.merge && fileNamed(bucket.merge, dirname(path)),
    replication: fitted(bucket?.replication, nodes),
  });
  const buckets = Object.entries(file.buckets ?? {}).map(([name, bucket]) => [name, adapted(bucket)]);
  return {
    ...options,
    replication: options.replication ?? fitted(file.replication, nodes),
    consistency: options.consistency ?? file.consistency,
    hedge: options.hedge ?? file.hedge,
    defaults: options.defaults ?? adapted(file.defaults),
    redis: options.redis ?? file.redis ?? undefined,
    dynamodb: options.dynamodb ?? file.dynamodb,
    buckets: { ...Object.fromEntries(buckets), ...options.buckets },
  };
}

/** A replication that the test's nodes can have. It stays one by datacenter only if they name datacenters. */
function fitted(wanted: Replication | undefined, nodes: NonNullable<ClusterOptions["nodes"]>): Replication | undefined {
  if (wanted === undefined) return undefined;
  const count = typeof nodes === "number" ? nodes : nodes.length;
  if (typeof wanted === "number") return Math.min(wanted, count);
  if (typeof nodes !== "number" && nodes.some(({ datacenter }) => datacenter !== undefined)) return wanted;
  return Math.min(replicationFactor(wanted), count);
}
