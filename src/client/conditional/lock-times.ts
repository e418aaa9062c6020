/**
 * The age of a lock's key, by the clocks of the nodes.
 */

import { timeUsOf } from "../buckets/contexts.js";
import { learnNow } from "../requests/cluster-call.js";
import type { ClientDeps } from "../shared.js";
import type { Abort } from "../types/options.js";

/** The default `clockSkewMsMax` of the nodes. */
const CLOCK_SKEW_MS_MAX = 10_000;

/**
 * For how long a version has certainly been there. The clock is asked again: one that was read earlier may have been
 * set.
 */
export async function ageMsOf(shared: ClientDeps, version: string, signal: Abort): Promise<number> {
  const cluster = await learnNow(shared, { signal }).catch(() => undefined);
  const writtenUs = timeUsOf(version);
  if (!writtenUs || typeof cluster?.clockMs !== "number" || cluster.refusing) return 0;
  return Math.max(0, cluster.clockMs - (cluster.clockSkewMsMax ?? CLOCK_SKEW_MS_MAX) - writtenUs / 1000);
}
