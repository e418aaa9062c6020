/**
 * Runs the merge functions of users, each file in a process of its own, with limits on time, memory and results.
 *
 * If a merge fails, takes too long or has to wait too long, the caller gets no merged value, and clients get the
 * siblings.
 */

import { pathToFileURL } from "node:url";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import type { Content } from "../../core/crdt/lattice.js";
import type { Log, Meter } from "../../core/ports.js";
import { UserCodeThread } from "../../machine/system/user-code-thread.js";
import { backoffBoundMs } from "../../util/backoff.js";
import { startMergeProcess } from "./merge-process.js";
import type { MergeRequest, TimedReply, TimedRequest } from "./messages.js";

interface MergerHost {
  readonly limits: Pick<Limits, "mergeMsMax" | "mergesPendingMax" | "mergeHeapBytesMax" | "valueBytesMax">;
  readonly meter: Meter;
  readonly log: Log;
}

type OnMerged = (content: Content | undefined) => void;

interface MergeCall {
  readonly order: MergeRequest;
  readonly onMerged: OnMerged;
  /** When the call was queued, by `queueClockMs`. */
  readonly queuedMs: number;
  /** Ends the wait for a process that is still starting. */
  readonly timer: NodeJS.Timeout;
}

type Result = "merged" | "failed" | "timeout" | "busy";

const START_MS_MAX = 10_000;
/** The process holds the function to `mergeMsMax`. If it is silent for so much longer, it stands still itself. */
const SILENCE_MS_MAX = 5000;
const BACKOFF = { backoffMs: 100, backoffMsMax: 10_000 };
const WARNING_INTERVAL_MS = 10_000;

/**
 * One merge function and its thread. It merges one key at a time; further calls wait in a queue.
 *
 * The time that siblings spend in the pipe does not count as waiting, because for large ones it is several times the
 * function's own. It is only known from the reply, so that is when calls are ended that have waited too long.
 *
 * A call that takes too long ends the thread, because nothing else can stop an endless loop. A new thread is started
 * after a pause, which doubles as long as the function fails. Otherwise a function that always hangs would cost a
 * thread for each read.
 */
class Merger {
  private readonly thread = new UserCodeThread<TimedRequest, TimedReply>(
    (listener) =>
      startMergeProcess(
        { url: pathToFileURL(this.file).href, heapBytesMax: this.host.limits.mergeHeapBytesMax },
        listener,
      ),
    {
      onMessage: (message) => this.onMessage(message),
      onBroken: (reason, isLate) => this.onBroken(isLate ? "timeout" : "failed", `${this.file}: ${reason}`),
    },
  );
  /** Whether the last attempt to start a thread gave one. */
  private couldStart = true;
  private running: MergeCall | undefined;
  private readonly queue: MergeCall[] = [];
  /** The time that all merges so far have spent in the pipe. */
  private transitMs = 0;
  /** The pause before the next start. */
  private startTimer: NodeJS.Timeout | undefined;
  private restarts = 0;
  private warnedMs = Number.NEGATIVE_INFINITY;
  private onOpened: ((refusal?: string) => void) | undefined;

  constructor(
    private readonly host: MergerHost,
    private readonly file: string,
  ) {}

  /** Starts the thread. `onOpened` is called once; if the file has no merge function, it gets the place and reason. */
  open(onOpened: (refusal?: string) => void): void {
    this.onOpened = onOpened;
    this.start();
  }

  /** Queues a merge. `onMerged` is called once, with undefined if there is no merged value. */
  merge(order: MergeRequest, onMerged: OnMerged): void {
    const { limits } = this.host;
    if (!this.thread.isStarted || this.queue.length >= limits.mergesPendingMax) return this.end(onMerged, "busy");
    const timer = setTimeout(() => this.running === undefined && this.onWaited(call), limits.mergeMsMax);
    const call: MergeCall = { order, onMerged, queuedMs: this.queueClockMs(), timer };
    this.queue.push(call);
    this.next();
  }

  close(): void {
    clearTimeout(this.startTimer);
    this.thread.stop();
    this.onOpened = undefined;
    for (const call of [...this.takeRunning(), ...this.queue.splice(0)]) this.endCall(call, "busy");
  }

  private start(): void {
    const isStarted = this.thread.start();
    // The operator has to hear at once that there is no new thread, though the end of the last one was just logged.
    if (!isStarted && this.couldStart) this.warnedMs = Number.NEGATIVE_INFINITY;
    this.couldStart = isStarted;
    if (!isStarted) return;
    this.thread.expectMessage(START_MS_MAX, `loading it took longer than ${START_MS_MAX / 1000} s`);
  }

  private onMessage(message: TimedReply): void {
    if (message.kind === "late") {
      const { mergeMsMax } = this.host.limits;
      const reason = `no answer in ${mergeMsMax} ms (mergeMsMax); its thread is ended`;
      return this.onBroken("timeout", `${this.file}: ${reason}`);
    }
    const [call] = this.takeRunning();
    if (call === undefined) {
      if (message.kind === "failed") return this.onBroken("failed", message.sentence);
      this.thread.unref();
      this.reportOpened();
      return this.next();
    }
    this.restarts = 0;
    if (message.kind === "failed") this.warn(message.sentence);
    const content = message.kind === "merged" ? this.withinLimit(message.content) : undefined;
    this.transitMs += message.transitMs ?? 0;
    const overdue = this.takeOverdue();
    this.next();
    this.endCall(call, content === undefined ? "failed" : "merged", content);
    for (const each of overdue) this.endCall(each, "busy");
  }

  private queueClockMs(): number {
    return performance.now() - this.transitMs;
  }

  private takeOverdue(): MergeCall[] {
    const oldestMs = this.queueClockMs() - this.host.limits.mergeMsMax;
    const kept = this.queue.findIndex(({ queuedMs }) => queuedMs > oldestMs);
    return this.queue.splice(0, kept === -1 ? this.queue.length : kept);
  }

  private withinLimit({ contentType, value }: Content): Content | undefined {
    const { valueBytesMax } = this.host.limits;
    if (value.length <= valueBytesMax) return { contentType, value };
    this.warn(`${this.file}: it returned ${value.length} bytes; the limit is ${valueBytesMax} (valueBytesMax)`);
    return undefined;
  }

  private next(): void {
    if (!this.thread.isReady || this.running !== undefined) return;
    const call = this.queue.shift();
    if (call === undefined) return;
    clearTimeout(call.timer);
    this.running = call;
    const { mergeMsMax } = this.host.limits;
    this.thread.expectMessage(mergeMsMax + SILENCE_MS_MAX, "its process does not respond, and is ended");
    this.thread.post({ request: call.order, msMax: mergeMsMax });
  }

  /** Ends a call that has waited too long in the queue. */
  private onWaited(call: MergeCall): void {
    this.queue.splice(this.queue.indexOf(call), 1);
    this.endCall(call, "busy");
  }

  /**
   * Handles a thread that is no longer usable. While the node starts, `open` reports this; later, a new thread is
   * started.
   */
  private onBroken(result: Result, sentence: string): void {
    const [call] = this.takeRunning();
    this.thread.stop();
    if (this.onOpened !== undefined) {
      this.reportOpened(sentence);
    } else {
      this.warn(sentence);
      this.startTimer = setTimeout(() => this.start(), backoffBoundMs(this.restarts++, BACKOFF)).unref();
    }
    const waiting = this.queue.splice(0);
    if (call !== undefined) this.endCall(call, result);
    for (const each of waiting) this.endCall(each, "busy");
  }

  private reportOpened(refusal?: string): void {
    const { onOpened } = this;
    this.onOpened = undefined;
    onOpened?.(refusal);
  }

  private takeRunning(): MergeCall[] {
    const calls = this.running === undefined ? [] : [this.running];
    this.running = undefined;
    return calls;
  }

  private endCall({ timer, onMerged }: MergeCall, result: Result, content?: Content): void {
    clearTimeout(timer);
    this.end(onMerged, result, content);
  }

  private end(onMerged: OnMerged, result: Result, content?: Content): void {
    this.host.meter.count("murmur_user_merges_total", { result });
    onMerged(content);
  }

  /** Logs at most one warning in `WARNING_INTERVAL_MS`. The metric `murmur_user_merges_total` counts all failures. */
  private warn(sentence: string): void {
    const nowMs = performance.now();
    if (nowMs - this.warnedMs < WARNING_INTERVAL_MS) return;
    this.warnedMs = nowMs;
    this.host.log.warn(`a merge function failed, and clients get the siblings: ${sentence}`);
  }
}

/** A file without a merge function. `sentence` says where and why. */
export interface MergeRefusal {
  readonly file: string;
  readonly sentence: string;
}

/** The merge functions of all buckets: one process for each file, even if several buckets use it. */
export class Mergers {
  private readonly byFile = new Map<string, Merger>();

  constructor(
    private readonly config: Pick<ClusterConfig, "buckets" | "defaults">,
    host: MergerHost,
  ) {
    for (const { mergeFile } of [...config.buckets.values(), config.defaults]) {
      if (mergeFile !== undefined) this.byFile.set(mergeFile, new Merger(host, mergeFile));
    }
  }

  /** Starts all threads. `onOpened` is called once, with the files that are refused. */
  open(onOpened: (refusals: readonly MergeRefusal[]) => void): void {
    let left = this.byFile.size;
    const refusals: MergeRefusal[] = [];
    if (left === 0) return onOpened(refusals);
    for (const [file, merger] of this.byFile) {
      merger.open((sentence) => {
        if (sentence !== undefined) refusals.push({ file, sentence });
        left--;
        if (left === 0) onOpened(refusals);
      });
    }
  }

  /**
   * Merges the siblings of a key. `onMerged` is called once, possibly before this method returns, and with undefined if
   * there is no merged value.
   */
  merge(bucket: string, key: string, contents: readonly Content[], onMerged: (content?: Content) => void): void {
    const { mergeFile } = this.config.buckets.get(bucket) ?? this.config.defaults;
    const merger = mergeFile === undefined ? undefined : this.byFile.get(mergeFile);
    if (merger === undefined) onMerged();
    else
      merger.merge(
        { bucket, key, contents: contents.map(({ contentType, value }) => ({ contentType, value })) },
        onMerged,
      );
  }

  close(): void {
    for (const merger of this.byFile.values()) merger.close();
  }
}
