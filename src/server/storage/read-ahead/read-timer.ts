/**
 * Measures how long reads wait for the disk.
 *
 * On a busy machine any read may be slow, and a thread that the disk has woken may wait much longer for a core than it
 * did for the disk. More threads would make that worse. So a slow read counts only if the process has read from a disk,
 * and without its time in the run queue, which Linux reports.
 */
import { openSync, readSync } from "node:fs";

/** What a cached read takes at most: for itself, for each row, and for each byte. */
const QUICK_MS = 0.25;
const ROW_MS = 0.02;
const BYTE_MS = 2e-6;
/** Asking for the time in the run queue takes a system call, so that is done only for so long after a slow read. */
const WATCH_MS = 2000;
/** Quick reads in a row share that call. At worst, a slow read after them then seems shorter by this time. */
const SHARED_MS = 0.5;

/** The system's counters, which only rise. */
export interface Counters {
  nowMs(): number;
  /** The blocks that this process has read from disks. */
  blocksRead(): number;
  /** How long this thread has waited for a core. It stays 0 where the system does not tell. */
  queuedMs(): number;
}

const SYSTEM: Counters = {
  nowMs: () => performance.now(),
  blocksRead: () => process.resourceUsage().fsRead,
  queuedMs,
};

/** Times one read after the other. The first slow read after a quiet time does not count: it only begins the watch. */
export class ReadTimer {
  private startedMs = 0;
  private queuedAtStartMs: number | undefined;
  private askedMs = 0;
  private blocksRead = 0;
  private watchUntilMs = 0;

  constructor(private readonly counters: Counters = SYSTEM) {}

  start(): void {
    const { counters } = this;
    const isWatching = this.startedMs < this.watchUntilMs;
    if (!isWatching) this.queuedAtStartMs = undefined;
    else if (this.queuedAtStartMs === undefined || counters.nowMs() - this.askedMs > SHARED_MS) {
      this.askedMs = counters.nowMs();
      this.queuedAtStartMs = counters.queuedMs();
    }
    // A thread often loses its core at the end of a system call, so the clock is read last here, and first in `stop`.
    this.startedMs = counters.nowMs();
  }

  /** Returns how long the read has waited for the disk, given what it has found. */
  stop(rows: number, bytes: number): number {
    const { counters, queuedAtStartMs, blocksRead } = this;
    const nowMs = counters.nowMs();
    const tookMs = nowMs - this.startedMs;
    const quickMs = QUICK_MS + rows * ROW_MS + bytes * BYTE_MS;
    if (tookMs < quickMs) return 0;
    const waitedMs = queuedAtStartMs === undefined ? tookMs : tookMs - (counters.queuedMs() - queuedAtStartMs);
    this.blocksRead = counters.blocksRead();
    if (waitedMs < quickMs || this.blocksRead === blocksRead) return 0;
    this.watchUntilMs = nowMs + WATCH_MS;
    return queuedAtStartMs === undefined ? 0 : waitedMs;
  }
}

/** This file has three numbers, of which the second is the nanoseconds in the run queue. It stays open with its thread. */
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
