/**
 * The header `Murmur-Clock`, which corrects a client's copy of the cluster's clock (client/cluster/cluster-clock.ts).
 */
import type { Attempt } from "../../core/coordinator/repeated-write.js";
import type { WriteOutcome } from "../../core/coordinator/requests.js";
import type { Edge } from "../edge/edge.js";

const NO_HEADER: readonly string[] = [];

/** The headers for the response to this attempt, as names and values. Most responses need none. */
export function clockHeader(
  edge: Edge,
  attempt: Attempt | undefined,
  hasFailed: boolean,
  early?: WriteOutcome,
): readonly string[] {
  // A write that has waited for its stamp gets the exact time. By whole milliseconds, the next ones might wait too.
  const arrivedMs = early?.ok ? early.clockMs : undefined;
  if (arrivedMs !== undefined)
    return ["Murmur-Clock", String(Math.floor(arrivedMs)), "Murmur-Arrived", String(Math.floor(arrivedMs * 1000))];
  const clockMs = attempt && edge.node.clockForClient(attempt, hasFailed);
  return clockMs === undefined ? NO_HEADER : ["Murmur-Clock", String(Math.floor(clockMs))];
}
