/**
 * Node.js cannot start a thread while the working directory is deleted, as when a deployment has removed the release in
 * which the node was started. Only then does the process leave it, because the options of Node.js may name files
 * relative to it.
 */

import { realpathSync } from "node:fs";
import { isMainThread } from "node:worker_threads";

export function leaveDeletedDirectory(): void {
  try {
    // `process.cwd` would return the path that it remembers.
    realpathSync.native(".");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT" && isMainThread) process.chdir("/");
  }
}
