/**
 * Gives clients' requests the stored names of their buckets (core/ring/generations.ts). A request keeps these names to
 * its end, so it never has a part in each of two generations.
 */

import type { Level } from "../config/limits.js";
import { type Failed, failureBeforeSending } from "../coordinator/coordinator.js";
import { type Drops, isDropped, publicNameOf, storedNameOf } from "../ring/generations.js";
import type { Topology } from "../ring/topology.js";

/** The lists in which batches and transactions name their buckets. */
const LISTS = ["reads", "writes", "checks", "keys"] as const;

type Named = { readonly bucket?: string | undefined; readonly level?: Level } & {
  readonly [List in (typeof LISTS)[number]]?: readonly { readonly bucket: string }[];
};

/** Returns the request itself if none of its buckets was ever dropped. */
export function withStoredNames<Asked extends object>(drops: Drops | undefined, request: Asked): Asked {
  if (drops === undefined) return request;
  const { bucket } = request as Named;
  if (bucket !== undefined)
    return drops.generations.has(bucket) ? { ...request, bucket: storedNameOf(drops, bucket) } : request;
  let stored = request;
  for (const list of LISTS) {
    const items = (request as Named)[list];
    if (items?.some((item) => drops.generations.has(item.bucket)))
      stored = { ...stored, [list]: items.map((item) => withStoredNames(drops, item)) };
  }
  return stored;
}

export function withPublicName<Report extends { readonly bucket: string | undefined }>(report: Report): Report {
  return { ...report, bucket: report.bucket && publicNameOf(report.bucket) };
}

/**
 * Turns the success of a request whose bucket is dropped into a failure. This node may have heard of the drop late, so
 * the client may have meant the next generation. A transaction keeps its outcome: it gets no lock after the drop.
 */
export function unlessDropped<Outcome>(topology: Topology, request: object, outcome: Outcome): Outcome {
  const { bucket, level = "QUORUM", reads, writes } = request as Named;
  if (reads !== undefined && writes !== undefined) {
    const batch = outcome as Record<"reads" | "writes", readonly unknown[]>;
    const checked = (items: readonly object[], outcomes: readonly unknown[]) =>
      items.map((item, index) => unlessDropped(topology, item, outcomes[index]));
    return { ...outcome, reads: checked(reads, batch.reads), writes: checked(writes, batch.writes) };
  }
  if (bucket === undefined || (outcome as { ok?: boolean }).ok !== true || !isDropped(topology, bucket)) return outcome;
  const failed: Failed = { ok: false, failure: failureBeforeSending("unavailable", level, justDroppedText(bucket)) };
  return failed as Outcome;
}

export function justDroppedText(stored: string): string {
  return `the bucket ${publicNameOf(stored)} has just been dropped`;
}
