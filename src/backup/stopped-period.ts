/**
 * Finds out whether a node was stopped during its backup, and since when.
 */
import { existsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { StoppedPeriod } from "../core/membership/restored-backup.js";
import { connect } from "../machine/storage/open.js";

/** Returns null if a node runs on the store, or has changed it since `sinceMs`, or if that cannot be told. */
export function stoppedPeriodOf(store: string, sinceMs: number): StoppedPeriod | null {
  const lockFile = join(dirname(store), "lock.db");
  try {
    // The read fails while a node has the lock. A node that starts just now waits for the end of the read.
    using lock = existsSync(lockFile) ? connect(lockFile) : undefined;
    lock?.pragma("schema_version");
    const toMs = Date.now();

    // A backup of a stopped node leaves an empty write-ahead log.
    const logs = ["-wal", "-redo"].map((suffix) => statSync(store + suffix, { throwIfNoEntry: false }));
    const fromMs = Math.floor(Math.max(statSync(store).mtimeMs, ...logs.map((log) => (log?.size ? log.mtimeMs : 0))));
    return fromMs <= sinceMs ? { fromMs, toMs } : null;
  } catch {
    return null;
  }
}
