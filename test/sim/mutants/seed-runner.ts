/** Runs seeds in a worker thread, so that a build can be unloaded afterwards. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Trial } from "./seed-worker.js";

/** A seed takes about a second. After this time the run hangs, which counts as an error and not as a kill. */
const SEED_MS_MAX = 300_000;

export class SeedRunner {
  private readonly worker: Worker;

  constructor(folder: string) {
    this.worker = new Worker(new URL("./seed-worker.js", import.meta.url), {
      workerData: folder,
      execArgv: ["--experimental-vm-modules", "--disable-warning=ExperimentalWarning"],
    });
  }

  /** Why the seed fails with this build; undefined if the seed passes. Run one seed at a time. */
  async failureOf(trial: Trial): Promise<string | undefined> {
    this.worker.postMessage(trial);
    const signal = AbortSignal.timeout(SEED_MS_MAX);
    const [failure] = await once(this.worker, "message", { signal }).catch((error: Error) => {
      throw new Error(`seed ${trial.seed} came to no end: ${error.message}`, { cause: error });
    });
    return failure;
  }

  async close(): Promise<void> {
    await this.worker.terminate();
  }
}
