/**
 * Measures how long reads wait for the disk, so that a store uses threads to read ahead only while they help.
 *
 * A read is slow either because it waits for the disk, or because its thread waits for a CPU on a busy machine. More
 * threads help in the first case, and do harm in the second. The timer tells the cases apart in two ways:
 *
 *   - A slow read counts only if the process has read blocks from a disk since the previous slow read.
 *   - The time that the thread has spent in the run queue, where it waits for a CPU, is subtracted.
 *
 * Sampling the time in the run queue costs a system call before the read, which cached reads should not pay. So the
 * timer samples only after it has seen a slow read. That first slow read has no sample, and therefore does not count.
 */
import { openSync, readSync } from "node:fs";

/** A read from the cache takes at most a base time, plus a time for each entry and each byte that it returns. */
const CACHED_BASE_MS = 0.25;
const CACHED_ENTRY_MS = 0.02;
const CACHED_BYTE_MS = 2e-6;
/** The timer goes on sampling for this long after the last read that has waited for the disk. */
const SAMPLING_MS = 2000;
/** Consecutive reads reuse a sample up to this age. At worst, a wait for the disk then seems shorter by as much. */
const SAMPLE_AGE_MS_MAX = 0.5;

/** The system's counters, which only rise. */
export interface Counters {
  nowMs(): number;
  /** The blocks that this process has read from disks. */
  blocksRead(): number;
  /** How long this thread has waited for a CPU. It stays 0 on systems other than Linux. */
  queuedMs(): number;
}

const SYSTEM: Counters = {
  nowMs: () => performance.now(),
  blocksRead: () => process.resourceUsage().fsRead,
  queuedMs,
};

/** Times one read at a time: call `start` before the read, and `stop` after it. */
export class ReadTimer {
  private startedMs = 0;
  /** The sample of `Counters.queuedMs` from before the read, or undefined while the timer is not sampling. */
  private queuedAtStartMs: number | undefined;
  private sampledAtMs = 0;
  private samplingUntilMs = 0;
  /** The value of `Counters.blocksRead` after the previous slow read. */
  private blocksRead = 0;

  constructor(private readonly counters: Counters = SYSTEM) {}

  start(): void {
    const { counters } = this;
    // The start of the previous read stands in for the present time, which saves a call of the clock.
    const isSampling = this.startedMs < this.samplingUntilMs;
    if (!isSampling) this.queuedAtStartMs = undefined;
    else if (this.queuedAtStartMs === undefined || counters.nowMs() - this.sampledAtMs > SAMPLE_AGE_MS_MAX) {
      this.sampledAtMs = counters.nowMs();
      this.queuedAtStartMs = counters.queuedMs();
    }

    // A thread often loses its CPU at the end of a system call, so the clock is read last here, and first in `stop`.
    this.startedMs = counters.nowMs();
  }

  /**
   * Takes the size of the read's result. Returns how long the read has waited for the disk, or 0 if it does not count.
   */
  stop(entries: number, bytes: number): number {
    const { counters, queuedAtStartMs, blocksRead: blocksBefore } = this;
    const nowMs = counters.nowMs();
    const tookMs = nowMs - this.startedMs;
    const cachedMsMax = CACHED_BASE_MS + entries * CACHED_ENTRY_MS + bytes * CACHED_BYTE_MS;
    if (tookMs < cachedMsMax) return 0;

    const hasSample = queuedAtStartMs !== undefined;
    const diskMs = hasSample ? tookMs - (counters.queuedMs() - queuedAtStartMs) : tookMs;
    this.blocksRead = counters.blocksRead();
    const hasWaitedForDisk = diskMs >= cachedMsMax && this.blocksRead !== blocksBefore;
    if (!hasWaitedForDisk) return 0;

    this.samplingUntilMs = nowMs + SAMPLING_MS;
    return hasSample ? diskMs : 0;
  }
}

/**
 * The second number in this file of Linux is the thread's time in the run queue, in nanoseconds. The file stays open.
 */
const SCHEDULER_FILE = "/proc/thread-self/schedstat";
const line = Buffer.alloc(64);
let schedulerFile: number | "missing" | undefined;

function queuedMs(): number {
  if (schedulerFile === "missing") return 0;
  try {
    schedulerFile ??= openSync(SCHEDULER_FILE, "r");
    const text = line.toString("latin1", 0, readSync(schedulerFile, line, 0, line.length, 0));
    return Number.parseInt(text.slice(text.indexOf(" ")), 10) / 1e6 || 0;
  } catch {
    schedulerFile = "missing";
    return 0;
  }
}
