/**
 * The refusal of an import into a dropped bucket. The node's own advice would make a bucket without the former settings.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { keyPath } from "../../util/network.js";
import { type Cluster, failureOf } from "../connection/cluster.js";
import type { CommandFailure } from "../exit.js";

const GONE = 410;

export function droppedFailure(bucket: string): CommandFailure {
  const remedy =
    `first run the commands that \`murmur export ${bucket}\` has printed, which give it its type, settings, indexes and feed; ` +
    "an export with --from-backup prints them again. For other data, create the bucket with the settings that they need";
  return failureOf({ code: "bucket-dropped", detail: `the bucket ${bucket} was dropped: ${remedy}` });
}

/**
 * Ends the import before its first record, which would be checked against the default type and might be rejected for that.
 * If the node does not tell, the first write is refused.
 */
export async function refuseIfDropped(cluster: Cluster, status: ClusterStatus, bucket: string): Promise<void> {
  if (status.storedBuckets === undefined || status.buckets.some((each) => each.bucket === bucket)) return;
  const response = await cluster.ask({ method: "GET", path: keyPath(bucket, "any"), query: { r: "ONE" } });
  if (response.status === GONE) throw droppedFailure(bucket);
}
