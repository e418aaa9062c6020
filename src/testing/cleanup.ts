/**
 * Starts and controls the cleanup process of a test cluster (cleanup-process.ts).
 */
import { join } from "node:path";
import type { Watched } from "./cleanup-process.js";
import { Forked, processFiles } from "./processes.js";

export class CleanupProcess {
  /** Resolves when the cleanup process listens. What `watch` has sent before is lost if this process ends first. */
  readonly listening: Promise<unknown>;
  private readonly forked: Forked;

  /** `folder` is deleted at the end. Without it, only processes are killed. */
  constructor(folder?: string) {
    const argv = folder === undefined ? [] : [folder];
    this.forked = new Forked(join(processFiles.folder, "cleanup-process.js"), argv, { detached: true });
    this.forked.unref();
    this.listening = this.forked.firstMessage((message) => message === "listening");
  }

  /** Sets the processes to kill when the test ends, and further folders to delete. */
  watch(pids: readonly number[], folders: readonly string[] = []): void {
    this.forked.send({ pids, folders } satisfies Watched);
  }

  /** Ends the cleanup process, because nothing is left to clean up. */
  dismiss(): Promise<void> {
    return this.forked.kill();
  }
}
