/**
 * Tells a sync that waits for a thread from one that waits for the disk.
 *
 * An embedded node shares the thread pool of Node.js with its application, which may fill it with hashes or lookups.
 * The pool starts its jobs in order. So once a later job has ended, the sync has a thread.
 */
import { randomFill } from "node:crypto";
import type { Log } from "../../core/ports.js";
import { STALLED_SYNC_MS } from "./sync-watch.js";

const WARNING_PAUSE_MS = 60_000;

/** The smallest job that goes through the pool, and touches no disk. */
function passPool(onPassed: () => void): void {
  randomFill(new Uint8Array(1), onPassed);
}

export class PoolProbe {
  private probe = { job: -1, sentMs: 0, hasPassed: false };
  private warnedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly log?: Log,
    private readonly send: (onPassed: () => void) => void = passPool,
  ) {}

  /** Whether the job with this number is known to have a thread. The first call for a job begins to find that out. */
  hasThread(job: number, nowMs: number): boolean {
    if (this.probe.job !== job) {
      const probe = { job, sentMs: nowMs, hasPassed: false };
      this.probe = probe;
      this.send(() => {
        probe.hasPassed = true;
      });
    }
    if (!this.probe.hasPassed) this.warnIfStalled(nowMs);
    return this.probe.hasPassed;
  }

  private warnIfStalled(nowMs: number): void {
    const waitedMs = Math.round(nowMs - this.probe.sentMs);
    if (waitedMs < STALLED_SYNC_MS || nowMs - this.warnedMs < WARNING_PAUSE_MS) return;
    this.warnedMs = nowMs;
    this.log?.warn(
      "writes wait for a thread, because the thread pool of Node.js is busy: run fewer hashes, lookups and file operations at once in this process than UV_THREADPOOL_SIZE (default 4), or run the node in a process of its own",
      { waitedMs },
    );
  }
}
