/**
 * Runs the copies of several nodes side by side, one thread for each processor.
 */
import { availableParallelism, constants, getPriority, setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import type { Copied } from "./backup-rows.js";

export interface Job {
  /** The store to back up; undefined: the files are restored. */
  readonly store: string | undefined;
  /** Backup files, the oldest first. */
  readonly files: readonly string[];
  /** The new file. */
  readonly target: string;
}

export type JobResult = (Copied & { readonly bytes: number }) | { readonly error: string };

/** Runs all jobs, and returns their results in the same order. */
export async function runJobs(jobs: readonly Job[]): Promise<JobResult[]> {
  const results: JobResult[] = [];
  const left = jobs.entries();
  const runLeft = async () => {
    for (const [index, job] of left) results[index] = await runJob(job);
  };
  await Promise.all(Array.from({ length: Math.min(jobs.length, availableParallelism()) }, runLeft));
  return results;
}

function runJob(job: Job): Promise<JobResult> {
  return new Promise((resolve) => {
    const worker = new Worker(new URL("./backup-worker.js", import.meta.url), { workerData: job });
    worker.on("message", resolve);
    worker.on("error", (error) => resolve({ error: String(error) }));
    worker.on("exit", () => resolve({ error: "the worker thread ended" }));
  });
}

/** Called by a backup's thread. The nodes on this machine serve clients, which are more urgent. */
export function lowerPriority(): void {
  const { PRIORITY_BELOW_NORMAL } = constants.priority;
  try {
    if (getPriority() < PRIORITY_BELOW_NORMAL) setPriority(PRIORITY_BELOW_NORMAL);
  } catch {
    // A sandbox may forbid the call. The backup does not need it.
  }
}
