/**
 * What a session needs to know of consistency levels.
 */

import { isMajoritiesLevel } from "../../core/ring/majorities.js";
import { warnOnce } from "../checks/option-checks.js";
import type { RequestDeps } from "../requests/deps.js";
import type { Consistency } from "../types/options.js";

const LEARNED_CHECK_MS = 20;

/** Whether a level is a majority of all replicas, however many there are. */
export function isQuorum(level: Consistency | undefined): boolean {
  return level !== undefined && /^(QUORUM|EACH_QUORUM|ALL)$/i.test(String(level));
}

export function isLocalQuorum(level: Consistency | undefined): boolean {
  return level !== undefined && /^LOCAL_QUORUM$/i.test(String(level));
}

/** Whether a level is a majority of all replicas, or of those in some datacenters. */
export function isAnyQuorum(level: Consistency | undefined): boolean {
  return level !== undefined && (isQuorum(level) || isLocalQuorum(level) || isMajoritiesLevel(level));
}

/** Whether one replica may be enough for a request of a session, as it is for a read that names no level. */
export function isOne(level: Consistency | undefined): boolean {
  return level === undefined || /^(ANY|ONE|LOCAL_ONE|1)$/i.test(String(level));
}

/** Warns if the level at which a session reads by itself is below one that the bucket declares. */
export function warnIfLowered(shared: RequestDeps, bucket: string, level: "ONE" | "QUORUM"): void {
  const { knownNodes, learner, world } = shared;
  if (!knownNodes.isLearned && learner.isLearning) {
    world.afterIdle(LEARNED_CHECK_MS, () => warnIfLowered(shared, bucket, level));
    return;
  }

  const declared = knownNodes.declaredLevelsOf(bucket)?.read;
  if (isOne(declared) || (level === "QUORUM" && /^(QUORUM|LOCAL_QUORUM|TWO|2)$/.test(String(declared)))) return;
  warnOnce(
    `a session lowers a level that the bucket ${bucket} declares`,
    () =>
      `: it reads at ${level} in place of ${declared}. Name the level that you want, as in session.bucket('${bucket}', { r: '${declared}' })`,
  );
}
