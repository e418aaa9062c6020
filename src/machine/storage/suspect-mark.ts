/**
 * The mark of a store after a failed sync: its files may lack data on disk that can still be read.
 *
 * After a failed sync the kernel still serves the data that it could not write, from memory, and later syncs succeed
 * without it. So the process that meets such a failure leaves this mark and ends, and the next process first copies the
 * files (renew.ts). The mark itself need not be synced: a power cut that loses it also clears the memory, and then the
 * files show what the disk has.
 *
 * The mark is the size of lock.db: one byte instead of zero. This needs no disk space, and SQLite takes a file of one
 * byte for an empty database. On Windows it does not, so there the mark is an empty file beside the database.
 */
import { existsSync, ftruncateSync, openSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const IS_OWN_FILE = process.platform === "win32";

/** Leaves the mark for the database `file`. Returns the error as text, or "" after a success. */
export function markSuspect(file: string): string {
  try {
    if (IS_OWN_FILE) writeFileSync(ownFileOf(file), "");
    else resizeLock(file, 1);
    return "";
  } catch (error) {
    return String(error);
  }
}

export function isSuspect(file: string): boolean {
  return IS_OWN_FILE ? existsSync(ownFileOf(file)) : statSync(lockFileOf(file)).size === 1;
}

export function clearSuspect(file: string): void {
  if (IS_OWN_FILE) rmSync(ownFileOf(file), { force: true });
  else resizeLock(file, 0);
}

function ownFileOf(file: string): string {
  return `${file}-suspect`;
}

function lockFileOf(file: string): string {
  return join(dirname(file), "lock.db");
}

/**
 * Sets the size of the lock file. The file descriptor is never closed: that would release the lock of the data
 * directory.
 */
function resizeLock(file: string, bytes: number): void {
  ftruncateSync(openSync(lockFileOf(file), "r+"), bytes);
}
