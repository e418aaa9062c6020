/**
 * Lets a run of the archive outlast an orderly restart. The note counts only while the store's files are untouched,
 * because a process without the archive, such as one of an earlier release, may have written to them in between.
 */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ArchiveFile } from "./files.js";

const NOTE = "archive.json";

/** Call this after the store is closed, and the last file is written. */
export function noteStop(dataDir: string, last: ArchiveFile): void {
  try {
    writeFileSync(join(dataDir, NOTE), JSON.stringify({ last, store: fingerprintOf(dataDir) }));
  } catch {
    // Without the note, the next process begins a new run and asks for a backup.
  }
}

/** The last file of the run that may be continued. Call this before the store is opened. */
export function lastFileBeforeStop(dataDir: string): ArchiveFile | undefined {
  try {
    const { last, store } = JSON.parse(readFileSync(join(dataDir, NOTE), "utf8"));
    return store === fingerprintOf(dataDir) ? last : undefined;
  } catch {
    return undefined;
  }
}

function fingerprintOf(dataDir: string): string {
  const stats = ["store.db", "store.db-wal"].map((name) => statSync(join(dataDir, name), { throwIfNoEntry: false }));
  // A backup of a stopped node leaves an empty write-ahead log.
  return stats.map((file) => (file?.size ? `${file.ino} ${file.size} ${file.mtimeMs}` : "")).join();
}
