/**
 * Runs the copies of several nodes side by side, each in a thread, and as many at a time as there are processors.
 *
 * The snapshots of all stores are opened before the first row is copied. Rows move between nodes when the layout
 * changes, so a store that was opened only in its turn could have dropped rows that an earlier one did not have yet.
 */
import { rmSync } from "node:fs";
import { availableParallelism, constants, getPriority, setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import type { CopyCounts } from "./backup-rows.js";

export interface Job {
  /** The store to back up, or undefined if the files are to be restored. */
  readonly store: string | undefined;
  /** Backup files, the oldest first. */
  readonly files: readonly string[];
  /** The new file. */
  readonly target: string;
}

export type JobResult = (CopyCounts & { readonly bytes: number }) | { readonly error: string };

/** What a thread is started with. After it has opened its snapshot, it waits until `turn[0]` is no longer 0. */
export interface ThreadData {
  readonly job: Job;
  readonly turn: Int32Array;
}

/** The message of a thread that has opened its snapshot. Its only other message is the result. */
export const SNAPSHOT_OPEN = "snapshot-open";

const WORKER_FILE = new URL("./backup-worker.js", import.meta.url);

/** Runs all jobs, and returns their results in the same order. Tests give a `workerFile` that fails. */
export async function runJobs(jobs: readonly Job[], workerFile: URL = WORKER_FILE): Promise<JobResult[]> {
  // A restore has no snapshot to open, so its thread is started only in its turn.
  const early = jobs.map((job) => (job.store === undefined ? undefined : startThread(job, workerFile)));
  await Promise.all(early.map((thread) => thread?.opened));
  const results: JobResult[] = [];
  const left = jobs.entries();
  const runLeft = async () => {
    for (const [index, job] of left) {
      const result = await (early[index] ?? startThread(job, workerFile)).copy();
      if ("error" in result) for (const suffix of ["", "-journal"]) rmSync(job.target + suffix, { force: true });
      results[index] = result;
    }
  };
  await Promise.all(Array.from({ length: Math.min(jobs.length, availableParallelism()) }, runLeft));
  return results;
}

interface Thread {
  /** Resolves when the snapshot is open, or the job has failed. */
  readonly opened: Promise<unknown>;
  copy(): Promise<JobResult>;
}

function startThread(job: Job, workerFile: URL): Thread {
  const turn = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  let worker: Worker;
  try {
    worker = new Worker(workerFile, { workerData: { job, turn } satisfies ThreadData });
  } catch (error) {
    const result = threadFailure(`cannot start (${(error as Error).message})`);
    return { opened: Promise.resolve(), copy: async () => result };
  }
  const ended = new Promise<JobResult>((resolve) => {
    let result: JobResult | undefined;
    worker.on("message", (message: JobResult | typeof SNAPSHOT_OPEN) => {
      if (message !== SNAPSHOT_OPEN) result = message;
    });
    worker.on("error", (error) => {
      result ??= threadFailure(`has failed (${String(error)})`);
    });
    worker.on("exit", (code) => resolve(result ?? threadFailure(`has ended too early, with the code ${code}`)));
  });
  return {
    opened: Promise.race([ended, new Promise((resolve) => worker.once("message", resolve))]),
    copy() {
      Atomics.store(turn, 0, 1);
      Atomics.notify(turn, 0);
      return ended;
    },
  };
}

function threadFailure(what: string): JobResult {
  const remedy = "check the limits for threads and memory and that the package is fully installed, and run this again";
  return { error: `the thread that copies its records ${what}: ${remedy}` };
}

/** Lowers the priority of a backup's thread. The nodes on this machine serve clients, which are more urgent. */
export function lowerPriority(): void {
  const { PRIORITY_BELOW_NORMAL } = constants.priority;
  try {
    if (getPriority() < PRIORITY_BELOW_NORMAL) setPriority(PRIORITY_BELOW_NORMAL);
  } catch {
    // A sandbox may forbid the call. The backup does not need it.
  }
}
