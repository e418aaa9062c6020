/**
 * The header `Murmur-Clock`, which corrects a client's copy of the cluster's clock (client/cluster/cluster-clock.ts).
 */
import type { Attempt } from "../../core/coordinator/repeated-write.js";
import type { WriteOutcome } from "../../core/coordinator/requests.js";
import type { Edge } from "../edge/edge.js";

const NO_HEADER: readonly string[] = [];

/** The header for the response to this attempt, as a name and a value. Most responses need none. */
export function clockHeader(
  edge: Edge,
  attempt: Attempt | undefined,
  hasFailed: boolean,
  early?: WriteOutcome,
): readonly string[] {
  // A stamp that was a little ahead is worth a correction too, by the time before its write has waited.
  const clockMs = (early?.ok ? early.clockMs : undefined) ?? (attempt && edge.node.clockForClient(attempt, hasFailed));
  return clockMs === undefined ? NO_HEADER : ["Murmur-Clock", String(Math.floor(clockMs))];
}
