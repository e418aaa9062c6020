/**
 * The formats of store.db: its tables and the size of its pages.
 *
 *     1, 2   rows(key, value), pages of 8 KiB
 *     3      rows(key, value) and large(id, key, value), pages of 4 KiB: see table.ts
 *     4-10   the tables of one of these, with records that the releases of lower formats must not use
 *
 * A store keeps its tables until `murmur upgrade-store` copies it (upgrade.ts). Backups have the table of format 1: they are
 * written once and in order, so they gain nothing from the second table.
 *
 * The format is SQLite's `user_version`. While a store needs its redo log, that number is higher by the *mark*. So a
 * release that knows no log takes the store for one of a later format, and refuses it.
 */
import type Sqlite from "better-sqlite3";
import { PREVIOUS_VERSION } from "../../core/membership/cluster-version.js";
import { NEW_DATA, newestDataAmong, noteKeyOf } from "../../core/replica/store-notes.js";

/** "MURM": marks the files of MurmurDB. */
export const APPLICATION_ID = 0x4d55524d;
export const FIRST_FORMAT = 1;
/** The format whose tables a new store has. */
export const NEW_STORE_FORMAT = 3;
/** The format of every store and backup that this release writes, until it has data that the previous one must not use. */
export const USUAL_FORMAT: number = Math.max(
  ...NEW_DATA.filter(({ version }) => version <= PREVIOUS_VERSION).map(({ format }) => format),
);
/** The highest format that this release opens. */
export const NEWEST_FORMAT: number = Math.max(...NEW_DATA.map(({ format }) => format));

const ROWS = "CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";
const LARGE = "CREATE TABLE large (id INTEGER PRIMARY KEY, key BLOB NOT NULL, value BLOB NOT NULL)";

const REDO_MARK = 1000;

export function formatOf(connection: Sqlite.Database): number {
  return userVersionOf(connection) - (hasRedoMark(connection) ? REDO_MARK : 0);
}

/** Gives a file this format, unless it has a higher one. Its tables stay as they are. */
export function raiseFormat(connection: Sqlite.Database, format: number): void {
  if (format > formatOf(connection)) setUserVersion(connection, format, hasRedoMark(connection));
}

export function hasRedoMark(connection: Sqlite.Database): boolean {
  return userVersionOf(connection) > REDO_MARK;
}

export function setRedoMark(connection: Sqlite.Database, hasMark: boolean): void {
  setUserVersion(connection, formatOf(connection), hasMark);
}

function userVersionOf(connection: Sqlite.Database): number {
  return Number(connection.pragma("user_version", { simple: true }));
}

function setUserVersion(connection: Sqlite.Database, format: number, hasMark: boolean): void {
  connection.pragma(`user_version = ${format + (hasMark ? REDO_MARK : 0)}`);
}

/** Gives a file the format that the entries need which were copied into it. */
export function raiseFormatForEntries(connection: Sqlite.Database): void {
  const entry = connection.prepare("SELECT 1 FROM rows WHERE key = ?");
  const newData = newestDataAmong((note) => entry.get(noteKeyOf(note)) !== undefined);
  if (newData !== undefined) raiseFormat(connection, newData.format);
}

/** The format whose tables a file has. That is the file's own format, but for those from 4 on, which have no tables of their own. */
export function tableFormatOf(connection: Sqlite.Database): number {
  const format = formatOf(connection);
  if (format <= NEW_STORE_FORMAT) return format;
  const large = connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'large'").get();
  return large === undefined ? FIRST_FORMAT : NEW_STORE_FORMAT;
}

/** Whether the tables of a format (see `tableFormatOf`) include `large`. */
export function hasLargeTable(format: number): boolean {
  return format >= 3;
}

/**
 * The statements that create the tables. SQLite stores them in the file, and they are checked, because a flipped bit
 * may change a column or the order.
 */
export function schemaOf(format: number): readonly string[] {
  return hasLargeTable(format) ? [ROWS, LARGE] : [ROWS];
}

/**
 * Sets what can only be set in an empty file.
 *
 * Each change writes whole pages twice, so they are as small as the blocks of a file system. Without the second table
 * a row of 1 KiB would need an overflow page then, at half the speed.
 */
export function choosePages(connection: Sqlite.Database, format: number): void {
  connection.pragma(`page_size = ${hasLargeTable(format) ? 4096 : 8192}`);
  connection.pragma("auto_vacuum = INCREMENTAL");
}

/** Creates the tables of `format`. */
export function createTables(connection: Sqlite.Database, format: number): void {
  connection.exec(`BEGIN IMMEDIATE;
    ${schemaOf(format).join(";")};
    PRAGMA application_id = ${APPLICATION_ID};
    PRAGMA user_version = ${USUAL_FORMAT};
    COMMIT`);
}
