/**
 * The times of `--as-of`: how they are written, and which ones can be restored.
 */

import type { Reach, RestorablePeriod } from "../../backup/archive/reach.js";
import { ARCHIVE_STEP_MS, lastCutMs } from "../../core/config/archive.js";
import { parseDurationMs } from "../../util/text.js";
import { parseTimeMs } from "../../util/times.js";
import { usage } from "../exit.js";
import { type ArchiveOptions, clusterFoldersOf, reachIn } from "./archive-folder.js";
import { backupsInFolders } from "./named-folders.js";

export interface AsOfOptions extends ArchiveOptions {
  readonly asOf?: string | undefined;
  /** The command does not go back to this time, but only looks at it, and so does not announce it. */
  readonly isQuiet?: boolean | undefined;
}

interface TimeOptions {
  /** The option that has the time, for the error message. */
  readonly option?: string;
  readonly roundsUp?: boolean;
  readonly nowMs?: number;
}

const UNIT_WORD = / ?(s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:ours?|rs?)?|d(?:ays?)?|w(?:eeks?)?)(?: |$)/g;

/** The cut that a time names. */
export function cutNamed(text: string, options: TimeOptions = {}): number | "latest" {
  const { option = "--as-of", roundsUp = false, nowMs = Date.now() } = options;
  if (text === "latest") return text;
  const atMs = relativeMs(text, nowMs) ?? parseTimeMs(text, { takesDay: false });
  if (atMs !== undefined && atMs >= 0) return lastCutMs(roundsUp ? atMs + ARCHIVE_STEP_MS - 1 : atMs);

  const expected = 'a time with its zone such as 2026-12-20T14:02Z, or "15 minutes ago", or latest';
  throw usage(`${option}: expected ${expected}, found ${JSON.stringify(text)}`);
}

function relativeMs(text: string, nowMs: number): number | undefined {
  if (!text.endsWith(" ago")) return undefined;
  const agoMs = parseDurationMs(text.slice(0, -" ago".length).replace(UNIT_WORD, (_, unit) => unit[0]));
  return agoMs !== undefined && agoMs <= nowMs ? nowMs - agoMs : undefined;
}

export function instantText(atMs: number): string {
  return new Date(atMs).toISOString().replace(".000", "");
}

/**
 * The periods in which a bucket can be restored, or all buckets. The oldest comes first. `dir` is a folder of
 * `murmur backup`, which is used beside the nodes' own backups.
 */
export function restorablePeriods(
  dir: string | undefined,
  options: AsOfOptions & { readonly bucket?: string } = {},
): RestorablePeriod[] {
  return reachBeside(dir === undefined ? [] : [dir], options)?.periods(options.bucket) ?? [];
}

/** The last cut that has arrived in the archive, or 0. One that forks block counts, because waiting does not mend it. */
export function lastArrivedCutMs(dirs: readonly string[], bucket: string, options: AsOfOptions): number {
  const reach = reachBeside(dirs, options);
  if (reach === undefined) return 0;
  const lastMs = reach.periods(bucket).at(-1)?.toMs ?? 0;
  return Math.max(lastMs, ...reach.forksBeyond(lastMs).map(({ later }) => later.toMs));
}

function reachBeside(dirs: readonly string[], options: AsOfOptions): Reach | undefined {
  const named = backupsInFolders(dirs);
  const folders = clusterFoldersOf(named, options);
  return folders.length === 0 ? undefined : reachIn(folders, named, options);
}
