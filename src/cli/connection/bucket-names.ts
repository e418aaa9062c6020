/**
 * What the cluster knows of a bucket. Any name is a bucket, so a misspelt one is no error: the bucket is empty. A
 * command that finds nothing names the nearest bucket that the cluster knows.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import { nearestName } from "../../util/text.js";
import { checkBucket } from "../arguments.js";
import { ignoreFailure } from "../exit.js";
import { say } from "../output/terminal.js";
import { askJson, Cluster, type ClusterOptions, openCluster, RESPONSE_TIMEOUT_MS, urlOf } from "./cluster.js";

/** The settings of a bucket; one that the cluster file does not name has the default ones. */
export function bucketSettingsIn({ buckets, defaults }: ClusterStatus, bucket: string): ClusterStatus["defaults"] {
  return buckets.find((each) => each.bucket === bucket) ?? defaults;
}

export async function fetchBucketSettings(cluster: Cluster, bucket: string): Promise<ClusterStatus["defaults"]> {
  return bucketSettingsIn(await askJson<ClusterStatus>(cluster, "/v1/cluster"), bucket);
}

/**
 * The bucket that a name means: that of the DynamoDB table with this name, unless a bucket has the name itself. If the
 * cluster does not tell, the name stands for a bucket, and the command's own request reports the trouble.
 */
export async function bucketNamed(name: string, options: ClusterOptions): Promise<string> {
  if (!/^[\w.-]{3,255}$/.test(name)) checkBucket(name);
  const status = await askJson<ClusterStatus>(await openCluster(options), "/v1/cluster").catch(ignoreFailure);
  const ofTable = status?.buckets.find(({ table }) => table === name)?.bucket;
  if (ofTable !== undefined) {
    const isKnownHere = status?.buckets.some(({ bucket }) => bucket === name) || status?.storedBuckets?.includes(name);
    if (!isKnownHere && !(await knownBuckets(options))?.has(name)) return ofTable;
    say(`${name} is taken for the bucket of this name; the table ${name} lies in the bucket ${ofTable}`);
  }
  checkBucket(name);
  return name;
}

/**
 * Says that a bucket holds nothing, unless a node stores records of it, the cluster file names it, or that is unknown.
 */
export async function sayIfUnknown(bucket: string, options: ClusterOptions): Promise<void> {
  const known = await knownBuckets(options);
  if (known === undefined || known.has(bucket)) return;
  // The bucket of a table has the table's name and a suffix.
  const nearest = [...known].find((each) => each.startsWith(`${bucket}.`)) ?? nearestName(bucket, [...known]);
  say(`no bucket of this name holds anything${nearest === undefined ? "" : `; did you mean ${nearest}?`}`);
}

/**
 * The buckets that are declared or hold records. The result is undefined when a node does not respond, or does not say
 * which buckets it stores, because any bucket may be there.
 */
async function knownBuckets(options: ClusterOptions): Promise<ReadonlySet<string> | undefined> {
  try {
    const { nodes, buckets } = await askJson<ClusterStatus>(await openCluster(options), "/v1/cluster");
    const known = new Set(buckets.map(({ bucket }) => bucket));
    const each = nodes.map((node) =>
      askJson<ClusterStatus>(new Cluster([urlOf(node)], RESPONSE_TIMEOUT_MS), "/v1/cluster"),
    );
    for (const { storedBuckets } of await Promise.all(each)) {
      if (storedBuckets === undefined) return undefined;
      for (const bucket of storedBuckets) known.add(bucket);
    }
    return known;
  } catch (error) {
    return ignoreFailure(error);
  }
}
