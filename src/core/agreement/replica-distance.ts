/**
 * How far away the replicas of a cell are, as the pings measure it. Waits grow with that, so that distance is not taken
 * for death. This affects only cost.
 */

import type { CoordinatorDeps } from "../coordinator/deps.js";
import { quorumOf } from "../coordinator/quorum.js";
import { isSlowLink } from "../jobs/distance.js";
import type { NodeId } from "../ports.js";
import { acceptorsOf } from "./proposer.js";

/** A living attempt of a transaction is gone within so many round trips. */
const ATTEMPT_ROUND_TRIPS = 6;

type DistanceDeps = Pick<CoordinatorDeps, "self" | "ring" | "isAlive" | "roundTripMsTo">;

/** For how long the messages of a living attempt are on their way. Within a datacenter that does not count. */
export function travelMsAt(roundTripMs: number): number {
  return isSlowLink(roundTripMs) ? ATTEMPT_ROUND_TRIPS * roundTripMs : 0;
}

/** The round trip of a phase that this node coordinates. It waits only for the nearest majority. */
export function phaseRoundTripMs(deps: DistanceDeps, storageKey: Uint8Array): number {
  const { prepareSet } = acceptorsOf(deps.ring, storageKey);
  const tripsMs = livingReplicasOf(deps, storageKey).map((node) => (node === deps.self ? 0 : deps.roundTripMsTo(node)));
  return Math.max(0, ...tripsMs.toSorted((a, b) => a - b).slice(0, quorumOf(prepareSet.length)));
}

/** The round trip to the farthest replica that is up. */
export function farthestReplicaMs(deps: DistanceDeps, storageKey: Uint8Array): number {
  return Math.max(0, ...livingReplicasOf(deps, storageKey).map((node) => deps.roundTripMsTo(node)));
}

function livingReplicasOf({ ring, isAlive }: DistanceDeps, storageKey: Uint8Array): NodeId[] {
  return acceptorsOf(ring, storageKey).prepareSet.filter((node) => isAlive(node));
}
