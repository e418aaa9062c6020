/**
 * The errors of SQLite and of the file system, and what they mean for the store.
 *
 * - A read that cannot be trusted is `StorageDamage`.
 * - A failed commit is a `StorageError`.
 * - After a failed sync the process must end (`DiskBroken`): the kernel may have dropped the pages that it could not
 *   write, and a second sync would succeed without them. The process leaves a mark, so that the next one copies the
 *   store first (suspect-mark.ts). The same holds when the index of the WAL cannot be written, as the commit is in the
 *   WAL by then.
 * - An error while opening becomes one sentence with the path and a remedy (`StorageOpenError`).
 */

import { StorageDamage, type StorageError } from "../../core/ports.js";
import { messageOf } from "../../util/text.js";
import { NoSqliteError } from "./sqlite-library.js";
import { markSuspect } from "./suspect-mark.js";

/** The store cannot be opened. The message is one sentence that names the path and the remedy. */
export class StorageOpenError extends Error {
  override readonly name = "StorageOpenError";
}

/** A failed sync. It is never caught, so that the process ends. */
export class DiskBroken extends Error {
  override readonly name = "DiskBroken";
}

/** SQLite's name of an error, such as SQLITE_FULL, or the operating system's, such as EACCES. */
export function errorCode(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "";
}

/** Turns the error of a failed read into `StorageDamage`. */
export function damageOf(error: unknown): unknown {
  const code = errorCode(error);
  if (!code.startsWith("SQLITE_")) return error;
  return new StorageDamage(`the store cannot be read: ${code}: ${messageOf(error)}`);
}

/** The result of a failed transaction in the database `file`. Throws if the process must end. */
export function commitErrorOf(file: string, error: unknown): StorageError {
  const code = errorCode(error);
  if (isFailedSync(error)) throw diskBroken(file, error);
  if (code.startsWith("SQLITE_IOERR_SHM")) {
    throw broken(
      file,
      `the index of the store's write-ahead log could not be written (${code}): it is unknown whether the last commit is stored, so this process exits; make sure that the disk has free space before starting it again`,
    );
  }
  if (!code.startsWith("SQLITE_")) throw error;
  const detail = `${code}: ${messageOf(error)}`;
  return { kind: hasNoRoom(code) ? "full" : "io", detail, isDamage: code.startsWith("SQLITE_CORRUPT") };
}

/**
 * Whether an error of SQLite means that a file could not grow: the disk is full, or a quota is reached (SQLite reports
 * this only as a failed write). Nothing is lost, and there may be space later.
 */
export function hasNoRoom(code: string): boolean {
  return NO_ROOM.test(code);
}

/** Whether an error of the operating system means that the disk is full, or a quota is reached. */
export function isOutOfRoom(code: string): boolean {
  return OUT_OF_ROOM.test(code);
}

const OUT_OF_ROOM = /^ENOSPC|^EDQUOT/;
const NO_ROOM = /^SQLITE_FULL|^SQLITE_IOERR_WRITE|^SQLITE_IOERR_SHMSIZE/;

/** Whether the error is a failed sync, either one of this code or one of SQLite. */
export function isFailedSync(error: unknown): boolean {
  const isOurs = error instanceof Error && "syscall" in error && /^f(data)?sync$/.test(String(error.syscall));
  return isOurs || errorCode(error).includes("FSYNC");
}

/** The error that ends the process after a failed sync of the store in `file`. */
export function diskBroken(file: string, error: unknown): DiskBroken {
  return broken(
    file,
    `the disk failed to sync (${messageOf(error)}): written data may be lost, so this process exits; check the disk before starting it again`,
  );
}

/** Leaves the mark for the next process. Without it only a restart of the machine clears the kernel's memory. */
function broken(file: string, message: string): DiskBroken {
  const failure = markSuspect(file);
  return new DiskBroken(
    failure === ""
      ? `${message}; the next start copies the store into new files`
      : `${message}, and restart the machine first, for no mark could be left (${failure})`,
  );
}

/** Turns an error while opening `dir` into a sentence with a remedy. Unknown errors are returned as they are. */
export function openErrorOf(dir: string, error: unknown): unknown {
  if (error instanceof StorageOpenError) return error;
  if (error instanceof NoSqliteError) return new StorageOpenError(error.message);
  const code = errorCode(error);
  const remedy = OPEN_REMEDIES.find(([pattern]) => pattern.test(code) || pattern.test(messageOf(error)));
  if (remedy === undefined) return error;
  return new StorageOpenError(`the data directory ${dir} ${remedy[1]} (${code || messageOf(error).split("\n")[0]})`, {
    cause: error,
  });
}

/** The end of an error message, after the path of the data directory, like the remedies below. */
export const IS_DAMAGED =
  "has a store.db that is damaged or no database: move the directory away, keep it, and start again; the node then gets the data that its peers have";

const NO_SPACE = "has no space left: free some, or choose a directory on another disk";

/** The first pattern that matches the code or the message of the error gives the remedy. */
const OPEN_REMEDIES: ReadonlyArray<readonly [RegExp, string]> = [
  [
    /^SQLITE_BUSY|^SQLITE_LOCKED/,
    "is in use by another process: stop that one, or give this node a directory of its own",
  ],
  [/^ENOTDIR|^EEXIST/, "is a file, or lies under one: choose another directory, or move the file away"],
  [/^EACCES|^EPERM|^SQLITE_PERM|^SQLITE_AUTH/, "cannot be read and written by this user: change its owner or mode"],
  [/^EROFS|^SQLITE_READONLY/, "cannot be written: make it and the files in it writable for this user"],
  [OUT_OF_ROOM, NO_SPACE],
  [NO_ROOM, NO_SPACE],
  [/^SQLITE_NOTADB|^SQLITE_CORRUPT|^SQLITE_ERROR/, IS_DAMAGED],
  [
    /^SQLITE_CANTOPEN|^ENOENT|^EISDIR/,
    "cannot be created, or contains something that cannot be opened as a file: choose a place where this user may create directories, and make sure that store.db and lock.db are files",
  ],
  [/^SQLITE_IOERR|^EIO/, "cannot be read or written: check the disk, or choose a directory on another one"],
];
