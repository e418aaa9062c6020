/**
 * Writes the settings of a bucket as a cluster file has them, for advice that operators can paste.
 */
import { isDeepStrictEqual } from "node:util";
import { stringify } from "yaml";
import type { BucketConfig } from "../core/config/cluster.js";
import { hedgePolicyText } from "../core/config/hedge-policy.js";
import { durationText, inDays } from "../util/text.js";

/**
 * The line of a cluster file that declares a created bucket, without the settings that it inherits. Such a line
 * replaces all settings of the bucket, and no node starts with one that lacks its type.
 */
export function declarationOf(name: string, bucket: BucketConfig, defaults: BucketConfig): string {
  const { type, cells, isAgreed, replication, consistency, ttlMs, coalesceMs, clientStamps, inherits } = bucket;
  const levels = (["read", "write"] as const).filter((use) => !isAgreed && !inherits?.includes(use));
  const after = hedgePolicyText(bucket.hedge.after);
  const fields = {
    type,
    cells,
    writes: isAgreed ? "agreed" : undefined,
    replication: isDeepStrictEqual(replication, defaults.replication) ? undefined : replication,
    consistency: levels.length === 0 ? undefined : Object.fromEntries(levels.map((use) => [use, consistency[use]])),
    hedge: inherits?.includes("hedge") ? undefined : { after, budgetPercent: bucket.hedge.budgetPercent },
    ttl: ttlMs === undefined ? undefined : inDays(durationText(ttlMs)),
    coalesce: coalesceMs === undefined ? undefined : durationText(coalesceMs),
    clientStamps: clientStamps || undefined,
  };
  return `${name}: ${stringify(fields, { collectionStyle: "flow", lineWidth: 0 }).trim()}`;
}
