/**
 * How long a node waits before it starts again.
 *
 * Its hybrid clock resumes above the stored bound, which is up to `stampBoundStepMs` ahead of the time (hybrid-clock.ts).
 * Until that time has come, a write through this node would beat a later one at a replica that has missed it. A register
 * is stamped again in that case, and merged keys of Redis are read first. The fields of a map are raised, but only at
 * levels that need a majority, so a cluster with maps lets the bound pass. The node stays down meanwhile, so that no
 * request waits for it.
 *
 * A node that knows of no bucket of maps yet does not wait.
 */

import type { ClusterConfig } from "../config/cluster.js";
import type { Storage } from "../ports.js";
import { readClockRecord } from "./hybrid-clock.js";

/** Returns undefined if this cluster has no reason to wait, and 0 if the store is new or its bound has passed. */
export function startDelayMs(
  storage: Pick<Storage, "durable">,
  { nodes, buckets, defaults, limits }: ClusterConfig,
  wallMs: number,
): number | undefined {
  const hasMaps = [defaults, ...buckets.values()].some(({ type, cells }) => type === "map" || cells === "map");
  if (!hasMaps || nodes.length === 1) return undefined;
  const aheadMs = Math.ceil((readClockRecord(storage)?.boundUs ?? 0) / 1000 - wallMs);
  // A bound that is further ahead comes from a wrong clock, which must not keep the node down.
  return Math.max(0, Math.min(aheadMs, limits.stampBoundStepMs));
}
