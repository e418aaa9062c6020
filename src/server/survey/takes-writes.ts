/**
 * Whether a node's disk takes writes, by the node's own report. `/health/serving` and `murmur ok-to-stop` share the rule.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { STALLED_SYNC_MS } from "../../machine/storage/sync-watch.js";
import { duration } from "../../util/words.js";

/**
 * Why a disk takes no writes, as the end of a sentence about it, or undefined if it takes them.
 */
export function whyNoWrites(report: Pick<ClusterStatus, "disk" | "slowDisk" | "failingDisk">): string | undefined {
  const { disk, slowDisk, failingDisk } = report;
  if (failingDisk?.state === "deleted") return "has lost the store's files";
  if (slowDisk?.state === "hung") return "hangs";
  if (disk === "full") return "is full";
  if (failingDisk !== undefined) return "refuses writes";
  const { syncMs = 0 } = slowDisk ?? {};
  return syncMs >= STALLED_SYNC_MS ? `has needed ${duration(syncMs / 1000)} for a sync` : undefined;
}
