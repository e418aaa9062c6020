/**
 * What `murmur restore` tells a node about its backup (core/membership/restored-backup.ts), in a file of the data folder.
 * It is no record of the store, because it must not get into later backups.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type RestoredBackup, restoredBackupIn } from "../core/membership/restored-backup.js";
import { syncFile } from "../machine/storage/files.js";

const NOTE = "restored.json";

/** Returns the path of the new file. */
export function writeRestoreNote(dataDir: string, backup: RestoredBackup): string {
  const path = join(dataDir, NOTE);
  writeFileSync(path, JSON.stringify(backup), { flag: "wx", mode: 0o600 });
  syncFile(path);
  return path;
}

/** A note that cannot be read counts as none. */
export function restoreNoteIn(dataDir: string): RestoredBackup | undefined {
  try {
    return restoredBackupIn(JSON.parse(readFileSync(join(dataDir, NOTE), "utf8")));
  } catch {
    return undefined;
  }
}

export function removeRestoreNote(dataDir: string): void {
  rmSync(join(dataDir, NOTE), { force: true });
}
