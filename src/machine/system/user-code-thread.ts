/**
 * A thread that runs code of users: a merge function, or Lua scripts. Such code may never return, and only the end of
 * its thread stops it. So the thread has a deadline, and can be started again. It may lie in a process of its own.
 */
import type { ThreadListener } from "./threads.js";

/** A `Worker`, or a process that is handled like one. */
export interface StartedCode {
  postMessage(request: unknown): void;
  terminate(): Promise<unknown>;
  unref(): void;
}

export interface UserCodeListener<Reply> {
  /** Each message ends the present deadline. */
  onMessage(message: Reply): void;
  /** The thread could not start, has ended, or has missed its deadline (`isLate`). It is stopped by now. */
  onBroken(reason: string, isLate: boolean): void;
}

export class UserCodeThread<Request, Reply> {
  /** The present start. Events of earlier ones are ignored. */
  private present: { worker?: StartedCode | undefined; isReady: boolean } | undefined;
  private deadline: NodeJS.Timeout | undefined;

  constructor(
    private readonly launch: (listener: ThreadListener<Reply>) => StartedCode | undefined,
    private readonly listener: UserCodeListener<Reply>,
  ) {}

  get isStarted(): boolean {
    return this.present !== undefined;
  }

  /** Whether the thread has sent its first message, with which it ends its start. */
  get isReady(): boolean {
    return this.present?.isReady === true;
  }

  /** Returns false if no thread can start. `onBroken` is then called soon after. */
  start(): boolean {
    const started: typeof this.present = { isReady: false };
    this.present = started;
    started.worker = this.launch({
      onMessage: (message) => {
        if (this.present !== started) return;
        started.isReady = true;
        this.clearDeadline();
        this.listener.onMessage(message);
      },
      onEnd: (reason) => this.present === started && this.break(reason, false),
    });
    return started.worker !== undefined;
  }

  post(request: Request): void {
    this.present?.worker?.postMessage(request);
  }

  /** Stops the thread for this reason unless a message comes in time. A deadline that is running already stays. */
  expectMessage(withinMs: number, reason: string): void {
    if (this.deadline !== undefined) return;
    // If the node itself has stood still, the thread's response is there already, and is read before the immediate.
    const timer = setTimeout(() => setImmediate(() => this.deadline === timer && this.break(reason, true)), withinMs);
    this.deadline = timer;
  }

  /** From now on the thread does not keep the process alive. */
  unref(): void {
    this.present?.worker?.unref();
  }

  stop(): void {
    this.clearDeadline();
    this.present?.worker?.terminate().catch(() => {});
    this.present = undefined;
  }

  private break(reason: string, isLate: boolean): void {
    this.stop();
    this.listener.onBroken(reason, isLate);
  }

  private clearDeadline(): void {
    clearTimeout(this.deadline);
    this.deadline = undefined;
  }
}
