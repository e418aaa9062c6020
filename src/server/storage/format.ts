/**
 * The formats of store.db: its tables and the size of its pages.
 *
 *     1   rows(key, value), pages of 8 KiB
 *     2   the same, after the first change of its cluster: see `Write.format`
 *     3   rows(key, value) and large(id, key, value), pages of 4 KiB: see table.ts
 *
 * A store keeps its tables until `murmur upgrade-store` copies it (upgrade.ts). Backups have format 1: they are written
 * once and in order, so they gain nothing from the second table, and earlier releases can restore them.
 */
import type Sqlite from "better-sqlite3";

/** "MURM": marks the files of MurmurDB. */
export const APPLICATION_ID = 0x4d55524d;
export const FIRST_FORMAT = 1;
/** The format of a new store. It is raised with every change that an older version cannot read. */
export const NEWEST_FORMAT = 3;

const ROWS = "CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";
const LARGE = "CREATE TABLE large (id INTEGER PRIMARY KEY, key BLOB NOT NULL, value BLOB NOT NULL)";

export function formatOf(connection: Sqlite.Database): number {
  return Number(connection.pragma("user_version", { simple: true }));
}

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
