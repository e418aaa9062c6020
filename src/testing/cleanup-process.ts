/**
 * The cleanup process of a test cluster. When the process of the test ends, for any reason, it kills the remaining
 * nodes, deletes their folder and ends. It is needed because a killed test cannot clean up, and a paused node does not
 * notice.
 */
import { rmSync } from "node:fs";

/** The message of the test: the processes to kill at the end. It replaces the previous one. */
export interface Watched {
  readonly pids: readonly number[];
}

const [folder] = process.argv.slice(2);
let pids: readonly number[] = [];

function finish(): void {
  for (const pid of pids) {
    try {
      process.kill(pid, "SIGKILL");
    } catch {
      // The process has already ended.
    }
  }
  // Killed processes may keep their files open for a moment.
  if (folder !== undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 50 });
  process.exit(0);
}

process.on("message", (message) => {
  pids = (message as Watched).pids;
});
process.once("disconnect", finish);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => {});
if (process.connected) process.send?.("listening", undefined, undefined, () => {});
else finish();
