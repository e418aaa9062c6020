/**
 * The metronome of the load generator: "rings" when a request is due, exact to a tenth of a millisecond.
 *
 * Timers of the event loop count whole milliseconds. Requests would leave in groups and half a millisecond late on
 * average, which would look like latency of the store. So a thread with the same schedule sleeps until each request is
 * due (metronome-thread.ts).
 */
import { Worker } from "node:worker_threads";
import { isNumber, nextOwnMessage, onOwnMessage } from "../../machine/system/own-messages.js";
import type { LoadPlan } from "./plan.js";

/** The start data of the thread, with the memory that it shares with the generator. */
export interface MetronomeOrders {
  readonly plan: LoadPlan;
  /** The shared flags, at the indexes `IS_RINGING` and `HAS_BEGUN`. */
  readonly flags: Int32Array;
  /** The start of the schedule; valid once `HAS_BEGUN` is 1. */
  readonly startMs: Float64Array;
}

/** `IS_RINGING` is 1 from a ring until the generator has received it, so that rings never pile up. */
export const IS_RINGING = 0;
export const HAS_BEGUN = 1;

/** The clock that all threads of a process share, unlike `performance.now()`. */
export function sharedNowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/**
 * The random stream of the schedule. The generator and its metronome use the same one, so they have the same schedule.
 */
export const SCHEDULE_STREAM = "schedule";

export class Metronome {
  private readonly flags = new Int32Array(new SharedArrayBuffer(8));
  private readonly startMs = new Float64Array(new SharedArrayBuffer(8));
  private readonly worker: Worker;

  constructor(plan: LoadPlan) {
    const orders: MetronomeOrders = { plan, flags: this.flags, startMs: this.startMs };
    this.worker = new Worker(new URL("./metronome-thread.js", import.meta.url), { workerData: orders });
  }

  /** Resolves when the thread runs. This takes tens of milliseconds, in which requests would be late. */
  async ready(): Promise<void> {
    await new Promise((resolve, reject) => {
      this.worker.once("error", reject);
      void nextOwnMessage(this.worker, isNumber).then(() => resolve(this.worker.off("error", reject)));
    });
  }

  begin(startMs: number, onRing: () => void): void {
    onOwnMessage(this.worker, isNumber, () => {
      Atomics.store(this.flags, IS_RINGING, 0);
      onRing();
    });
    this.startMs[0] = startMs;
    Atomics.store(this.flags, HAS_BEGUN, 1);
    Atomics.notify(this.flags, HAS_BEGUN);
  }

  async stop(): Promise<void> {
    await this.worker.terminate();
  }
}
