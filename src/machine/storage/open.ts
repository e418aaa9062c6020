/**
 * Opening a data directory: creates it if it is missing, locks it, and checks that its files are MurmurDB's.
 *
 *     <dir>/store.db       the entries, in WAL mode: see format.ts
 *     <dir>/store.db-wal   the write-ahead log: commits since the last checkpoint
 *     <dir>/store.db-shm   the index of the WAL
 *     <dir>/store.db-redo  the redo log: the latest groups, also those that SQLite has not committed: see redo/
 *     <dir>/lock.db        an empty database, locked while the process runs; its size is a mark: see suspect-mark.ts
 *     <dir>/store.db-name  the identity of a store that was copied into new files: see files.ts
 *     <dir>/store.db.salvaged   a new file that is not complete yet: see files.ts
 *
 * The lock is a lock of the kernel, taken by SQLite, so it ends with the process, even after kill -9. It has a file of
 * its own, because an exclusive lock of store.db would block this node's second connection too.
 *
 * The logs that a killed process has left count as durable, though they may never have been synced. So they are synced
 * here, before any response depends on them. The directory is synced too, so that no file loses its name.
 */
import {
  accessSync,
  appendFileSync,
  closeSync,
  constants,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import type Sqlite from "better-sqlite3";
import type { Log } from "../../core/ports.js";
import { PRIVATE_DIRECTORY } from "../system/private-paths.js";
import { diskBroken, errorCode, IS_DAMAGED, isFailedSync, openErrorOf, StorageOpenError } from "./errors.js";
import { FilePlaces } from "./file-places.js";
import { removeCopy, shareOwner, syncDirectory, syncFile } from "./files.js";
import {
  APPLICATION_ID,
  choosePages,
  createTables,
  FIRST_FORMAT,
  formatOf,
  hasRedoMark,
  NEW_STORE_FORMAT,
  NEWEST_FORMAT,
  raiseFormatForEntries,
  schemaOf,
  tableFormatOf,
} from "./format.js";
import { renewIfSuspect } from "./renew.js";
import { loadSqlite } from "./sqlite-library.js";
import { markSuspect } from "./suspect-mark.js";

export type Connection = Sqlite.Database;

/** The files of an open data directory. */
export interface StoreFiles {
  /** The path of store.db. */
  readonly file: string;
  /** The connection that holds the lock of the directory until it is closed. */
  readonly lock: Connection;
  /** The only connection that writes. */
  readonly writer: Connection;
  /** A file descriptor of the WAL, to sync it and read ahead. The WAL stays the same file while a connection is open. */
  readonly walFile: number;
  /**
   * A file descriptor of store.db, to sync it. It is closed after all connections: closing any descriptor of a file
   * releases all locks that this process has on it.
   */
  readonly databaseFile: number;
  /** A file descriptor of the WAL's index, closed as late for the same reason. */
  readonly indexFile: number;
  /** A file descriptor of the redo log, which is empty until the log is begun. */
  readonly redoFile: number;
  readonly pageBytes: number;
  /** Tells whether the paths of store.db and its two logs still lead to these files. */
  readonly places: FilePlaces;
}

/**
 * The wait for a locked file is short, because no other process should use these files, and waiting would block the
 * event loop.
 */
const BUSY_MS_MAX = 50;
/** A process that only reads may wait longer for a locked file, because it has no event loop to keep free. */
const READER_BUSY_MS_MAX = 10_000;
/** SQLite's index of the WAL grows by this size for every 4096 frames; the first part has room for a few less. */
const INDEX_PART_BYTES = 32 * 1024;
const INDEX_PART_FRAMES = 4096;

/**
 * Only a transaction of more pages writes to the WAL before its commit. The open one never has so many, so that a read
 * cannot fail on a full disk by making room in the cache.
 */
const UNSPILLED_PAGES_MAX = 32_768;

/** Opens `dir`. The file of the WAL keeps a size of up to `walFileBytes`. Throws `StorageOpenError`. */
export function openFiles(dir: string, walFileBytes: number, log?: Log): StoreFiles {
  const path = resolve(dir);
  const file = join(path, "store.db");
  const undo: Array<() => void> = [];
  try {
    const lock = lockDirectory(path);
    undo.push(() => lock.close());
    removeCopy(file);
    syncLeftLogs(file);
    renewIfSuspect(file, log);
    const writer = connect(file);
    undo.push(() => closeLast(writer));
    prepare(writer, file);
    writer.pragma(`journal_size_limit = ${walFileBytes}`);
    const walFile = openSync(`${file}-wal`, "r+");
    undo.push(() => closeSync(walFile));
    const redoFile = openRedoFile(file);
    undo.push(() => {
      if (fstatSync(redoFile).size === 0) rmSync(`${file}-redo`);
      closeSync(redoFile);
    });
    syncDirectory(path);
    const databaseFile = openSync(file, "r+");
    undo.unshift(() => closeSync(databaseFile));
    const indexFile = openSync(`${file}-shm`, "a");
    undo.unshift(() => closeSync(indexFile));
    const pageBytes = Number(writer.pragma("page_size", { simple: true }));
    reserveIndex(indexFile, walFileBytes / pageBytes);
    const places = new FilePlaces({ [file]: databaseFile, [`${file}-wal`]: walFile, [`${file}-redo`]: redoFile });
    return { file, lock, writer, walFile, databaseFile, indexFile, redoFile, pageBytes, places };
  } catch (error) {
    if (isFailedSync(error)) markSuspect(file);
    for (const callback of undo.reverse()) callback();
    throw openErrorOf(path, error);
  }
}

/** Closes all files but the lock. No other connection of this process may be open. */
export function closeFiles(files: StoreFiles): void {
  const { file, writer, walFile, databaseFile, indexFile, redoFile, places } = files;
  // If a file is not in its place, the log at that path may be another store's.
  const isLogSpare = !hasRedoMark(writer) && places.missing() === undefined;
  // Closing the last connection removes the WAL.
  closeLast(writer);
  for (const descriptor of [walFile, databaseFile, indexFile, redoFile]) closeSync(descriptor);
  if (isLogSpare) rmSync(`${file}-redo`);
}

function openRedoFile(file: string): number {
  const path = `${file}-redo`;
  if (existsSync(path)) return openSync(path, "r+");
  const descriptor = openSync(path, "wx+");
  shareOwner(file, path);
  return descriptor;
}

/** Syncs the logs of the former process. This also reports a failure of the disk that no earlier sync has reported. */
function syncLeftLogs(file: string): void {
  try {
    for (const log of [`${file}-wal`, `${file}-redo`]) if (existsSync(log)) syncFile(log);
  } catch (error) {
    if (!isFailedSync(error)) throw error;
    markSuspect(file);
  }
}

/**
 * Locks a directory until the connection is closed, and creates it if it is missing. Throws SQLITE_BUSY if it is in
 * use. With `needsParent`, a missing parent is an error, because its volume may have gone away.
 */
export function lockDirectory(path: string, { needsParent = false } = {}): Connection {
  makeDirectory(path, PRIVATE_DIRECTORY, needsParent);
  const lock = openLock(join(path, "lock.db"));
  try {
    lock.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return lock;
  } catch (error) {
    lock.close();
    throw error;
  }
}

/** Opens the lock file. Nothing is ever stored in it, so a damaged one can be moved aside. */
export function openLock(file: string): Connection {
  try {
    return connect(file);
  } catch (error) {
    if (!/^SQLITE_(NOTADB|CORRUPT)/.test(errorCode(error))) throw error;
    throw new StorageOpenError(
      `${file} should be empty and is not: move that file alone aside, nothing of the store is kept in it`,
    );
  }
}

/**
 * Opens a connection to a store.
 *
 * `synchronous = NORMAL`: SQLite syncs only where a power cut could damage the database, that is around a checkpoint
 * and when the WAL starts again (half a millisecond once in `walBytesMax`). The engine syncs what it needs. Automatic
 * checkpoints are off, because they would block the event loop. `fullfsync` is for macOS, where a plain sync leaves the
 * data in the cache of the drive.
 */
export function connect(file: string): Connection & Disposable {
  const Database = loadSqlite();
  const connection = new Database(file, { timeout: BUSY_MS_MAX });
  try {
    connection.exec("PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 0; PRAGMA fullfsync = ON");
    return disposable(connection);
  } catch (error) {
    connection.close();
    throw error;
  }
}

/**
 * Closes the last connection to a store.
 *
 * Closing runs a checkpoint, but does not report a failed sync. So the checkpoint runs here first. After a failure the
 * connection stays open: closing it would sync once more, succeed, and remove the WAL.
 */
export function closeLast(writer: Connection): void {
  tryCheckpoint(writer);
  writer.close();
}

/** Runs a checkpoint in this thread. Only a failed sync is an error. */
export function tryCheckpoint(writer: Connection): void {
  try {
    writer.pragma("wal_checkpoint(PASSIVE)");
  } catch (error) {
    if (isFailedSync(error)) throw diskBroken(writer.name, error);
  }
}

/** Refuses the files of other programs and formats. Returns whether the file is new, and has no tables yet. */
export function checkFormat(connection: Connection, file: string): { readonly isNew: boolean } {
  const application = connection.pragma("application_id", { simple: true });
  const format = formatOf(connection);
  const schema = connection.prepare<[], string>("SELECT sql FROM sqlite_schema").pluck().all();
  const isNew = application === 0 && format === 0 && schema.length === 0;
  if (!isNew && application !== APPLICATION_ID) {
    throw new StorageOpenError(`${file} belongs to another program: name another data directory, or move it away`);
  }
  if (!isNew && !(format >= FIRST_FORMAT && format <= NEWEST_FORMAT)) {
    throw new StorageOpenError(
      `${file} has format ${format}, this version reads up to ${NEWEST_FORMAT}: start the version of MurmurDB that wrote it`,
    );
  }
  if (!isNew && schema.join() !== schemaOf(tableFormatOf(connection)).join()) {
    throw new StorageOpenError(`the data directory ${dirname(file)} ${IS_DAMAGED}`);
  }
  return { isNew };
}

/** Checks the file, and creates the tables in a new one. */
function prepare(writer: Connection, file: string): void {
  const { isNew } = checkFormat(writer, file);
  if (isNew) choosePages(writer, NEW_STORE_FORMAT);
  if (writer.pragma("journal_mode = WAL", { simple: true }) !== "wal") {
    throw new StorageOpenError(
      `${file} lies on a file system without shared memory: name a data directory on a local disk`,
    );
  }
  writer.pragma("cell_size_check = ON");
  // A statement of several rows keeps a journal of its pages, which must not need a folder for temporary files.
  writer.pragma("temp_store = MEMORY");
  writer.pragma(`cache_spill = ${UNSPILLED_PAGES_MAX}`);
  if (isNew) createTables(writer, NEW_STORE_FORMAT);
  // Creates the WAL, which a file that was written by VACUUM INTO does not have yet.
  else writer.exec("SELECT 1 FROM sqlite_schema");
}

/**
 * Writes a complete new store, and syncs it.
 *
 * A WAL would need space for all rows once more, and a journal on disk is of no use: after an error the file is written
 * again. `mode`: WAL for a store that a node opens, and DELETE for a backup, which may lie on a disk that is only read.
 */
export function writeStore<Result>(
  file: string,
  mode: "WAL" | "DELETE",
  write: (to: Connection) => Result,
  format = mode === "WAL" ? NEW_STORE_FORMAT : FIRST_FORMAT,
): Result {
  const to = connect(file);
  try {
    choosePages(to, format);
    to.pragma("journal_mode = MEMORY");
    createTables(to, format);
    to.exec("BEGIN IMMEDIATE");
    const result = write(to);
    raiseFormatForEntries(to);
    to.exec("COMMIT");
    to.pragma(`journal_mode = ${mode}`);
    return result;
  } finally {
    to.close();
    syncFile(file);
  }
}

/**
 * Opens a store to read it only, also while a node uses it. Another process may have it locked for a moment, when it
 * opens or closes the store.
 */
export function connectReader(file: string): Connection & Disposable {
  const Database = loadSqlite();
  const reader = new Database(file, { readonly: true, fileMustExist: true, timeout: READER_BUSY_MS_MAX });
  reader.pragma("cell_size_check = ON");
  return disposable(reader);
}

function disposable(connection: Connection): Connection & Disposable {
  return Object.assign(connection, { [Symbol.dispose]: () => void connection.close() });
}

/**
 * Gives the WAL's index its full size at once. SQLite would let it grow after a commit is in the WAL: on a full disk
 * such a commit fails, but is there after a restart.
 */
function reserveIndex(file: number, frames: number): void {
  const parts = 1 + Math.ceil(frames / INDEX_PART_FRAMES);
  appendFileSync(file, Buffer.alloc(Math.max(0, parts * INDEX_PART_BYTES - fstatSync(file).size)));
}

/**
 * Creates the directory, with its parents, and syncs their names. One level at a time, because Node's `recursive` never
 * ends where no directory can be created, as in /proc. The parents get the usual mode, because other users may have
 * their own directories in them.
 */
function makeDirectory(path: string, mode?: number, needsParent = false): void {
  const found = statSync(path, { throwIfNoEntry: false });
  // A drive that Windows does not have is its own parent.
  if (found === undefined && !needsParent && dirname(path) !== path) makeDirectory(dirname(path));
  try {
    if (found?.isDirectory() !== true) mkdirSync(path, { mode });
  } catch (error) {
    // Another node on this machine may just have created the common parent.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) throw error;
  }
  if (found === undefined) syncDirectory(dirname(path));
  // Checked here for a clear error: SQLite would not say why it cannot open a file.
  accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
}
