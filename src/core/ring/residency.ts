/**
 * Residency: the keys and values of a bucket stay on the disks of the datacenters that its replication names.
 *
 * A node elsewhere is *foreign* to the bucket. It coordinates requests, so they pass through its memory. But it keeps no
 * hints of the bucket, and names none of its keys in its log. Only a transaction stores keys across buckets.
 */

import type { Log } from "../ports.js";
import type { Layout } from "./layout.js";

/**
 * For each placement, the datacenters that these layouts name for it. It is undefined for a plain number of replicas,
 * which may lie anywhere.
 */
export function homesOf(layouts: readonly Layout[]): (ReadonlySet<string> | undefined)[] {
  return (layouts[0]?.placements ?? []).map((_, placement) => {
    const replications = layouts.map(({ placements }) => placements[placement]?.replication ?? 0);
    if (replications.some((replication) => typeof replication === "number")) return undefined;
    return new Set(replications.flatMap((replication) => Object.keys(replication)));
  });
}

/** What a log line has in place of a key. */
export const WITHHELD = "(not logged outside the datacenters of its bucket)";

/** A log for warnings that name a `bucket` and a `key`. It leaves out the key if this node is foreign to the bucket. */
export function withoutForeignKeys(log: Log, isForeign: (bucket: string) => boolean): Log {
  return {
    info: (sentence, facts) => log.info(sentence, facts),
    warn: (sentence, facts) =>
      log.warn(sentence, isForeign(String(facts?.bucket)) ? { ...facts, key: WITHHELD } : facts),
  };
}
