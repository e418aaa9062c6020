/**
 * What one node knows of the whole cluster at one moment. The plan and the status of the layout are pure functions of it.
 */
import type { Reports } from "../../cluster-log/next-command.js";
import type { ClusterState } from "../../cluster-log/state.js";
import type { NodeId } from "../../ports.js";
import type { LayoutMember } from "../../ring/layout.js";

export interface ClusterView {
  readonly self: NodeId;
  readonly nowMs: number;
  readonly state: ClusterState;
  readonly leader: NodeId | undefined;
  readonly voters: readonly NodeId[];
  /** All nodes that it has heard of, as their cluster files describe them. */
  readonly known: readonly LayoutMember[];
  /** Of the nodes that are up. */
  readonly reports: Reports;
}

/** What a node tells of its store in a survey. */
export interface StoreFacts {
  /** By placement. */
  readonly bytes?: readonly number[];
  readonly freeBytes?: number | undefined;
  /** Those of which it has rows. */
  readonly buckets?: readonly string[] | undefined;
}

export function factsOf({ reports }: Pick<ClusterView, "reports">, node: NodeId): StoreFacts {
  return JSON.parse(reports.get(node)?.facts || "{}") as StoreFacts;
}

/** As reports name the buckets that have no settings of their own. */
export function bucketName(logged: string): string {
  return logged === "" ? "*" : logged;
}

export function bucketsOf({ buckets }: ClusterState, placement: number): string[] {
  return [...buckets].flatMap(([name, bucket]) => (bucket.placement === placement ? bucketName(name) : [])).sort();
}

/** The mean size of a partition in each placement. Keys are spread by a hash, so most partitions are near it. */
export function partitionBytesOf(view: ClusterView): number[] {
  return view.state.topology.old.owners.map((partitions, placement) => {
    const replicas = partitions.flat().filter((id) => view.reports.has(id));
    const bytes = [...new Set(replicas)].reduce((sum, id) => sum + (factsOf(view, id).bytes?.[placement] ?? 0), 0);
    return replicas.length === 0 ? 0 : bytes / replicas.length;
  });
}
