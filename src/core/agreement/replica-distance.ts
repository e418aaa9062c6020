/**
 * How far away the replicas of a cell are, as the pings measure it. Waits grow with that, so that distance is not taken
 * for death. This affects only cost.
 */

import type { CoordinatorDeps } from "../coordinator/deps.js";
import type { NodeId } from "../ports.js";
import { acceptorsOf } from "./proposer.js";

/** A living attempt of a transaction is gone within so many round trips. */
export const ATTEMPT_ROUND_TRIPS = 6;

type DistanceDeps = Pick<CoordinatorDeps, "self" | "ring" | "isAlive" | "roundTripMsTo">;

/** The round trip to the nearest replica that is up. It is 0 if this node is a replica, or if none is up. */
export function nearestReplicaMs(deps: DistanceDeps, storageKey: Uint8Array): number {
  const replicas = livingReplicasOf(deps, storageKey);
  if (replicas.length === 0 || replicas.includes(deps.self)) return 0;
  return Math.min(...replicas.map((node) => deps.roundTripMsTo(node)));
}

/** The round trip to the farthest replica that is up. */
export function farthestReplicaMs(deps: DistanceDeps, storageKey: Uint8Array): number {
  return Math.max(0, ...livingReplicasOf(deps, storageKey).map((node) => deps.roundTripMsTo(node)));
}

function livingReplicasOf({ ring, isAlive }: DistanceDeps, storageKey: Uint8Array): NodeId[] {
  return acceptorsOf(ring, storageKey).prepareSet.filter((node) => isAlive(node));
}
