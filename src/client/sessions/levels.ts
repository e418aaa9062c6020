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

/** Whether one replica may be enough for a request of a session, as it is for a read that names no level. */
export function isOne(level: Consistency | undefined): boolean {
  return level === undefined || /^(ANY|ONE|LOCAL_ONE|1)$/i.test(String(level));
}

const NAMED_COUNTS: Readonly<Record<string, number>> = { TWO: 2, THREE: 3 };

/**
 * The level of a session's write that names none: that of its bucket, raised to a quorum if the session needs that.
 * Undefined leaves it to the node, whose response tells the level.
 */
export function writeLevelOf(
  { knownNodes }: RequestDeps,
  bucket: string,
  needsQuorum: boolean,
): Consistency | undefined {
  const level = knownNodes.consistencyOf(bucket)?.write;
  if (needsQuorum) {
    const count = NAMED_COUNTS[String(level)] ?? Number(level);
    const isAboveQuorum = 2 * (count - 1) > (knownNodes.replicaCountOf(bucket) ?? 0);
    return isQuorum(level) || isAboveQuorum ? level : "QUORUM";
  }
  if (knownNodes.isOutdated) return undefined;
  // No read sees a hint, so a session cannot write at ANY.
  return level === "ANY" ? "ONE" : level;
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
