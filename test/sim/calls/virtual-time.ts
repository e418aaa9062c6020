/**
 * Runs code that uses promises and the timers of Node.js in virtual time.
 *
 * The client takes its time from a `ClientWorld`, but continues in promises. So after each event that has reached a
 * client, all pending continuations run before the next event. A node's edge uses the global timers, which lead to the
 * virtual clock while a history runs.
 */
import { performance } from "node:perf_hooks";
import type { SimClock } from "../../../src/sim/clock.js";

const LOOK_MS = 100;
const realSetImmediate = setImmediate;

export class VirtualTime {
  private hasContinuations = true;

  constructor(readonly clock: SimClock) {}

  /** Wraps a callback of a caller, which may settle promises. */
  ofCaller<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      this.hasContinuations = true;
      callback(...args);
    };
  }

  sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => this.clock.after(forMs, this.ofCaller(resolve)));
  }

  until(isReached: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const look = () => this.clock.after(LOOK_MS, () => (isReached() ? this.ofCaller(resolve)() : look()));
      look();
    });
  }

  /** Runs events until the promise has settled. Only one history of a process may do this at a time. */
  async run<Result>(begin: () => Promise<Result>, withinMs: number): Promise<Result> {
    const restore = this.replaceGlobals();
    try {
      let isSettled = false;
      const promise = begin().finally(() => {
        isSettled = true;
      });
      promise.catch(() => {});
      for (const untilMs = this.clock.nowMs() + withinMs; !isSettled;) {
        if (this.clock.nowMs() > untilMs) throw new Error(`the history has not ended within ${withinMs} ms`);
        if (!this.hasContinuations) this.clock.step();
        else await this.runContinuations();
      }
      return await promise;
    } finally {
      restore();
    }
  }

  private async runContinuations(): Promise<void> {
    await new Promise((resolve) => realSetImmediate(resolve));
    this.hasContinuations = false;
  }

  private replaceGlobals(): () => void {
    const { clock } = this;
    const real = { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate };
    const clear = (timer: unknown) => (timer instanceof Timer ? timer.cancel() : real.clearTimeout(timer as number));
    Object.assign(globalThis, {
      setTimeout: (callback: () => void, delayMs = 0) => new Timer(clock, callback, delayMs, false),
      setInterval: (callback: () => void, delayMs: number) => new Timer(clock, callback, delayMs, true),
      setImmediate: (callback: () => void) => new Timer(clock, callback, 0, false),
      clearTimeout: clear,
      clearInterval: clear,
    });
    performance.now = () => clock.nowMs();
    return () => {
      Object.assign(globalThis, real);
      Reflect.deleteProperty(performance, "now");
    };
  }
}

class Timer {
  cancel = () => {};

  constructor(clock: SimClock, callback: () => void, delayMs: number, isRepeated: boolean) {
    const schedule = () => {
      this.cancel = clock.after(delayMs, () => {
        if (isRepeated) schedule();
        callback();
      });
    };
    schedule();
  }

  unref(): this {
    return this;
  }
}
