/**
 * The buckets of a store that no node has opened, without the dropped ones whose records wait for their purge.
 */

import { readStateRecord } from "../core/cluster-log/records.js";
import type { Storage } from "../core/ports.js";
import { type StoredBucket, storedBuckets } from "../core/replica/buckets/stored-buckets.js";
import { isDropped, publicNameOf } from "../core/ring/generations.js";

/** Each has its public name as `bucket`. Without the cluster's state, nothing tells which numbered generation counts. */
export function presentBuckets(storage: Pick<Storage, "durable" | "scan">): (StoredBucket & { storedName: string })[] {
  const topology = readStateRecord(storage)?.state.topology;
  return storedBuckets(storage)
    .filter(({ bucket }) => (topology === undefined ? bucket === publicNameOf(bucket) : !isDropped(topology, bucket)))
    .map((each) => ({ ...each, bucket: publicNameOf(each.bucket), storedName: each.bucket }));
}
