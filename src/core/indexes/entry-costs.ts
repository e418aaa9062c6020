/**
 * What the entries of indexes add to the size of a write, and how much of that the commits of a node take at once.
 *
 * A *cost* is in bytes, so that it compares with the size of a value (core/coordinator/slicing.ts).
 */

import { KIB, MIB } from "../config/limit.js";

/** To write an entry costs about as much as so many bytes of a value, beside those of its key. */
const ENTRY_COST = 256;
/** To work out a term, and compare it with those of another value, costs this much. */
export const TERM_COST = 32;
/** A write whose arrays cost no more than this is light, and has its entries in its own commit however busy the node is. */
export const LIGHT_COST_MAX = 16 * KIB;
/** The most that the arrays of one write change in its own commit: about 3,000 entries with short keys. */
const WRITE_COST_MAX = MIB;
/** The same for all pending commits together. */
const PENDING_COST_MAX = 4 * MIB;

/** An entry may lie on a page of its own, and change its neighbours too. All of them go into the write-ahead log. */
const ENTRY_LOG_BYTES = 16 * KIB;
/** So many entries fit into the log that every store has. */
const DISK_ENTRIES_MIN = 64;

export function costOfEntry(keyBytes: number): number {
  return ENTRY_COST + keyBytes;
}

/** How much the arrays of a further write may cost, beside pending commits with this cost, if the disk takes `diskCost`. */
export function allowedCost(pendingCost: number, diskCost: number): number {
  return Math.max(LIGHT_COST_MAX, Math.min(WRITE_COST_MAX, PENDING_COST_MAX - pendingCost, diskCost));
}

/** Whether a write may work out so many terms, to find the few that it changes. */
export function mayCompare(terms: number, pendingCost: number): boolean {
  return terms * TERM_COST <= Math.max(LIGHT_COST_MAX, PENDING_COST_MAX - pendingCost);
}

/** How many entries the pending commits may change on a disk with these `Storage.spareBytes`. */
export function entriesThatFit(spareBytes: number | undefined): number {
  return Math.max(DISK_ENTRIES_MIN, (spareBytes ?? Number.POSITIVE_INFINITY) / ENTRY_LOG_BYTES);
}

/** What is in a node's backlog. */
export interface BacklogSize {
  readonly records: number;
  /** The entries that are yet to be written or removed. */
  readonly entries: number;
  /** The bytes of the values, once for each index. They bound the memory of their sorted terms. */
  readonly bytes: number;
}

const BACKLOG_MAX: BacklogSize = { records: 4096, entries: 8_000_000, bytes: 128 * MIB };
/** Writers are slowed down from this share of the largest backlog on. */
const UNPRESSED_SHARE = 1 / 3;

/** The pressure is 0 while a backlog slows nobody down, reaches 1 when that is full, and may rise further. */
export function pressureOf({ records, entries, bytes }: BacklogSize): number {
  const share = Math.max(records / BACKLOG_MAX.records, entries / BACKLOG_MAX.entries, bytes / BACKLOG_MAX.bytes);
  return Math.max(0, (share - UNPRESSED_SHARE) / (1 - UNPRESSED_SHARE));
}
