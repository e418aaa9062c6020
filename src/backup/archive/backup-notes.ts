/**
 * What `murmur backup` tells a node about its backups, in a file of the data folder. The node reports the age of the last
 * one, and keeps the files of the archive that follow them.
 */
import { chmodSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import type { Cancel, Meter } from "../../core/ports.js";
import { syncFile } from "../../machine/storage/files.js";
import type { Mark } from "./files.js";
import { USABLE_AFTER_MS } from "./series.js";

export interface BackupNote {
  readonly folder: string;
  readonly endedMs: number;
  readonly mark: Mark | undefined;
  /** The command has failed, so the backup does not count for the age. The archive may still build on it. */
  readonly hasFailed?: boolean;
}

const NOTES = "backups.json";

/** The oldest note comes first. Notes that cannot be read count as none, so that the node asks for a backup. */
export function backupNotesIn(dataDir: string): BackupNote[] {
  try {
    return JSON.parse(readFileSync(join(dataDir, NOTES), "utf8")).filter((note: BackupNote) => note.endedMs > 0);
  } catch {
    return [];
  }
}

export function noteBackup(dataDir: string, note: BackupNote, keepMs: number): void {
  const draft = join(dataDir, `${NOTES}.new`);
  const notes = [...backupNotesIn(dataDir), note];
  const kept = new Set([noteForAge(notes), ...neededSince(notes, note.endedMs - keepMs)]);
  writeFileSync(draft, JSON.stringify(notes.filter((each) => kept.has(each))));
  // The backup may run as root, and the node as another user.
  chmodSync(draft, 0o644);
  syncFile(draft);
  renameSync(draft, join(dataDir, NOTES));
}

/** The backups on which the times since `sinceMs` build: the later ones, and the last earlier one of each folder in use. */
export function neededSince(notes: readonly BackupNote[], sinceMs: number): BackupNote[] {
  const earlier = notes.filter(({ endedMs }) => endedMs + USABLE_AFTER_MS <= sinceMs);
  const later = notes.filter((note) => !earlier.includes(note));
  const folders = new Set([...earlier.slice(-1), ...later].map(({ folder }) => folder));
  const isLastOfFolder = (note: BackupNote) => note === earlier.findLast(({ folder }) => folder === note.folder);
  return [...earlier.filter((note) => folders.has(note.folder) && isLastOfFolder(note)), ...later];
}

/** The last backup that has succeeded, or else the first attempt. */
function noteForAge(notes: readonly BackupNote[]): BackupNote | undefined {
  return notes.findLast(({ hasFailed }) => !hasFailed) ?? notes[0];
}

/**
 * The node's own backups, and its start, count only until `murmur backup` first runs. So they hide no timer that has
 * stopped, and none that has never succeeded.
 */
export function reportBackupAge(dataDir: string, meter: Meter, ownBackupMs: () => number | undefined): Cancel {
  const startedMs = Date.now();
  const report = () => {
    const note = noteForAge(backupNotesIn(dataDir));
    const hasSucceeded = note !== undefined && !note.hasFailed;
    const sinceMs = hasSucceeded ? note.endedMs : Math.min(ownBackupMs() ?? startedMs, note?.endedMs ?? Date.now());
    meter.gauge("murmur_backup_age_seconds", Math.round((Date.now() - sinceMs) / 1000));
  };
  report();
  const timer = setInterval(report, ARCHIVE_STEP_MS).unref();
  return () => clearInterval(timer);
}
