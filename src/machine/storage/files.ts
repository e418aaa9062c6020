/**
 * Atomic replacement of the files of a store.
 *
 * The new file is written beside the old one (`store.db.salvaged` for `store.db`) and synced. Then it is renamed over
 * the old one, and the directory is synced. A crash leaves one of the two. An incomplete new file is removed at the
 * next start.
 */
import { randomUUID } from "node:crypto";
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";

/** What is appended to the name of the database file to name the files beside it. */
export type Suffix = "" | "-wal" | "-shm" | "-redo" | "-name";
export const SUFFIXES: readonly Suffix[] = ["", "-wal", "-shm", "-redo", "-name"];

/** The path of the new file that will replace `file`. */
export function copyOf(file: string, suffix: Suffix = ""): string {
  return `${file}.salvaged${suffix}`;
}

/** Removes an incomplete copy, which may be as large as the store. */
export function removeCopy(file: string): void {
  for (const suffix of SUFFIXES) rmSync(copyOf(file, suffix), { force: true });
}

/** Replaces the file with its copy, which must be synced. The copy gets the owner and the mode of the database. */
export function putInPlace(file: string, suffix: Suffix = ""): void {
  shareOwner(file, copyOf(file, suffix));
  renameSync(copyOf(file, suffix), file + suffix);
  syncDirectory(dirname(file));
}

/** Gives a new file the owner and the mode of the database, as SQLite does for its WAL. */
export function shareOwner(file: string, newFile: string): void {
  const { mode, uid, gid } = statSync(file);
  // Only root can change the owner of a file.
  if (process.geteuid?.() === 0) chownSync(newFile, uid, gid);
  chmodSync(newFile, mode);
}

/**
 * The path of a directory without symbolic links, as far as it exists. A running node goes by this path, because a
 * deployment may remove the links, or point them elsewhere.
 */
export function realDirectory(dir: string): string {
  const path = resolve(dir);
  try {
    return realpathSync(path);
  } catch {
    // Whatever is wrong with the rest of the path is reported when the directory is opened.
    return dirname(path) === path ? path : join(realDirectory(dirname(path)), basename(path));
  }
}

export function syncFile(path: string): void {
  syncPath(path, "r+");
}

/** Makes the names in a directory durable, where the system offers that: Windows and some shared folders do not. */
export function syncDirectory(path: string): void {
  if (process.platform === "win32") return;
  try {
    syncPath(path, "r");
  } catch (error) {
    if (!NOT_OFFERED.test((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

const NOT_OFFERED = /^(EINVAL|ENOTSUP)$/;

function syncPath(path: string, flags: "r" | "r+"): void {
  const file = openSync(path, flags);
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/**
 * The identity of the store in `file`: the inode and the creation time of the file. See `Storage.identity`.
 *
 * A copy cannot have both of these. Only a backup that is written into the existing file has both, and that is found by
 * the peers (core/membership/peer-incarnations.ts).
 *
 * A file that the store itself has copied (renew.ts) lacks nothing, so it keeps the identity of the first file.
 * `store.db-name` lists that identity, and then the files that have it. In a directory that was copied from outside,
 * the database is not in the list.
 */
export function identityOf(file: string): string {
  const own = creationTimeOf(file);
  const noted = `${file}-name`;
  const [identity, ...files] = existsSync(noted) ? readFileSync(noted, "utf8").split("\n") : [];
  return identity !== undefined && files.includes(own) ? identity : own;
}

/** Whether no other file can have had this identity. Without creation times, a new file may get a former inode. */
export function isUniqueIdentity(identity: string): boolean {
  return !identity.endsWith(" 0");
}

/** Gives the copy of `file` the same identity. Until the copy replaces `file`, both have it. */
export function shareIdentity(file: string): void {
  noteIdentity(file, identityOf(file), [file, copyOf(file)]);
}

/** Gives a store that may have lost writes another identity, as if it had been copied. */
export function renewIdentity(file: string): void {
  noteIdentity(file, `${randomUUID()} ${creationTimeOf(file)}`, [file]);
}

function noteIdentity(file: string, identity: string, files: readonly string[]): void {
  writeFileSync(copyOf(file, "-name"), [identity, ...files.map(creationTimeOf)].join("\n"));
  syncFile(copyOf(file, "-name"));
  putInPlace(file, "-name");
}

function creationTimeOf(file: string): string {
  const { ino, birthtimeNs } = statSync(file, { bigint: true });
  return `${ino} ${hasBirthTimes(resolve(file)) ? birthtimeNs : 0}`;
}

/**
 * Without the system call statx, Node.js gives the last change of every file as its birth time. The two times of a new
 * file are rightly equal, but not those of all folders above it, which have changed when they got their entries.
 */
function hasBirthTimes(path: string): boolean {
  const { birthtimeNs, ctimeNs } = statSync(path, { bigint: true });
  return birthtimeNs !== ctimeNs || (dirname(path) !== path && hasBirthTimes(dirname(path)));
}
