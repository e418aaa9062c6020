/**
 * The port Clock, on the clocks of the machine.
 *
 * `nowMs` is monotonic. `wallMs` is the system time plus a fixed offset, with which fault tests put a node ahead or
 * behind.
 *
 * A due timer runs in the check phase of the event loop, not in the timer phase (the order is timers, poll, check).
 * After a pause of the process (SIGSTOP, a suspended machine) all deadlines are overdue at once, while the replies that
 * would have met them wait in the sockets. The poll phase reads them first, so that a pause does not look as if all
 * peers were silent.
 *
 * A timer never runs before its time on `nowMs`. Node's own timers may be up to a millisecond early, and they hold
 * no more than 24 days. So any delay is taken here, and no caller has to bound what comes from a request or a setting.
 */

import { performance } from "node:perf_hooks";
import type { Cancel, Clock } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import { TIMER_MS_MAX } from "../../util/text.js";
import { atEndOfPass } from "./end-of-pass.js";
import { type Timer, TimerHeap } from "./timer-heap.js";

export class RealClock implements Clock {
  private readonly timers = new Timers();
  /** The system time minus the monotonic clock. */
  private originMs = performance.timeOrigin;

  constructor(private readonly wallOffsetMs = 0) {}

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now() + this.wallOffsetMs;
  }

  /**
   * `Date.now` has only whole milliseconds, so the monotonic clock counts the rest. If its count leaves the present
   * millisecond, the system time was set, and the origin moves by as much as is certain. Further calls refine it.
   */
  wallUs(): number {
    const beforeMs = Date.now();
    const nowMs = performance.now();
    this.originMs = Math.max(this.originMs, beforeMs - nowMs);
    if (nowMs + this.originMs >= beforeMs + 1) this.originMs = Math.min(this.originMs, Date.now() + 0.999 - nowMs);
    return Math.round((nowMs + this.originMs + this.wallOffsetMs) * 1000);
  }

  after(delayMs: number, fn: () => void): Cancel {
    assert(!Number.isNaN(delayMs), "a delay is a number");
    // A delay of 0 means "after the inputs that are ready now"; a timer would wait for a whole millisecond.
    if (delayMs <= 0) return soon(fn);
    const timer = this.timers.add(delayMs, fn);
    return () => this.timers.cancel(timer);
  }

  beforeOutputs(fn: () => void): void {
    atEndOfPass("requests", fn);
  }

  idleMs(): number {
    return performance.nodeTiming.idleTime;
  }
}

function soon(fn: () => void): Cancel {
  // The immediate is forgotten as soon as it is over. Node.js leaves it linked to the other immediates of its pass, so
  // a request would keep their requests alive, and those the ones of earlier passes, with all values that they have
  // read.
  let immediate: NodeJS.Immediate | undefined = setImmediate(() => {
    immediate = undefined;
    fn();
  });
  return () => {
    clearImmediate(immediate);
    immediate = undefined;
  };
}

/**
 * All timers of a clock, behind one timer of Node.js, the *alarm*. Each request sets several timers and cancels them
 * again, which costs several times as much with a timer of Node.js for each.
 */
class Timers {
  private readonly heap = new TimerHeap();
  private alarm: NodeJS.Timeout | undefined;
  /** When the alarm rings. That may be before the first timer, because to cancel a timer does not move the alarm. */
  private alarmMs = Number.POSITIVE_INFINITY;

  add(delayMs: number, fn: () => void): Timer {
    const timer = this.heap.add(performance.now() + delayMs, fn);
    if (timer.dueMs < this.alarmMs || this.alarm === undefined) this.setAlarm();
    return timer;
  }

  cancel(timer: Timer): void {
    this.heap.remove(timer);
    // Without a timer, nothing may keep the process alive.
    if (this.heap.first === undefined) this.setAlarm();
  }

  private setAlarm(): void {
    clearTimeout(this.alarm);
    const { first } = this.heap;
    this.alarmMs = first?.dueMs ?? Number.POSITIVE_INFINITY;
    const waitMs = Math.min(Math.ceil(this.alarmMs - performance.now()), TIMER_MS_MAX);
    this.alarm = first && setTimeout(this.onAlarm, Math.max(1, waitMs));
  }

  private readonly onAlarm = (): void => {
    const nowMs = performance.now();
    const isEarly = (this.heap.first?.dueMs ?? nowMs) > nowMs;
    if (isEarly) this.setAlarm();
    else setImmediate(() => this.runUntil(nowMs));
  };

  /** Runs only the timers that were due before the sockets were polled. */
  private runUntil(untilMs: number): void {
    const { heap } = this;
    try {
      for (let timer = heap.first; timer !== undefined && timer.dueMs <= untilMs; timer = heap.first) {
        heap.remove(timer);
        timer.fn();
      }
    } finally {
      this.setAlarm();
    }
  }
}
