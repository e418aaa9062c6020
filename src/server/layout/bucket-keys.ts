/**
 * What the reports of the nodes say about the keys of one bucket. A node that is silent, or cannot tell, may have some.
 */
import type { NodeId } from "../../core/ports.js";
import { needsDefinition, storedNameOf } from "../../core/ring/generations.js";
import { layoutForReads } from "../../core/ring/topology.js";
import { type ClusterView, factsOf } from "./cluster-view.js";

function keysAt(view: ClusterView, node: NodeId, name: string): "some" | "none" | "unknown" {
  const { drops } = view.state.topology;
  const report = view.reports.get(node);
  if (report === undefined) return "unknown";

  const holding = report.holdings?.get(storedNameOf(drops, name));
  if (holding?.stored !== undefined) return "some";
  if (holding !== undefined) return holding.isCertain ? "none" : "unknown";

  // An earlier release only lists its buckets, unless they are very many. Two steps behind a drop, it lists dropped ones.
  if (report.step + 1 < (drops?.generations.get(name)?.step ?? 0)) return "none";
  const { buckets } = factsOf(view, node);
  if (buckets === undefined) return "unknown";
  return buckets.includes(name) ? "some" : "none";
}

/** A node that has or had keys in the present generation of the bucket. */
export function holderOf(view: ClusterView, name: string): NodeId | undefined {
  return [...view.reports.keys()].find((node) => keysAt(view, node, name) === "some");
}

/** Nodes of which one must tell before the bucket counts as empty; undefined if each partition has a replica that has. */
export function unknownReplicas(view: ClusterView, name: string): readonly NodeId[] | undefined {
  const { buckets, topology } = view.state;
  // A dropped name takes no writes until a command or a line brings it back.
  if (needsDefinition(topology.drops, name) && !buckets.has(name)) return undefined;

  // Such a node runs an earlier release, which would delete the keys that it has not listed.
  const withCutList = [...view.reports].find(
    ([node, { holdings }]) => !holdings && keysAt(view, node, name) === "unknown",
  );
  if (withCutList !== undefined) return [withCutList[0]];

  const known = new Set([...view.reports.keys()].filter((node) => keysAt(view, node, name) !== "unknown"));
  const placement = (buckets.get(name) ?? buckets.get(""))?.placement ?? 0;
  return layoutForReads(topology).owners[placement]?.find((nodes) => !nodes.some((node) => known.has(node)));
}

export function mayExist(view: ClusterView, name: string): boolean {
  const { state, config } = view;
  if (config.buckets.has(name) || state.buckets.has(name) || state.topology.features?.has(name)) return true;
  return holderOf(view, name) !== undefined || unknownReplicas(view, name) !== undefined;
}
