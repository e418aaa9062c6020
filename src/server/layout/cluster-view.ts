/**
 * What one node knows of the whole cluster at one moment. The plan and the status of the layout are pure functions of it.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { ProgressReports } from "../../core/cluster-log/next-command.js";
import type { ClusterState } from "../../core/cluster-log/state.js";
import type { BucketConfig, ClusterConfig } from "../../core/config/cluster.js";
import type { SettingDifference } from "../../core/membership/shared-settings.js";
import type { NodeId } from "../../core/ports.js";
import type { LayoutMember } from "../../core/ring/layout.js";
import type { MissingCopies } from "../../core/ring/missing-copies.js";

export interface ClusterView {
  readonly self: NodeId;
  /** When the nodes were asked for their reports, by this node's clock. `nowMs` is when all had replied. */
  readonly askedMs: number;
  readonly nowMs: number;
  readonly state: ClusterState;
  readonly leader: NodeId | undefined;
  readonly voters: readonly NodeId[];
  /** All nodes that this node has heard of, as their cluster files describe them. */
  readonly known: readonly LayoutMember[];
  /** The buckets as this node serves them, and its limits. */
  readonly config: Pick<ClusterConfig, "buckets" | "defaults" | "limits">;
  /** The reports of the nodes that are up. */
  readonly reports: ProgressReports;
}

/** What a node tells of itself and its store when it is polled. */
export interface StoreFacts extends Pick<ClusterStatus, "slowDisk" | "failingDisk"> {
  /** The bytes that the node stores, by placement. */
  readonly bytes?: readonly number[];
  readonly freeBytes?: number | undefined;
  /** The buckets of which the node has records. */
  readonly buckets?: readonly string[] | undefined;
  readonly disk?: "ok" | "low" | "full" | undefined;
  /** The node's wall clock. */
  readonly clockMs?: number;
  /** Why the node's clock keeps it from coordinating requests. */
  readonly refusing?: string | undefined;
  /** Why the node is not ready. */
  readonly waitsFor?: string | undefined;
  /** The members that the node does not reach. */
  readonly down?: readonly NodeId[];
  /** The nodes to which its links keep breaking. */
  readonly flapping?: readonly NodeId[] | undefined;
  /** Where the node's cluster file differs from those of connected nodes, members or not. */
  readonly differences?: readonly (SettingDifference & { readonly node: NodeId })[];
  readonly missingCopies?: readonly MissingCopies[];
  /** The placements that only dropped buckets have had. */
  readonly unusedPlacements?: readonly number[];
}

export function factsOf({ reports }: Pick<ClusterView, "reports">, node: NodeId): StoreFacts {
  return JSON.parse(reports.get(node)?.facts || "{}") as StoreFacts;
}

/** The name of a bucket in reports. The defaults are "" in the cluster log, and `*` in reports. */
export function bucketName(logged: string): string {
  return logged === "" ? "*" : logged;
}

/**
 * The present settings of a bucket, or the defaults if `name` is "". For a bucket of the cluster file, the cluster log
 * keeps only the placement.
 */
export function settingsOf({ state: { buckets, topology }, config }: ClusterView, name: string): BucketConfig {
  const logged = buckets.get(name);
  const settings =
    config.buckets.get(name) ?? (logged === undefined || logged.isFromFile ? config.defaults : logged.settings);
  const placement = logged && (topology.new ?? topology.old).placements[logged.placement];
  return { ...settings, ...placement };
}

export function bucketsOf({ buckets }: ClusterState, placement: number): string[] {
  return [...buckets].flatMap(([name, bucket]) => (bucket.placement === placement ? bucketName(name) : [])).sort();
}

/** The placements in which no node knows of a bucket. */
export function unusedPlacementsIn(view: ClusterView): readonly number[] {
  const [first = [], ...others] = [...view.reports.keys()].map((node) => factsOf(view, node).unusedPlacements ?? []);
  return first.filter((placement) => others.every((told) => told.includes(placement)));
}

/** The mean size of a partition in each placement. Keys are spread by a hash, so most partitions are near it. */
export function partitionBytesOf(view: ClusterView): number[] {
  return view.state.topology.old.owners.map((partitions, placement) => {
    const replicas = partitions.flat().filter((id) => view.reports.has(id));
    const bytes = [...new Set(replicas)].reduce((sum, id) => sum + (factsOf(view, id).bytes?.[placement] ?? 0), 0);
    return replicas.length === 0 ? 0 : bytes / replicas.length;
  });
}

const FIRST = 1;

/** The generation of a bucket: the topology version at which it began. One that only writes have made counts too. */
export function generationOf({ topology }: ClusterState, bucket: string): number {
  return topology.drops?.generations.get(bucket)?.step ?? FIRST;
}
