/**
 * The settings of the archive (backup/archive/), and the times at which all nodes cut it.
 */

export interface ArchiveConfig {
  /** The folder of all nodes, or one for each datacenter. */
  readonly folder: string | Readonly<Record<string, string>>;
  readonly keepMs: number;
  /** Whether each node backs itself up into the folder. */
  readonly hasOwnBackups: boolean;
}

/** The folder into which a node of the cluster file writes. The rules of that file demand one for each datacenter. */
export function archiveRootOf(
  { folder }: ArchiveConfig,
  nodes: readonly { readonly id: string; readonly datacenter: string }[],
  node: string,
): string {
  return typeof folder === "string"
    ? folder
    : (folder[nodes.find(({ id }) => id === node)?.datacenter ?? ""] as string);
}

/** All folders of an archive, each of them once. */
export function archiveRootsOf(archive: ArchiveConfig | undefined): string[] {
  const { folder = {} } = archive ?? {};
  return typeof folder === "string" ? [folder] : [...new Set(Object.values(folder))];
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
