/**
 * Copies a store into new files after a failed sync (suspect-mark.ts), before anything is read from it.
 *
 * Syncing the old files again, or writing them again in place, is not enough: a file system may report success and
 * still have holes after a power cut. New files get new blocks on the disk.
 *
 * The two logs are copied first, then the database. The WAL is only reused after a successful sync of the database. So with
 * the complete WAL both databases are correct: the old one, whatever is missing on disk, and its copy, to which the WAL
 * may be applied once more. A crash at any point leaves such a pair and the mark, and the next start does all this
 * again.
 */
import { closeSync, existsSync, fsyncSync, openSync, readSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Log } from "../../core/ports.js";
import { fileSystemOf } from "./disk-room.js";
import { errorCode, isOutOfRoom, StorageOpenError } from "./errors.js";
import { copyOf, putInPlace, removeCopy, renewIdentity, type Suffix, shareIdentity } from "./files.js";
import { clearSuspect, isSuspect } from "./suspect-mark.js";

const MIB = 1024 * 1024;
/** The position of the page size in the header of a database. */
const PAGE_SIZE_AT = 16;
const PAGE_BYTES_MIN = 4096;

/** Copies the store if it has the mark. The files must not be open. Throws `StorageOpenError` if there is no space. */
export function renewIfSuspect(file: string, log: Log | undefined): void {
  if (!isSuspect(file)) return;
  const startMs = performance.now();
  log?.warn(
    "the disk failed under the last process, and may lack data that can still be read from memory; copying the store into new files first",
  );
  const bytes = renew(file, "-redo", log) + renew(file, "-wal") + renew(file, "");
  clearSuspect(file);
  const seconds = Math.round(performance.now() - startMs) / 1000;
  log?.info("the store was copied into new files, and is now completely on disk", { bytes, seconds });
}

/** Copies one file, and returns its size. */
function renew(file: string, suffix: Suffix, log?: Log): number {
  // SQLite removes a WAL without its database.
  if (!existsSync(file) || !existsSync(file + suffix)) return 0;
  const { size } = statSync(file + suffix);
  try {
    // Checked before copying, so that the disk is not filled up to find out.
    if ((fileSystemOf(dirname(file))?.freeBytes ?? size) < size) throw noRoom(file, size);
    const options = { pageBytes: pageBytesOf(file), mayLackPages: suffix !== "-wal" };
    const isWhole = copy(file + suffix, copyOf(file, suffix), options);
    if (suffix === "-redo" && !isWhole) {
      // A replay would take an empty page at the end for an append that was torn.
      log?.warn("a part of the redo log is unreadable: the store may lack its last writes, so it counts as a copy");
      renewIdentity(file);
    }
    if (suffix === "") shareIdentity(file);
  } catch (error) {
    removeCopy(file);
    throw isOutOfRoom(errorCode(error)) ? noRoom(file, size) : error;
  }
  putInPlace(file, suffix);
  return size;
}

/** Reads the page size from the header, since SQLite must not open the file yet. A new file may have no header. */
function pageBytesOf(file: string): number {
  const database = openSync(file, "r");
  const size = Buffer.alloc(2);
  try {
    readPage(database, size, PAGE_SIZE_AT);
  } catch (error) {
    // The WAL may still have this page.
    if (errorCode(error) !== "EIO") throw error;
  } finally {
    closeSync(database);
  }
  return Math.max(PAGE_BYTES_MIN, size.readUInt16BE());
}

interface CopyOptions {
  readonly pageBytes: number;
  /**
   * Replaces an unreadable page with an empty one. In the database the store finds that as damage, and gets the records
   * from other replicas. In the WAL it would look like the end, so there an unreadable page is an error.
   */
  readonly mayLackPages: boolean;
}

/**
 * Copies by reading and writing, because data that is missing on disk may still be read from memory. Node's `copyFile`
 * would let the file system share the blocks of the old file, together with their holes. Returns whether no page was lost.
 */
function copy(from: string, to: string, { pageBytes, mayLackPages }: CopyOptions): boolean {
  const source = openSync(from, "r");
  const target = openSync(to, "w");
  const page = Buffer.allocUnsafe(pageBytes);
  let isWhole = true;
  try {
    for (let at = 0, length = pageBytes; length === pageBytes; at += length) {
      try {
        length = readPage(source, page, at);
      } catch (error) {
        if (!mayLackPages || errorCode(error) !== "EIO") throw error;
        page.fill(0);
        isWhole = false;
      }
      writeFileSync(target, page.subarray(0, length));
    }
    fsyncSync(target);
    return isWhole;
  } finally {
    closeSync(source);
    closeSync(target);
  }
}

/** Reads a whole page, or less at the end of the file. Before an unreadable part a single read may return less. */
function readPage(file: number, page: Buffer, at: number): number {
  let length = 0;
  for (let more = -1; more !== 0 && length < page.length; length += more) {
    more = readSync(file, page, length, page.length - length, at + length);
  }
  return length;
}

function noRoom(file: string, bytes: number): StorageOpenError {
  const needed = Math.ceil(bytes / MIB);
  return new StorageOpenError(
    `the data directory ${dirname(file)} has no room for a copy of its store, which is necessary because the disk has failed: free ${needed} MiB on that disk and start again; nothing is lost until then`,
  );
}
