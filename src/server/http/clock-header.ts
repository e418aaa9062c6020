/**
 * The header `Murmur-Clock`, which corrects a client's copy of the cluster's clock (client/cluster/cluster-clock.ts).
 */
import type { Attempt } from "../../core/coordinator/repeated-write.js";
import type { Edge } from "../edge/edge.js";

const NO_HEADER: readonly string[] = [];

/** The header for the response to this attempt, as a name and a value. Most responses need none. */
export function clockHeader(edge: Edge, attempt: Attempt | undefined, hasFailed: boolean): readonly string[] {
  const clockMs = attempt && edge.node.clockForClient(attempt, hasFailed);
  return clockMs === undefined ? NO_HEADER : ["Murmur-Clock", String(Math.floor(clockMs))];
}
