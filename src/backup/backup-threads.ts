/**
 * Runs the copies of several nodes side by side, each in a thread, and as many at a time as there are processors.
 *
 * The snapshots of all stores are opened before the first record is copied. Records move between nodes when the layout
 * changes, so a store that was opened only for its own copy could have dropped records that an earlier one did not have
 * yet.
 */
import { rmSync } from "node:fs";
import { availableParallelism, constants, getPriority, setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import { hasField, nextOwnMessage, onOwnMessage } from "../machine/system/own-messages.js";
import type { CopyCounts, CopyPlan } from "./backup-entries.js";
import type { NodeBackup } from "./backup-folder.js";

export interface Copied extends CopyCounts, Pick<NodeBackup, "incarnation" | "mark"> {
  /** What is wrong with the redo log of a store that was backed up. */
  readonly logFault?: string | undefined;
}

export type JobResult = (Copied & Pick<NodeBackup, "bytes">) | { readonly error: string };

/**
 * What a thread is started with. Before it opens its snapshot, and again before it copies, it posts `WAITING` and waits
 * until `turn[0]` rises. By the second time it has been sent its `CopyPlan`. Its only other message is the result.
 */
export interface ThreadData {
  /** The store to back up, or undefined if the files are to be restored. */
  readonly store: string | undefined;
  /** What the thread may do. */
  readonly turn: Int32Array;
  /** The thread counts the steps of its copy here. */
  readonly steps: Int32Array;
}

export const WAITING = "waiting";

const WORKER_FILE = new URL("./backup-worker.js", import.meta.url);

/** The threads of one backup. They are started ahead, because transactions wait while `open` runs. */
export class Snapshots {
  private constructor(private readonly threads: readonly Thread[]) {}

  /** Tests give a `workerFile` that fails. */
  static async prepare(stores: readonly string[], workerFile: URL = WORKER_FILE): Promise<Snapshots> {
    return new Snapshots(await Promise.all(stores.map((store) => startThread(store, workerFile))));
  }

  /** Resolves when each snapshot is open, or has failed. */
  async open(): Promise<void> {
    await Promise.all(this.threads.map((thread) => thread.open()));
  }

  /** Copies the open snapshots. Plans and results are in the order of the stores. */
  copy(plans: readonly CopyPlan[]): Promise<JobResult[]> {
    return runJobs(plans, (plan, index) => (this.threads[index] as Thread).copy(plan));
  }

  /** A number that changes as long as a copy makes progress. */
  get steps(): number {
    return this.threads.reduce((sum, { steps }) => sum + Atomics.load(steps, 0), 0);
  }

  /** Ends the threads that still wait. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.threads.map((thread) => thread.copy(undefined)));
  }
}

/** Writes a store for each plan. A restore has no snapshot to open, so its thread is started only for its copy. */
export function restoreAll(plans: readonly CopyPlan[]): Promise<JobResult[]> {
  return runJobs(plans, async (plan) => (await startThread(undefined, WORKER_FILE)).copy(plan));
}

async function runJobs(
  plans: readonly CopyPlan[],
  run: (plan: CopyPlan, index: number) => Promise<JobResult>,
): Promise<JobResult[]> {
  const results: JobResult[] = [];
  const left = plans.entries();
  const runLeft = async () => {
    for (const [index, plan] of left) {
      const result = await run(plan, index);
      if ("error" in result) for (const suffix of ["", "-journal"]) rmSync(plan.target + suffix, { force: true });
      results[index] = result;
    }
  };
  await Promise.all(Array.from({ length: Math.min(plans.length, availableParallelism()) }, runLeft));
  return results;
}

/** The values of `ThreadData.turn`. */
export const ALLOWED = { none: 0, open: 1, copy: 2 } as const;

interface Thread {
  readonly steps: Int32Array;
  open(): Promise<unknown>;
  /** Without a plan the thread ends with an error. */
  copy(plan: CopyPlan | undefined): Promise<JobResult>;
}

/** Resolves when the thread has loaded its code, or has failed. */
async function startThread(store: string | undefined, workerFile: URL): Promise<Thread> {
  const allowed = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const steps = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  let worker: Worker;
  try {
    worker = new Worker(workerFile, { workerData: { store, turn: allowed, steps } satisfies ThreadData });
  } catch (error) {
    const fail = async () => threadFailure(`cannot start (${(error as Error).message})`);
    return { steps, open: fail, copy: fail };
  }
  const ended = new Promise<JobResult>((resolve) => {
    let result: JobResult | undefined;
    onOwnMessage(worker, hasField("rows", "error"), (message: JobResult) => {
      result = message;
    });
    worker.on("error", (error) => {
      result ??= threadFailure(`has failed (${String(error)})`);
    });
    worker.on("exit", (code) => resolve(result ?? threadFailure(`has ended too early, with the code ${code}`)));
  });
  const nextWait = () => Promise.race([ended, nextOwnMessage(worker, (message) => message === WAITING)]);
  const allow = (next: number) => {
    Atomics.store(allowed, 0, next);
    Atomics.notify(allowed, 0);
  };
  await nextWait();
  return {
    steps,
    open() {
      allow(ALLOWED.open);
      return nextWait();
    },
    copy(plan) {
      worker.postMessage(plan);
      allow(ALLOWED.copy);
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
