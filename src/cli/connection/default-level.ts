/**
 * The consistency level of a command that has a default of its own. It is never weaker than the bucket's level.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { atLeastQuorumOf, wholeBucketLevelOf, writesOf } from "../../client/cluster/safe-levels.js";
import { ALL_WRITES, overlappingLevel } from "../../core/ring/overlap.js";
import { bucketSettingsIn } from "./bucket-names.js";

/** The weakest level that is at least QUORUM, and at least the bucket's level for each of the `uses`. */
export function atLeastQuorum(status: ClusterStatus, bucket: string, uses: readonly ("read" | "write")[]): string {
  const settings = bucketSettingsIn(status, bucket);
  const levels = uses.flatMap((use) => settings.consistency?.[use] ?? []);
  return atLeastQuorumOf(status.nodes, settings, levels);
}

/** The level of a command that must find every acknowledged write of a bucket, and replace it. */
export function wholeBucketLevel(status: ClusterStatus, bucket: string, given: string | undefined): string {
  return wholeBucketLevelOf(status.nodes, bucketSettingsIn(status, bucket), given);
}

/** The weakest level that finds every acknowledged write of a bucket. */
export function levelOfAllWrites(status: ClusterStatus, bucket: string): string {
  return overlappingLevel(writesOf(bucketSettingsIn(status, bucket)), status.nodes, ALL_WRITES);
}

/**
 * The level of an export. Undefined leaves it to the bucket. But where each datacenter acknowledges writes by itself,
 * such an export would lack those of the others, and nobody would be told.
 */
export function exportLevel(status: ClusterStatus, bucket: string): string | undefined {
  return levelOfAllWrites(status, bucket) === "EACH_QUORUM" ? wholeBucketLevel(status, bucket, undefined) : undefined;
}
