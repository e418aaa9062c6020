/**
 * How far away the replicas in other datacenters are, so that a request asks the nearest ones that suffice.
 *
 * All replicas of one datacenter get the same distance, and so do datacenters that are about equally far away. Their round
 * trips differ only by chance, and ordering by that would send all requests to the same few of them.
 */

import { isSlowLink } from "../../jobs/distance.js";
import type { NodeId } from "../../ports.js";
import type { CoordinatorDeps } from "../deps.js";
import type { ReplicaNode } from "../quorum.js";

/** A distance counts as equal to a shorter one if it is within this factor of that, and so many milliseconds more. */
const ALIKE_FACTOR = 1.1;
const ALIKE_MS = 1;

/** The replicas with their `distanceMs` and `lateMs`. For `lateNode`, see `ReadRequest`. */
export function withDistances(
  deps: CoordinatorDeps,
  replicas: readonly ReplicaNode[],
  lateNode: NodeId | undefined,
): readonly ReplicaNode[] {
  const home = deps.ring.datacenterOf(deps.self);
  if (areAllIn(home, replicas)) return replicas;

  const nowMs = deps.clock.nowMs();
  const distancesMs = distancesOf(deps, home, replicas);
  return replicas.map(({ node, datacenter, alive, skipped = false, avoided, limps = false }) => {
    const distanceMs = distancesMs.get(datacenter);
    const lateMs = avoided && !limps && node !== lateNode ? deps.latencies.lateMs(node, nowMs) : undefined;
    return { node, datacenter, alive, skipped, avoided, limps, distanceMs, lateMs };
  });
}

function areAllIn(datacenter: string, replicas: readonly ReplicaNode[]): boolean {
  for (const replica of replicas) if (replica.datacenter !== datacenter) return false;
  return true;
}

/** The distance of each datacenter other than `home`. */
function distancesOf(deps: CoordinatorDeps, home: string, replicas: readonly ReplicaNode[]): Map<string, number> {
  const distancesMs = new Map<string, number>();
  for (const { datacenter } of replicas) {
    if (datacenter === home || distancesMs.has(datacenter)) continue;
    distancesMs.set(datacenter, distanceMsTo(deps, datacenter, replicas));
  }

  const measuredMs = [...distancesMs.values()];
  for (const [datacenter, ownMs] of distancesMs)
    distancesMs.set(
      datacenter,
      Math.min(...measuredMs.filter((otherMs) => ownMs <= ALIKE_FACTOR * otherMs + ALIKE_MS)),
    );
  return distancesMs;
}

/** The median, so that one slow node does not move its datacenter. It is infinite if no node there has responded yet. */
function distanceMsTo(deps: CoordinatorDeps, datacenter: string, replicas: readonly ReplicaNode[]): number {
  const measuredMs: number[] = [];
  for (const replica of replicas) {
    const roundTripMs = replica.datacenter === datacenter ? deps.roundTripMsTo(replica.node) : 0;
    if (roundTripMs > 0) measuredMs.push(roundTripMs);
  }
  return measuredMs.sort((a, b) => a - b)[(measuredMs.length - 1) >> 1] ?? Number.POSITIVE_INFINITY;
}

/**
 * The replicas in preference order, except that those which are clearly farther away than the nearest come last. This is
 * for changes that the coordinators of a datacenter should all send to the same replica.
 */
export function nearestFirst(replicas: readonly ReplicaNode[]): readonly ReplicaNode[] {
  if (replicas.every(({ distanceMs }) => distanceMs === undefined)) return replicas;
  const leastMs = Math.min(...replicas.map(({ distanceMs = 0 }) => distanceMs));
  const isFarther = ({ distanceMs = 0 }: ReplicaNode) => isSlowLink(distanceMs - leastMs);
  return [...replicas.filter((replica) => !isFarther(replica)), ...replicas.filter(isFarther)];
}
