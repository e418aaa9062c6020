/**
 * Counts the records of an import that are replaced by a later record with the same key. The keys are in a temporary
 * SQLite database on disk, because those of a large file do not fit in memory.
 */
import type Sqlite from "better-sqlite3";
import { loadSqlite } from "../../machine/storage/sqlite-library.js";

export class SeenKeys {
  replaced = 0;
  keys = 0;
  /** The first key that came twice, and where. */
  first: { readonly id: string; readonly places: readonly [number, number] } | undefined;
  private readonly database: Sqlite.Database;
  private readonly insert: Sqlite.Statement;
  private readonly select: Sqlite.Statement;

  constructor() {
    const Database = loadSqlite();
    this.database = new Database("");
    this.database.exec("CREATE TABLE seen (id TEXT PRIMARY KEY, place INTEGER) WITHOUT ROWID; BEGIN");
    this.insert = this.database.prepare("INSERT OR IGNORE INTO seen VALUES (?, ?)");
    this.select = this.database.prepare("SELECT place FROM seen WHERE id = ?").pluck();
  }

  add(id: string, place: number): void {
    if (this.insert.run(id, place).changes === 1) {
      this.keys++;
      return;
    }
    this.replaced++;
    this.first ??= { id, places: [this.select.get(id) as number, place] };
  }

  close(): void {
    this.database.close();
  }
}
