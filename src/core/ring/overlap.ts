/**
 * The consistency level that overlaps the writes of a bucket. Every feature that chooses a level by itself begins here,
 * in the client, the node and the CLI, so that none needs more datacenters than the bucket's own requests do.
 */

import type { Replication } from "../config/cluster.js";

/** What decides where the acknowledged writes of a bucket are. */
export interface BucketWrites {
  readonly replication: Replication;
  /** The level of its writes, in any case. */
  readonly level: string | number;
  readonly isAgreed: boolean;
}

type Members = readonly { readonly datacenter?: string | undefined }[];

/** Work that must find every acknowledged write, in whichever datacenter it was made. */
export const ALL_WRITES = "all writes";

/** Work that must find what was written at a majority through its own datacenter, which is undefined if it has none. */
interface OwnWork {
  readonly datacenter: string | undefined;
}

const NAMED_COUNTS: Readonly<Record<string, number>> = { ONE: 1, TWO: 2, THREE: 3 };

export function overlappingLevel(
  bucket: BucketWrites,
  members: Members,
  work: OwnWork | typeof ALL_WRITES,
): "LOCAL_QUORUM" | "QUORUM" | "EACH_QUORUM" | "ALL" {
  const { replication, level, isAgreed } = bucket;
  if (work !== ALL_WRITES) {
    const hasReplicas = datacentersOf(replication, members).some((name) => name === work.datacenter);
    return hasReplicas && writesLocally(bucket, members) ? "LOCAL_QUORUM" : "QUORUM";
  }

  const name = String(level).toUpperCase();
  if (isAgreed || name === "QUORUM" || name === "EACH_QUORUM" || name === "ALL") return "QUORUM";
  if (name === "LOCAL_QUORUM") return spansDatacenters(replication, members) ? "EACH_QUORUM" : "QUORUM";
  return 2 * (countOf(level) ?? 0) >= replicasOf(replication) ? "QUORUM" : "ALL";
}

/** Whether one of several datacenters acknowledges the bucket's writes without the others. */
export function writesLocally({ replication, level, isAgreed }: BucketWrites, members: Members): boolean {
  return !isAgreed && isLocalLevel(level) && spansDatacenters(replication, members);
}

export function isLocalLevel(level: string | number | undefined): boolean {
  return typeof level === "string" && /^LOCAL_/i.test(level);
}

/** Whether the replicas of a key may be in several datacenters. */
export function spansDatacenters(replication: Replication, members: Members): boolean {
  if (typeof replication !== "number") return datacentersOf(replication, members).length > 1;
  return replication > 1 && members.some(({ datacenter }) => datacenter !== members[0]?.datacenter);
}

/** The datacenters that may have replicas. */
export function datacentersOf(replication: Replication, members: Members): string[] {
  if (typeof replication === "number") return [...new Set(members.flatMap(({ datacenter }) => datacenter ?? []))];
  return Object.keys(replication).filter((name) => replication[name] !== 0);
}

/** The number of replicas that a level names, or undefined if that depends on the replication or the datacenter. */
export function countOf(level: string | number): number | undefined {
  return /^[1-9]\d*$/.test(String(level)) ? Number(level) : NAMED_COUNTS[String(level).toUpperCase()];
}

export function replicasOf(replication: Replication): number {
  if (typeof replication === "number") return replication;
  return Object.values(replication).reduce((sum, count) => sum + count, 0);
}
