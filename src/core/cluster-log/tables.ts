/**
 * What the cluster log knows of DynamoDB's API (server/dynamodb/): the marks of its buckets, and what they need.
 */
import type { ClusterConfig } from "../config/cluster.js";
import type { Ability } from "../ports.js";
import type { ClusterState } from "./state.js";

/**
 * All nodes must show these before the first marked bucket, and handshakes require them from then on. So no later change
 * of a table is refused halfway because a node is down, and no earlier release takes native writes to a table.
 */
export const TABLE_ABILITIES: readonly Ability[] = ["feed", "indexes", "typed-indexes"];

export function hasTables(state: ClusterState | undefined): boolean {
  return [...(state?.buckets.values() ?? [])].some(({ settings }) => settings.dynamodb !== undefined);
}

/** The name of the bucket with the definitions of the tables. */
export function catalogOf(buckets: ClusterConfig["buckets"]): string | undefined {
  for (const [name, { dynamodb }] of buckets) if (dynamodb !== undefined && dynamodb.table === undefined) return name;
  return undefined;
}
