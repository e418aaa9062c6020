/**
 * The times of `--as-of`: how they are written, and which ones can be restored.
 */
import { join } from "node:path";
import { lastCutMs } from "../../core/config/archive.js";
import { type Period, periodsOf, replaysOf } from "../../server/archive/reach.js";
import { type Backup, backupsIn } from "../../server/storage/backup-folder.js";
import { parseDurationMs } from "../../util/text.js";
import { usage } from "../exit.js";

export interface AsOfOptions {
  readonly asOf?: string | undefined;
  readonly archive?: string | undefined;
}

const INSTANT = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)$/;

/** The cut that `--as-of` names. */
export function cutNamed(text: string, nowMs: number = Date.now()): number | "latest" {
  if (text === "latest") return text;
  const agoMs = text.endsWith(" ago") ? parseDurationMs(text.slice(0, -" ago".length)) : undefined;
  if (agoMs !== undefined && agoMs <= nowMs) return lastCutMs(nowMs - agoMs);

  const [, day, time, zone] = INSTANT.exec(text.toUpperCase()) ?? [];
  const atMs = Date.parse(`${day}T${time}${zone}`);
  // `Date` would take 30 February for a day in March.
  if (day !== undefined && atMs >= 0 && instantText(Date.parse(day)).startsWith(day)) return lastCutMs(atMs);
  const expected = 'a time with its zone such as 2026-12-20T14:02Z, or "15m ago", or latest';
  throw usage(`--as-of: expected ${expected}, found ${JSON.stringify(text)}`);
}

export function instantText(atMs: number): string {
  return new Date(atMs).toISOString().replace(".000", "");
}

/** The folder that has the archives of the backups' nodes. `archive` is the value of `--archive`. */
export function clusterFolderOf(backups: readonly Backup[], archive: string | undefined): string | undefined {
  const backup = backups.findLast((each) => each.archive !== undefined);
  return backup?.archive && join(archive ?? backup.archive, backup.cluster);
}

/** The periods in which a bucket can be restored, or all buckets. The oldest comes first. */
export function restorablePeriods(dir: string, options: AsOfOptions & { readonly bucket?: string } = {}): Period[] {
  const backups = backupsIn(dir);
  const folder = clusterFolderOf(backups, options.archive);
  return folder === undefined ? [] : periodsOf(replaysOf(dir, backups, folder), options.bucket);
}
