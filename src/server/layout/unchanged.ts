/**
 * Lets a request that has nothing to change succeed while the cluster log does not respond. Applications create their
 * buckets at each start, and must start in a datacenter that is cut off too.
 *
 * The node then goes by the last state that it knows. The other datacenters may have changed the bucket since, which is
 * the same as if they did so just after the request.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterLogApi } from "../../core/cluster-log/log-api.js";
import { nodeOfVoter } from "../../core/cluster-log/raft-types.js";
import type { Edge } from "../edge/edge.js";
import type { ClusterView } from "./cluster-view.js";

/** How long the cluster log may take to respond. That is enough for an election, and for the longest distances. */
const PATIENCE_MS = 3000;

/**
 * The cluster as this node knows it, if `choose` finds nothing to do in that view, and no later one can be had.
 * Otherwise the result is undefined, and the request must decide as usual. `choose` must have no effects on the cluster.
 */
export async function unchangedView(
  edge: Edge,
  choose: (view: ClusterView) => object | undefined,
): Promise<ClusterView | undefined> {
  const log = edge.reports.clusterLog();
  // Other nodes can tell more than one that knows itself to be behind.
  if (log === undefined || log.whyOutdated !== undefined) return undefined;
  const viewIfUnchanged = () => {
    const view = ownViewOf(edge, log);
    return view !== undefined && choose(view) === undefined ? view : undefined;
  };
  return viewIfUnchanged() !== undefined && (await isSilent(edge, log)) ? viewIfUnchanged() : undefined;
}

/** A view without the reports of the nodes, for which those behind a new cut would keep it waiting. */
function ownViewOf({ node, config, wallMs }: Edge, { state, leader, voters }: ClusterLogApi): ClusterView | undefined {
  if (state === undefined) return undefined;
  const nowMs = wallMs();
  const log = { state, leader, voters: voters.map(nodeOfVoter) };
  return { ...log, self: node.self, askedMs: nowMs, nowMs, known: [], config, reports: new Map() };
}

async function isSilent(edge: Edge, log: ClusterLogApi): Promise<boolean> {
  const voters = log.voters.map(nodeOfVoter);
  const down = edge.reports.cluster().nodes.filter(({ node, state }) => state === "down" && voters.includes(node));
  if (log.leader === undefined && down.length > 0 && 2 * down.length >= voters.length) return true;

  const late = sleep(PATIENCE_MS, undefined, { ref: false });
  return (await Promise.race([new Promise((resolve) => log.read(resolve)), late])) === undefined;
}
