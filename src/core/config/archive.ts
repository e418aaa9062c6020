/**
 * The settings of the archive (backup/archive/), and the times at which all nodes cut it.
 */

export interface ArchiveConfig {
  readonly folder: string;
  readonly keepMs: number;
  /** Whether each node backs itself up into the folder. */
  readonly hasOwnBackups: boolean;
}

export const DEFAULT_KEEP_MS: number = 7 * 86_400_000;

/** The failure that a node reports while its folder in the archive is absent. `murmur status` knows the remedy. */
export const FOLDER_MISSING = "its folder is missing";

/** A *cut* is a multiple of this on the wall clock. Only cuts can be restored. */
export const ARCHIVE_STEP_MS = 10_000;
/** Transactions are whole at a cut if the members' clocks differ by less than this. */
export const CUT_SKEW_MS_MAX = 25;

export function lastCutMs(wallMs: number): number {
  return Math.floor(wallMs / ARCHIVE_STEP_MS) * ARCHIVE_STEP_MS;
}

export function nextCutMs(wallMs: number): number {
  return lastCutMs(wallMs) + ARCHIVE_STEP_MS;
}
