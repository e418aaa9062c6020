/**
 * The consistency level of a command that has a default of its own. It is never weaker than the bucket's level, since
 * readers may rely on that one: a bucket that writes at ALL is usually read at ONE.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { fixedCountOf, type Replication, replicationFactor } from "../../core/config/cluster.js";
import type { Level } from "../../core/config/limits.js";
import { quorumOf } from "../../core/coordinator/quorum.js";
import { bucketSettingsIn } from "./bucket-names.js";

/** The weakest level that is at least QUORUM, and at least the bucket's level for each of the `uses`. */
export function atLeastQuorum(status: ClusterStatus, bucket: string, uses: readonly ("read" | "write")[]): string {
  const { consistency, replication } = bucketSettingsIn(status, bucket);
  if (consistency === undefined) return "QUORUM";
  const levels: readonly Level[] = uses.map((use) => consistency[use]);
  const count = Math.max(...levels.map((level) => fixedCountOf(level) ?? 0));
  const exceedsQuorum = count > quorumOf(replicationFactor(replication as Replication));
  // A majority of all replicas may lack a majority of one datacenter, and a command may go through a node of any.
  const needsEach =
    levels.some((level) => level === "LOCAL_QUORUM" || level === "EACH_QUORUM") &&
    new Set(status.nodes.map(({ datacenter }) => datacenter)).size > 1;
  if (levels.includes("ALL") || (exceedsQuorum && needsEach)) return "ALL";
  if (exceedsQuorum) return String(count);
  return needsEach ? "EACH_QUORUM" : "QUORUM";
}
