/**
 * Gets each pass of a checkpoint done: by a thread if there can be one, and otherwise on the event loop.
 *
 * Writes wait for passes, so a pass must never be lost. When the thread ends or cannot start, the event loop runs the
 * pass itself, which delays requests but loses none. The next pass tries a new thread.
 */
import type { Worker } from "node:worker_threads";
import type { Log } from "../../core/ports.js";
import { hasField } from "../system/own-messages.js";
import { ThreadFile } from "../system/threads.js";
import { Passes, type PassKind, type PassResult, type PassTarget } from "./checkpoint-pass.js";
import { checkSameSqlite } from "./sqlite-library.js";

const THREAD = new ThreadFile(new URL("./checkpoint-worker.js", import.meta.url), hasField("frames"), checkSameSqlite);

export class CheckpointThread {
  /** True from the attempt to start a thread until its end is reported, also if `worker` could not be created. */
  private isStarted = false;
  private worker: Worker | undefined;
  /** The pass that was ordered and has no result yet. */
  private ordered: PassKind | undefined;
  private readonly onEventLoop: Passes;
  /** Whether a warning about the missing thread has been logged. */
  private hasWarned = false;
  private onClosed: (() => void) | undefined;

  constructor(
    private readonly target: PassTarget,
    private readonly onResult: (result: PassResult) => void,
    private readonly log: Log | undefined,
  ) {
    this.onEventLoop = new Passes(target);
  }

  /** Starts the thread, unless it runs. */
  start(): void {
    if (this.isStarted) return;
    this.isStarted = true;
    this.worker = THREAD.start<PassResult>(
      { workerData: this.target },
      { onMessage: (result) => this.onMessage(result), onEnd: (reason) => this.onEnd(reason) },
    );
    this.worker?.unref();
  }

  /** Orders one pass. Its result comes later, and before that no other pass may be ordered. */
  run(kind: PassKind): void {
    this.ordered = kind;
    this.start();
    // Keeps the process alive: a group may wait for this pass.
    this.worker?.ref();
    this.worker?.postMessage(kind);
  }

  /** Ends the thread, after the running pass. */
  close(onClosed: () => void): void {
    this.onEventLoop.close();
    if (!this.isStarted) return onClosed();
    this.onClosed = onClosed;
    this.worker?.ref();
    this.worker?.postMessage("end");
  }

  private onMessage(result: PassResult): void {
    if (this.hasWarned) this.log?.info("checkpoints run in their thread again");
    this.hasWarned = false;
    this.ordered = undefined;
    if (this.onClosed === undefined) this.worker?.unref();
    this.onResult(result);
  }

  private onEnd(reason: string): void {
    this.isStarted = false;
    this.worker = undefined;
    if (this.onClosed !== undefined) return this.onClosed();
    if (!this.hasWarned) {
      const sentence = "checkpoints have no thread: until one can start, they run on the event loop and delay requests";
      this.log?.warn(sentence, { error: reason });
    }
    this.hasWarned = true;
    const kind = this.ordered;
    this.ordered = undefined;
    if (kind !== undefined) this.onResult(this.onEventLoop.run(kind));
  }
}
