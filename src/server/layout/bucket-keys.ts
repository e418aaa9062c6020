/**
 * What the reports of the nodes say about the keys of one bucket. A node that is silent, or cannot tell, may have some.
 */
import type { NodeId } from "../../core/ports.js";
import { needsDefinition, storedNameOf } from "../../core/ring/generations.js";
import { layoutForReads } from "../../core/ring/topology.js";
import type { ClusterView } from "./cluster-view.js";

function keysAt(view: ClusterView, node: NodeId, name: string): "some" | "none" | "unknown" {
  const { drops } = view.state.topology;
  const holding = view.reports.get(node)?.holdings?.get(storedNameOf(drops, name));
  if (holding?.stored !== undefined || holding?.hasHints) return "some";
  return holding?.isCertain ? "none" : "unknown";
}

/** A node that has or had keys in the present generation of the bucket. */
export function holderOf(view: ClusterView, name: string): NodeId | undefined {
  return view.reports.keys().find((node) => keysAt(view, node, name) === "some");
}

/**
 * Nodes that must tell before the bucket counts as empty: the replicas of a partition that have not, if they are a
 * majority. They could have taken a write at `QUORUM`, or still take one.
 */
export function unknownReplicas(view: ClusterView, name: string): readonly NodeId[] | undefined {
  const { buckets, topology } = view.state;
  // A dropped name takes no writes until a command or a line brings it back.
  if (needsDefinition(topology.drops, name) && !buckets.has(name)) return undefined;

  const known = new Set([...view.reports.keys()].filter((node) => keysAt(view, node, name) !== "unknown"));
  const placement = (buckets.get(name) ?? buckets.get(""))?.placement ?? 0;
  for (const replicas of layoutForReads(topology).owners[placement] ?? []) {
    const unknown = replicas.filter((node) => !known.has(node));
    if (2 * unknown.length > replicas.length) return unknown;
  }
  return undefined;
}

export function mayExist(view: ClusterView, name: string): boolean {
  const { state, config } = view;
  if (config.buckets.has(name) || state.buckets.has(name) || state.topology.features?.has(name)) return true;
  return holderOf(view, name) !== undefined || unknownReplicas(view, name) !== undefined;
}
