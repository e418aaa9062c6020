/**
 * The consistency level of a command that has a default of its own. It is never weaker than the bucket's level.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { atLeastQuorumOf, wholeBucketLevelOf } from "../../client/cluster/safe-levels.js";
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
