/**
 * The consistency levels of work that chooses its own, for the client and the CLI. They are never weaker than the
 * bucket's levels, since readers may rely on those: a bucket that writes at ALL is usually read at ONE.
 */

import type { BucketLevels } from "./ring-view.js";

type Level = string | number;

export interface ReplicatedBucket {
  /** The number of replicas of a key, or a number for each datacenter. */
  readonly replication?: unknown;
  readonly writes?: string | undefined;
  readonly consistency?: BucketLevels | undefined;
}

type Members = readonly { readonly datacenter?: string }[];

const NAMED_COUNTS: Readonly<Record<string, number>> = { ONE: 1, TWO: 2, THREE: 3 };

/** The weakest level that is at least QUORUM, and at least each of `levels`. */
export function atLeastQuorumOf(members: Members, bucket: ReplicatedBucket, levels: readonly Level[]): string {
  const names = levels.map(nameOf);
  const count = Math.max(...levels.map((level) => countOf(level) ?? 0));
  const exceedsQuorum = 2 * (count - 1) > replicasOf(bucket);
  // A majority of all replicas may lack a majority of one datacenter, and a request may go through a node of any.
  const needsEach =
    (names.includes("LOCAL_QUORUM") || names.includes("EACH_QUORUM")) &&
    new Set(members.map(({ datacenter }) => datacenter)).size > 1;
  if (names.includes("ALL") || (exceedsQuorum && needsEach)) return "ALL";
  if (exceedsQuorum) return String(count);
  return needsEach ? "EACH_QUORUM" : "QUORUM";
}

/**
 * The level of work that must find every acknowledged write of a bucket, and replace it. `own` has the levels that a
 * client uses in place of the bucket's.
 */
export function wholeBucketLevelOf(
  members: Members,
  bucket: ReplicatedBucket,
  given: Level | undefined,
  own: Readonly<Partial<Record<keyof BucketLevels, Level | undefined>>> = {},
): string {
  const usual = [bucket.consistency?.read, bucket.consistency?.write, own.read, own.write].flatMap(
    (each) => each ?? [],
  );
  const isOnMajority = hasMajorityWrites(bucket) && hasMajorityWrites(bucket, own.write);
  const level = given ?? (isOnMajority ? atLeastQuorumOf(members, bucket, usual) : "ALL");

  // The writes of an agreed bucket need a majority at any level, so a weaker listing would only miss keys.
  const count = countOf(level);
  const isBelowQuorum = count !== undefined && 2 * count <= replicasOf(bucket);
  return bucket.writes === "agreed" && isBelowQuorum ? "QUORUM" : String(level);
}

/** Whether a listing at QUORUM sees every write that was acknowledged at this level. */
export function hasMajorityWrites(
  bucket: ReplicatedBucket,
  level: Level = bucket.consistency?.write ?? "QUORUM",
): boolean {
  const { writes, replication } = bucket;
  const name = nameOf(level);
  if (writes === "agreed" || name === "QUORUM" || name === "EACH_QUORUM" || name === "ALL") return true;
  if (name === "LOCAL_QUORUM")
    return typeof replication !== "number" && Object.keys(replication as object).length === 1;
  return 2 * (countOf(level) ?? 0) >= replicasOf(bucket);
}

/** Whether a level needs a majority of these replicas, or of those in one datacenter. */
export function isMajority(level: Level, replicas: number): boolean {
  if (level === "QUORUM" || level === "ONE") return level === "QUORUM";
  const count = countOf(level);
  return count === undefined ? /QUORUM$|^ALL$/.test(nameOf(level)) : 2 * count > replicas;
}

function nameOf(level: Level): string {
  return String(level).toUpperCase();
}

/** The number of replicas that a level names, or undefined if that depends on the replication or the datacenter. */
function countOf(level: Level): number | undefined {
  return /^[1-9]\d*$/.test(String(level)) ? Number(level) : NAMED_COUNTS[nameOf(level)];
}

function replicasOf({ replication }: ReplicatedBucket): number {
  if (typeof replication === "number") return replication;
  return Object.values(replication as Record<string, number>).reduce((sum, count) => sum + count, 0);
}
