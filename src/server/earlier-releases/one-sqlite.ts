/**
 * Ends a thread of a node of release 0.2.0 or earlier before it opens the store with a second copy of SQLite, which
 * could damage the store: see `checkSameSqlite`. Those nodes do not check that themselves. The thread gets a second copy
 * if the install has put better-sqlite3's binary at another path, as the change from its version 13 to 12 does.
 */
import { loadSqliteOfEarlierRelease } from "../storage/sqlite-library.js";

loadSqliteOfEarlierRelease();
const { sharedObjects } = process.report.getReport() as unknown as { sharedObjects: readonly string[] };
const copies = sharedObjects.filter((file) => /better[-_]sqlite3.*\.node$/.test(file));
if (copies.length > 1) {
  throw new Error(`another better-sqlite3 was installed while this node ran (${copies.join(", ")}): restart the node`);
}
