/**
 * The buckets of DynamoDB's tables, as the other routes see them. Those may read them and give them a feed. A write
 * would skip the checks of items, and the table's definition decides the rest.
 */

import { Problem } from "../../api/problem.js";
import type { ClusterState, Command } from "../../core/cluster-log/state.js";
import type { BucketConfig, ClusterConfig } from "../../core/config/cluster.js";

/** The key in the catalog whose cells have the definitions, each under the name of its table. */
export const CATALOG_KEY = "tables";

/** The name of the bucket with the definitions of the tables. */
export function catalogOf(buckets: ClusterConfig["buckets"]): string | undefined {
  for (const [name, { dynamodb }] of buckets) if (dynamodb !== undefined && dynamodb.table === undefined) return name;
  return undefined;
}

export function tableWriteRefusal({ dynamodb }: Pick<BucketConfig, "dynamodb">, place = ""): Problem | undefined {
  if (dynamodb === undefined) return undefined;
  const content = dynamodb.table === undefined ? "the definitions of tables" : `the table ${dynamodb.table}`;
  return new Problem("type-mismatch", `${place}this bucket holds ${content}: change it with a client for DynamoDB`);
}

/** Why an operator may not give this command. The drop of a table's bucket deletes the table: see protected-tables.ts. */
export function tableCommandRefusal({ buckets }: ClusterState, command: Command): string | undefined {
  const bucketRefusal = (name: string) => tableWriteRefusal(buckets.get(name)?.settings ?? {}, `${name}: `)?.detail;
  if (command.kind === "drop-bucket") {
    return buckets.get(command.name)?.settings.dynamodb?.table === undefined ? bucketRefusal(command.name) : undefined;
  }
  const changes = command.kind === "alter" ? command.changes : [];
  return changes.map((change) => ("name" in change ? bucketRefusal(change.bucket) : undefined)).find(Boolean);
}
