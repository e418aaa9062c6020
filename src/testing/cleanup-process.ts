/**
 * The cleanup process of a test cluster. When the process of the test ends, for any reason, it kills the remaining
 * nodes, deletes their folder and ends. It is needed because a killed test cannot clean up, and a paused node does not
 * notice.
 */
import { rmSync } from "node:fs";

/** The message of the test: the processes to kill and the folders to delete at the end. It replaces the previous one. */
export interface Watched {
  readonly pids: readonly number[];
  readonly folders: readonly string[];
}

let watched: Watched = { pids: [], folders: [] };

function finish(): void {
  for (const pid of watched.pids) {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // The process has already ended.
    }
  }
  // Killed processes may keep their files open for a moment.
  for (const folder of [...process.argv.slice(2), ...watched.folders])
    rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 50 });
  process.exit(0);
}

process.on("message", (message) => {
  watched = message as Watched;
});
process.once("disconnect", finish);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => {});
if (process.connected) process.send?.("listening", undefined, undefined, () => {});
else finish();
