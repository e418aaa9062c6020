/**
 * Reading ahead: while the disk is slow, a thread reads an entry first, so that the event loop finds its pages cached.
 *
 * SQLite waits for the disk in the thread that asks, one page at a time. On the event loop that holds up every other
 * request. Threads wait side by side instead. What they read is thrown away, so the core stays synchronous, and nothing
 * that a thread does or fails to do can change a response.
 *
 * The way through a thread costs more than a cached read. So it is taken only while reads are found to wait for the disk,
 * and never for keys that were read lately. Threads start one at a time, get no work while reads are quick, and then end.
 *
 * The event loop still waits for the first slow reads, for rare ones among many quick ones, for the neighbouring pages
 * that a write changes, and for the records of hints and of partitions that have moved away.
 */
import type { Worker } from "node:worker_threads";
import type { Log, Meter, Read } from "../../../core/ports.js";
import { bytesToMapKey } from "../../../util/bytes.js";
import { isNumber } from "../../system/own-messages.js";
import { ThreadFile } from "../../system/threads.js";
import { checkSameSqlite } from "../sqlite-library.js";
import { DiskWaits, RecentKeys } from "./slow-reads.js";
import type { ThreadData, ThreadOrder, ThreadRead } from "./worker.js";

/** The most reads in one message to a thread. Messages cost time, but each of these reads waits for the others. */
const ORDER_READS_MAX = 8;
/** When keys that count as cached have waited so long within a second, the page cache has lost them. */
const LOST_MS = 100;
/** After a thread has failed, no other one starts for so long. */
const RETRY_MS = 60_000;

export const THREAD: ThreadFile = new ThreadFile(new URL("./worker.js", import.meta.url), isNumber, checkSameSqlite);

/** A caller that waits for some reads. */
interface Waiter {
  left: number;
  readonly onCached: () => void;
}

interface Job {
  readonly read: Read;
  readonly waiter: Waiter;
}

interface Thread {
  /** The worker is undefined if it could not start. Its end is then about to be reported. */
  readonly worker: Worker | undefined;
  /** What the thread reads now; undefined while it starts. */
  jobs: readonly Job[] | undefined;
}

export interface ReadAheadOptions extends ThreadData {
  readonly threadsMax: number;
  readonly log?: Log | undefined;
  readonly meter?: Meter | undefined;
}

export class ReadAhead {
  private readonly recent = new RecentKeys();
  /**
   * Gets and scans are judged separately, because background scans of a large store are always slow, even while all
   * keys of clients are cached.
   */
  private readonly gets = new DiskWaits(() => this.dispatch());
  private readonly scans = new DiskWaits(() => this.dispatch());
  private readonly lost = { sinceMs: 0, waitedMs: 0 };
  private readonly queue: Job[] = [];
  private readonly threads = new Set<Thread>();
  /** The number of threads that have not exited yet, including those that were told to exit. */
  private running = 0;
  private threadsMax: number;
  private retry: NodeJS.Timeout | undefined;
  private isPaused = false;
  private onEnded: (() => void) | undefined;

  constructor(private readonly options: ReadAheadOptions) {
    this.threadsMax = options.threadsMax;
  }

  /** See `Storage.isSlow`. */
  isSlow(read?: Read): boolean {
    const isOn = (this.gets.areLong || this.scans.areLong) && this.threadsMax > 0 && !this.isPaused;
    if (!isOn || read === undefined) return isOn;
    return (this.gets.areLong || !(read instanceof Uint8Array)) && !this.recent.has(keyOf(read));
  }

  /** Notes that the event loop has read this key, and how long it waited for the disk. */
  onGet(key: Uint8Array, waitedMs: number): void {
    if (!this.recent.add(key)) this.gets.add(1, waitedMs);
    else if (waitedMs > 0) this.onLost(waitedMs);
  }

  /** The same for keys that were read together. The wait is put down to those that were not read lately, if there are any. */
  onGets(keys: readonly Uint8Array[], waitedMs: number): void {
    let unread = 0;
    for (const key of keys) if (!this.recent.add(key)) unread++;
    if (unread > 0) this.gets.add(unread, waitedMs);
    else if (waitedMs > 0) this.onLost(waitedMs);
  }

  /** Notes that the event loop has scanned from this key on, and how long it waited for the disk. */
  onScan(from: Uint8Array, waitedMs: number): void {
    this.scans.add(1, waitedMs);
    if (waitedMs > 0 && this.recent.has(from)) this.onLost(waitedMs);
  }

  /** See `Storage.readAhead`. */
  read(reads: readonly Read[], onCached: () => void): boolean {
    if (!this.isSlow()) return false;
    const waiter = { left: 0, onCached };
    for (const read of reads) {
      if (!this.isSlow(read)) continue;
      waiter.left++;
      this.queue.push({ read, waiter });
    }
    if (waiter.left > 0) this.dispatch();
    return waiter.left > 0;
  }

  /** Ends all threads, so that the files can be closed. Nothing is read ahead until `resume` is called. */
  pause(onEnded: (resume: () => void) => void): void {
    this.isPaused = true;
    this.onEnded = () =>
      onEnded(() => {
        this.isPaused = false;
      });
    this.dispatch();
    this.checkEnded();
  }

  private onLost(waitedMs: number): void {
    const { lost } = this;
    const nowMs = performance.now();
    if (nowMs - lost.sinceMs > 1000) Object.assign(lost, { sinceMs: nowMs, waitedMs: 0 });
    lost.waitedMs += waitedMs;
    if (lost.waitedMs < LOST_MS) return;
    lost.waitedMs = 0;
    this.recent.clear();
  }

  /** Gives idle threads work or ends them, and starts one more if work is left. */
  private dispatch(): void {
    const { queue, threads } = this;
    if (!this.isSlow() && queue.length > 0) {
      const jobs = queue.splice(0);
      setImmediate(() => finish(jobs));
    }
    const keepsThreads = (this.gets.wereLongLately || this.scans.wereLongLately) && !this.isPaused;
    let isStarting = false;
    for (const thread of threads) {
      if (thread.jobs === undefined) isStarting = true;
      else if (thread.jobs.length > 0) continue;
      else if (!keepsThreads) this.dismiss(thread);
      else if (queue.length > 0) this.order(thread);
    }
    if (queue.length > 0 && !isStarting && threads.size < this.threadsMax) this.start();
  }

  private order(thread: Thread): void {
    const { queue } = this;
    const most = Math.min(ORDER_READS_MAX, Math.ceil(queue.length / this.threadsMax));
    // A scan may take a thousand times as long as a get, so it goes alone.
    let count = 1;
    while (count < most && isGet(queue[0]) && isGet(queue[count])) count++;
    thread.jobs = queue.splice(0, count);
    thread.worker?.postMessage(thread.jobs.map(({ read }) => asText(read)) satisfies ThreadOrder);
  }

  private dismiss(thread: Thread): void {
    this.threads.delete(thread);
    thread.worker?.postMessage("end" satisfies ThreadOrder);
  }

  private start(): void {
    const { file, gate } = this.options;
    const workerData: ThreadData = { file, gate };
    const worker = THREAD.start<number>(
      { workerData },
      { onMessage: (waitedMs) => this.onRead(thread, waitedMs), onEnd: (reason) => this.onEnd(thread, reason) },
    );
    const thread: Thread = { worker, jobs: undefined };
    this.threads.add(thread);
    this.running++;
  }

  private onEnd(thread: Thread, reason: string): void {
    this.running--;
    // A thread that was dismissed has left the set already.
    if (this.threads.delete(thread)) this.onFailed(thread, reason);
    this.checkEnded();
  }

  /** Goes on with the threads that are left, or without any. The event loop reads what the failed one was to read. */
  private onFailed(thread: Thread, reason: string): void {
    const { log, threadsMax } = this.options;
    this.threadsMax = this.threads.size;
    if (this.retry === undefined) {
      log?.warn("a thread that reads ahead has failed: for a minute, fewer reads wait for the disk side by side", {
        error: reason,
      });
      this.retry = setTimeout(() => {
        this.retry = undefined;
        this.threadsMax = threadsMax;
      }, RETRY_MS).unref();
    }
    this.onRead(thread, 0);
  }

  private onRead(thread: Thread, waitedMs: number): void {
    const jobs = thread.jobs ?? [];
    thread.jobs = [];
    if (jobs.length > 0) (isGet(jobs[0]) ? this.gets : this.scans).add(jobs.length, waitedMs);
    this.options.meter?.count("murmur_reads_ahead_total", {}, jobs.length);
    for (const { read } of jobs) this.recent.add(keyOf(read));
    this.dispatch();
    finish(jobs);
  }

  private checkEnded(): void {
    const { onEnded } = this;
    if (onEnded === undefined || this.running > 0) return;
    this.onEnded = undefined;
    onEnded();
  }
}

function finish(jobs: readonly Job[]): void {
  for (const { waiter } of jobs) if (--waiter.left === 0) waiter.onCached();
}

function isGet(job: Job | undefined): boolean {
  return job?.read instanceof Uint8Array;
}

function keyOf(read: Read): Uint8Array {
  if (read instanceof Uint8Array) return read;
  return read.order === "descending" ? read.to : read.from;
}

/** Keys go to a thread as text. Of a view of bytes, all the memory under it would be copied. */
function asText(read: Read): ThreadRead {
  if (read instanceof Uint8Array) return bytesToMapKey(read);
  const { from, to, rowsMax, bytesMax, order } = read;
  return { from: bytesToMapKey(from), to: bytesToMapKey(to), rowsMax, bytesMax, order };
}
