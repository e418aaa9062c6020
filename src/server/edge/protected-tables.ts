/**
 * The deletion protection of a DynamoDB table holds against the drop of its bucket too, which would delete the table.
 */

import { Problem } from "../../api/problem.js";
import type { ClusterState } from "../../core/cluster-log/state.js";
import type { ReadOutcome } from "../../core/coordinator/requests.js";
import { WITHOUT_WAITING } from "../../core/queue/background-queue.js";
import { asBuffer, utf8 } from "../../util/bytes.js";
import type { Edge } from "./edge.js";
import { CATALOG_KEY, catalogOf } from "./table-buckets.js";

/** Refuses unless the bucket holds no table, or the catalog shows that its table is not protected. */
export async function protectionRefusal(edge: Edge, state: ClusterState, bucket: string): Promise<Problem | undefined> {
  const table = state.buckets.get(bucket)?.settings.dynamodb?.table;
  if (table === undefined) return undefined;

  const catalog = catalogOf(edge.config.buckets);
  const outcome = catalog === undefined ? undefined : await readDefinition(edge, catalog, table);
  if (!outcome?.ok) {
    const unknown = `the definition of the table ${table} cannot be read now, so it may have deletion protection`;
    return new Problem("unavailable", `nothing was dropped, because ${unknown}: try again`);
  }
  const [content] = outcome.view.contents;
  if (content === undefined || !JSON.parse(asBuffer(content.value).toString()).isProtected) return undefined;
  const remedy = "first disable it with UpdateTable of DynamoDB's API";
  return new Problem("conflict", `${bucket} holds the table ${table}, which has deletion protection: ${remedy}`);
}

function readDefinition(edge: Edge, catalog: string, table: string): Promise<ReadOutcome> {
  const request = {
    bucket: catalog,
    key: utf8(CATALOG_KEY),
    sort: utf8(table),
    level: "QUORUM",
    timeoutMs: edge.limits.requestDeadlineMs,
    hedge: edge.bucket(catalog).hedge,
    readRepair: true,
  } as const;
  return new Promise((resolve) => edge.reads.read(request, resolve, WITHOUT_WAITING));
}
