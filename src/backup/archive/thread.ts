/**
 * Sends one file at a time to the archive's thread, and starts that thread again if it has ended.
 */
import type { Worker } from "node:worker_threads";
import { hasField } from "../../machine/system/own-messages.js";
import { ThreadFile } from "../../machine/system/threads.js";
import type { FolderOptions, WriteRequest, WriteResponse } from "./folder.js";

const THREAD = new ThreadFile(new URL("./worker.js", import.meta.url), hasField("written"));
const HUNG_MS = 3000;
/** Shells and containers report this code for a process that SIGKILL has ended. */
const KILLED_EXIT_CODE = 137;

/** What the thread is doing. It lies in shared memory, because an exiting process gets no more messages. */
export const PHASE = { idle: 0, writing: 1, exiting: 2 } as const;

export interface ThreadData extends FolderOptions {
  readonly phase: Int32Array;
}

/** A response may be empty, so it is wrapped to be told from the messages of others. */
export interface ThreadMessage {
  readonly written: WriteResponse;
}

export class ArchiveThread {
  private readonly phase = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  private worker: Worker | undefined;
  private pending: { readonly sentMs: number; readonly done: (response: WriteResponse) => void } | undefined;

  constructor(private readonly options: FolderOptions) {}

  get isHung(): boolean {
    return this.pending !== undefined && performance.now() - this.pending.sentMs > HUNG_MS;
  }

  write(request: WriteRequest, done: (response: WriteResponse) => void): void {
    this.pending = { sentMs: performance.now(), done };
    process.on("exit", this.killIfHung);
    const onEnd = (error: string) => {
      this.worker = undefined;
      this.onResponse({ error });
    };
    const workerData: ThreadData = { ...this.options, phase: this.phase };
    const onMessage = ({ written }: ThreadMessage) => this.onResponse(written);
    this.worker ??= THREAD.start({ workerData }, { onMessage, onEnd });
    this.worker?.postMessage(request);
  }

  close(): void {
    void this.worker?.terminate();
    this.worker?.unref();
  }

  private readonly onResponse = (response: WriteResponse): void => {
    const { pending } = this;
    this.pending = undefined;
    process.off("exit", this.killIfHung);
    pending?.done(response);
  };

  /** An exiting process waits for its threads, so one that is stuck in a system call would keep it for ever. */
  private readonly killIfHung = (): void => {
    Atomics.compareExchange(this.phase, 0, PHASE.idle, PHASE.exiting);
    if (Atomics.wait(this.phase, 0, PHASE.writing, this.isHung ? 0 : HUNG_MS) === "timed-out") killProcess();
  };
}

function killProcess(): void {
  process.kill(process.pid, "SIGKILL");

  // Process 1 of a container ignores its own signals. Its threads end when another program takes its place. An abort
  // ends it too, but may dump core.
  try {
    process.execve?.(process.execPath, [process.execPath, "--eval", `process.exit(${KILLED_EXIT_CODE})`], {});
  } finally {
    process.abort();
  }
}
