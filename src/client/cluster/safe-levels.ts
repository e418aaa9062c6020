/**
 * The consistency levels of work that chooses its own, for the client and the CLI. They are never weaker than the
 * bucket's levels, since readers may rely on those: a bucket that writes at ALL is usually read at ONE.
 */

import {
  ALL_WRITES,
  type BucketWrites,
  countOf,
  overlappingLevel,
  replicasOf,
  spansDatacenters,
} from "../../core/ring/overlap.js";
import type { BucketLevels } from "./ring-view.js";

type Level = string | number;

export interface ReplicatedBucket {
  /** The number of replicas of a key, or a number for each datacenter. */
  readonly replication?: unknown;
  readonly writes?: string | undefined;
  readonly consistency?: BucketLevels | undefined;
}

type Members = readonly { readonly datacenter?: string }[];

/** A bucket as a node reports it, with the level at which its writes are made. */
export function writesOf(bucket: ReplicatedBucket, level: Level = bucket.consistency?.write ?? "QUORUM"): BucketWrites {
  const replication = (bucket.replication ?? 1) as BucketWrites["replication"];
  return { replication, level, isAgreed: bucket.writes === "agreed" };
}

/** The weakest level that is at least QUORUM, and at least each of `levels`. */
export function atLeastQuorumOf(members: Members, bucket: ReplicatedBucket, levels: readonly Level[]): string {
  const { replication, isAgreed } = writesOf(bucket);
  const names = levels.map(nameOf);
  const count = Math.max(...levels.map((level) => countOf(level) ?? 0));
  const exceedsQuorum = 2 * (count - 1) > replicasOf(replication);
  // A majority of all replicas may lack a majority of one datacenter, and a request may go through a node of any.
  const needsEach =
    !isAgreed &&
    (names.includes("LOCAL_QUORUM") || names.includes("EACH_QUORUM")) &&
    spansDatacenters(replication, members);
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
  const overlapping = [writesOf(bucket), writesOf(bucket, own.write)].map((writes) =>
    overlappingLevel(writes, members, ALL_WRITES),
  );
  const level = given ?? atLeastQuorumOf(members, bucket, [...usual, ...overlapping]);

  // The writes of an agreed bucket need a majority at any level, so a weaker listing would only miss keys.
  const { replication, isAgreed } = writesOf(bucket);
  const count = countOf(level);
  const isBelowQuorum = count !== undefined && 2 * count <= replicasOf(replication);
  return isAgreed && isBelowQuorum ? "QUORUM" : String(level);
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
