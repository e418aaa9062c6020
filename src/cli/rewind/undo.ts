/**
 * The way back from a rewind: the present values must be saved before the first of them is overwritten.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import { backupAt, backupsIn, msOfTime } from "../../server/storage/backup-folder.js";
import { say, type WordedOptions } from "../output/terminal.js";
import { instantText, restorablePeriods } from "../stores/as-of.js";

const FRESH_MS = 15 * 60_000;
/** A node counts from the second cut after its backup, and its file takes a moment more. */
const ARCHIVE_WAIT_MS = 3 * ARCHIVE_STEP_MS;
const POLL_MS = 1000;

/** Waits until the archive has the present state of a bucket, and returns the options that choose it. */
export async function archivedPresent(
  dir: string,
  bucket: string,
  archive?: string,
): Promise<WordedOptions | undefined> {
  const latestMs = () => restorablePeriods(dir, { archive, bucket }).at(-1)?.toMs ?? 0;
  // This machine's clock may be behind those of the nodes.
  const presentMs = Math.max(Date.now(), latestMs());
  say("waiting until the archive covers the present");
  for (const timeoutMs = performance.now() + ARCHIVE_WAIT_MS; performance.now() < timeoutMs; ) {
    await sleep(POLL_MS);
    const cutMs = latestMs();
    if (cutMs > presentMs) return { "as-of": instantText(cutMs) };
  }
  say("warning: the archive does not cover the present, so only a backup can undo the rewind; see murmur status");
  return undefined;
}

/** The options that choose a backup which all running members have made a moment ago, and after the time `pastMs`. */
export function freshBackup(dir: string, { cluster, nodes }: ClusterStatus, pastMs: number): WordedOptions | undefined {
  const backups = backupsIn(dir);
  const sinceMs = Math.max(pastMs, Date.now() - FRESH_MS);
  const newest = nodes.filter(({ state }) => state === "up").map(({ node }) => backupAt(backups, node, undefined));
  const isFresh = newest.every((backup) => backup?.cluster === cluster && msOfTime(backup.time) > sinceMs);
  return isFresh ? { at: backups.at(-1)?.time } : undefined;
}
