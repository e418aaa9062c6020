/**
 * Which placements only dropped buckets have had. A placement is never removed, because its number is part of the
 * addresses of records. So checks that ask whether each partition has enough replicas must leave these out.
 *
 * A new bucket may join such a placement at any time. Its partitions therefore go on moving with the layout.
 */

import type { ClusterState, LoggedBucket } from "../cluster-log/state.js";

/**
 * `served` has the buckets as one node serves them. The cluster log keeps the entry of a dropped bucket whose line has
 * left the cluster files, and `isVacant` tells such a name from one that is still declared or has keys again.
 */
export function unusedPlacementsOf(
  state: Pick<ClusterState, "topology" | "buckets"> | undefined,
  served: ReadonlyMap<string, Pick<LoggedBucket, "placement">>,
  isVacant: (name: string) => boolean,
): number[] {
  if (state === undefined || state.topology.old.placements.length === 1) return [];
  // A placement is also left without a bucket if the creation fails for which it was added.
  if (state.topology.drops === undefined && state.topology.addedAt === undefined) return [];

  const unused = new Set(state.topology.old.placements.keys());
  for (const { placement } of served.values()) unused.delete(placement);
  for (const [name, { placement }] of state.buckets) {
    if (unused.has(placement) && !isVacant(name)) unused.delete(placement);
  }
  return [...unused];
}
