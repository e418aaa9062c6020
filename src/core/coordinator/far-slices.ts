/**
 * The size of a background request's slices, by the distance of the replicas that its level needs (core/jobs/distance.ts).
 */

import type { Level } from "../config/limits.js";
import { stepsPerRoundTrip } from "../jobs/distance.js";
import type { CoordinatorDeps } from "./deps.js";
import { hereOf, locateRecord } from "./locate.js";
import { planFor } from "./quorum.js";

/** The factor by which a slice that begins at this record or position grows. It is 1 if near replicas meet the level. */
export function sliceFactor(deps: CoordinatorDeps, storageKey: Uint8Array, level: Level): number {
  const plan = planFor(level, locateRecord(deps, storageKey).replicas, hereOf(deps));
  if (!plan.ok) return 1;

  const waitsMs = plan.groups.map(({ replicas, needed }) => {
    const roundTripsMs = replicas.filter(({ alive }) => alive).map(({ node }) => deps.roundTripMsTo(node));
    return roundTripsMs.sort((a, b) => a - b)[needed - 1] ?? 0;
  });
  return stepsPerRoundTrip(Math.max(...waitsMs));
}
