/**
 * When a node's daily backup is due, and when a running copy is given up.
 */
import type { NodeId } from "../../core/ports.js";

const MINUTE_MS = 60_000;
const DAY_MINUTES = 1440;
export const DAY_MS: number = DAY_MINUTES * MINUTE_MS;
/** A copy that has ended a gap is not followed by the daily one before this time has passed. */
const COPIES_APART_MS_MIN = 60 * MINUTE_MS;
const STALL_MINUTES = 5;
/** After a pause of the whole machine, a copy gets this many checks to show that it still works. */
const STALL_CHECKS_MIN = 10;

export const STORE_DISK_LOW = "the disk of its store is nearly full";

/**
 * When the backup after the one of `lastMs` is due, which is at most a day later. The members divide the day evenly, in
 * the order of the layout and from midnight UTC, so they need no message to take turns.
 */
export function dailyCopyDueMs(lastMs: number, node: NodeId, members: readonly NodeId[]): number {
  const index = members.indexOf(node);
  if (index < 0) return lastMs + DAY_MS;
  const timeOfDayMs = Math.floor((index * DAY_MINUTES) / members.length) * MINUTE_MS;
  const nextMs = (Math.floor((lastMs - timeOfDayMs) / DAY_MS) + 1) * DAY_MS + timeOfDayMs;
  return Math.max(nextMs, lastMs + COPIES_APART_MS_MIN);
}

/** What a node knows of the disk of its store. */
export interface StoreDisk {
  readonly walBytes: number;
  /** By how much the store may still grow. */
  readonly roomBytes: number;
  readonly isNearlyFull: boolean;
  /** A copy opens the store by its path, and would take whatever lies there for this node's records. */
  readonly hasLostFiles?: boolean;
}

export interface CopyCondition {
  /** The size of the store's write-ahead log when the copy began. The log grows while the snapshot is open. */
  readonly firstWalBytes: number;
  /** The time since the last progress, and how often the node has looked meanwhile. */
  readonly silentMs: number;
  readonly silentChecks: number;
}

/** Undefined if the copy may go on. */
export function reasonToGiveUp(copy: CopyCondition, disk: StoreDisk): string | undefined {
  if (disk.isNearlyFull) return STORE_DISK_LOW;
  if (disk.walBytes - copy.firstWalBytes > disk.roomBytes)
    return "the write-ahead log has taken half of the free room on the disk of its store";
  if (copy.silentMs >= STALL_MINUTES * MINUTE_MS && copy.silentChecks >= STALL_CHECKS_MIN)
    return `it has made no progress for ${STALL_MINUTES} minutes`;
  return undefined;
}
