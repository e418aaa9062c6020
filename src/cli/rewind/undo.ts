/**
 * The way back from a rewind: the present values must be saved before the first of them is overwritten.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { backupAt, backupsIn, msOfTime } from "../../server/storage/backup-folder.js";
import type { WordedOptions } from "../output/terminal.js";

const FRESH_MS = 15 * 60_000;

/** The options that choose a backup which all running members have made a moment ago, and after the time `pastMs`. */
export function freshBackup(dir: string, { cluster, nodes }: ClusterStatus, pastMs: number): WordedOptions | undefined {
  const backups = backupsIn(dir);
  const sinceMs = Math.max(pastMs, Date.now() - FRESH_MS);
  const newest = nodes.filter(({ state }) => state === "up").map(({ node }) => backupAt(backups, node, undefined));
  const isFresh = newest.every((backup) => backup?.cluster === cluster && msOfTime(backup.time) > sinceMs);
  return isFresh ? { at: backups.at(-1)?.time } : undefined;
}
