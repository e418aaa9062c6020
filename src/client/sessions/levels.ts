/**
 * What a session needs to know of consistency levels.
 */

import { warnOnce } from "../checks/option-checks.js";
import type { RequestDeps } from "../requests/deps.js";
import type { Consistency } from "../types/options.js";

const LEARNED_CHECK_MS = 20;

/** Whether a level is a majority of all replicas, however many there are. */
export function isQuorum(level: Consistency | undefined): boolean {
  return level !== undefined && /^(QUORUM|EACH_QUORUM|ALL)$/i.test(String(level));
}

/** Whether one replica is enough for a request of a session, as it is if the request names no level. */
export function isOne(level: Consistency | undefined): boolean {
  return level === undefined || /^(ANY|ONE|LOCAL_ONE|1)$/i.test(String(level));
}

/** Warns if the level that a session has chosen by itself is below one that the bucket declares. */
export function warnIfLowered(
  shared: RequestDeps,
  bucket: string,
  use: "read" | "write",
  level: "ONE" | "QUORUM",
): void {
  const { knownNodes, learner, world } = shared;
  if (!knownNodes.isLearned && learner.isLearning) {
    world.afterIdle(LEARNED_CHECK_MS, () => warnIfLowered(shared, bucket, use, level));
    return;
  }

  const declared = knownNodes.declaredLevelsOf(bucket)?.[use];
  if (isOne(declared) || (level === "QUORUM" && /^(QUORUM|LOCAL_QUORUM|TWO|2)$/.test(String(declared)))) return;
  warnOnce(
    `a session lowers a level that the bucket ${bucket} declares`,
    () =>
      `: it ${use}s at ${level} in place of ${declared}. Name the levels that you want, as in session.bucket('${bucket}', { ${use[0]}: '${declared}' })`,
  );
}
