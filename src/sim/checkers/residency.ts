/**
 * The check that the keys and values of a bucket stay on the disks of its own datacenters. It searches all that the other
 * disks store for a mark in those keys and values, so it needs to know no kind of record.
 */

import type { Replication } from "../../core/config/cluster.js";
import { asBuffer, NO_BYTES } from "../../util/bytes.js";
import { SIM_ENTRIES_MAX } from "../invariants.js";
import type { SimCluster } from "../sim-cluster.js";

const BEHIND_ALL_KEYS = Uint8Array.of(255);

/** What each key and each value of a bucket contains. Its name alone is on all disks, in the cluster log. */
export function markOf(bucket: string): string {
  return `<${bucket}>`;
}

/** Which disk outside these datacenters has a key or a value of the bucket; undefined if none has. */
export function foreignCopy(cluster: SimCluster, bucket: string, replication: Replication): string | undefined {
  if (typeof replication === "number") return undefined;
  const mark = Buffer.from(markOf(bucket));
  for (const { id, datacenter } of cluster.config.nodes) {
    if (datacenter in replication) continue;
    const disk = cluster.disk(id);
    const hasMark = (key: Uint8Array) =>
      asBuffer(key).includes(mark) || asBuffer(disk.peek(key) ?? NO_BYTES).includes(mark);
    const found = disk.keys(NO_BYTES, BEHIND_ALL_KEYS, SIM_ENTRIES_MAX).find(hasMark);
    if (found !== undefined)
      return `${id} in ${datacenter} stores data of the bucket ${bucket}, under ${asBuffer(found).toString("hex")}`;
  }
  return undefined;
}
