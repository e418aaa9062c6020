/**
 * The formats of store.db: its tables and the size of its pages.
 *
 *     1   rows(key, value), pages of 8 KiB
 *     2   the same, after the first change of its cluster: see `Write.format`
 *     3   rows(key, value) and large(id, key, value), pages of 4 KiB: see table.ts
 *     4   the tables of one of these, with records that earlier releases must not use: see core/replica/required-abilities.ts
 *     5   the same, with records that the first release of format 4 must not use either
 *     6   the same, with records that 0.3.0 must not use
 *     7   the same, after the drop of a bucket or an override of its settings
 *     8   the same, after a bucket of plain registers has become agreed
 *
 * A store keeps its tables until `murmur upgrade-store` copies it (upgrade.ts). Backups have the table of format 1: they are
 * written once and in order, so they gain nothing from the second table, and earlier releases can restore them.
 */
import type Sqlite from "better-sqlite3";
import {
  FORMAT_WITH_CONVERSIONS,
  FORMAT_WITH_REQUIREMENTS,
  formatFor,
  REQUIREMENTS,
} from "../../core/replica/required-abilities.js";

/** "MURM": marks the files of MurmurDB. */
export const APPLICATION_ID = 0x4d55524d;
export const FIRST_FORMAT = 1;
export const NEW_STORE_FORMAT = 3;
/** The highest format that this release opens. It is raised with every change that an older version cannot read. */
export const NEWEST_FORMAT = FORMAT_WITH_CONVERSIONS;

const ROWS = "CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";
const LARGE = "CREATE TABLE large (id INTEGER PRIMARY KEY, key BLOB NOT NULL, value BLOB NOT NULL)";

export function formatOf(connection: Sqlite.Database): number {
  return Number(connection.pragma("user_version", { simple: true }));
}

/** Gives a file this format, unless it has a higher one. Its tables stay as they are. */
export function raiseFormat(connection: Sqlite.Database, format: number): void {
  if (format > formatOf(connection)) connection.pragma(`user_version = ${format}`);
}

/** Gives a file a format from 4 on if the entries that were copied into it require an ability. */
export function raiseFormatForEntries(connection: Sqlite.Database): void {
  const { from, to } = REQUIREMENTS;
  const notes = connection.prepare("SELECT key FROM rows WHERE key >= ? AND key < ?").pluck().all(from, to) as Buffer[];
  for (const key of notes) raiseFormat(connection, formatFor(key.subarray(from.length).toString()));
}

/** The format whose tables a file has. That is the file's own format, but for formats 4 to 8, which have no tables of their own. */
export function tableFormatOf(connection: Sqlite.Database): number {
  const format = formatOf(connection);
  if (format < FORMAT_WITH_REQUIREMENTS) return format;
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

export function createTables(connection: Sqlite.Database, format: number): void {
  connection.exec(`BEGIN IMMEDIATE;
    ${schemaOf(format).join(";")};
    PRAGMA application_id = ${APPLICATION_ID};
    PRAGMA user_version = ${format};
    COMMIT`);
}
