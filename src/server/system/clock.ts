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

export class RealClock implements Clock {
  constructor(private readonly wallOffsetMs = 0) {}

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now() + this.wallOffsetMs;
  }

  after(delayMs: number, fn: () => void): Cancel {
    assert(!Number.isNaN(delayMs), "a delay is a number");
    const timer = new Timer(this.nowMs() + delayMs, fn);
    // A delay of 0 means "after the inputs that are ready now"; a timer would wait for a whole millisecond.
    if (delayMs <= 0) timer.onElapsed();
    else timer.arm(delayMs);
    return () => timer.cancel();
  }

  beforeOutputs(fn: () => void): void {
    atEndOfPass("requests", fn);
  }
}

/** A timer is a single object without closures, because a node under load has tens of thousands of timers a second. */
class Timer {
  private timeout: NodeJS.Timeout | undefined;
  /**
   * It is forgotten as soon as it is over. Node.js leaves it linked to the other immediates of its turn, so a request
   * would keep their requests alive, and those the ones of earlier turns, with all values that they have read.
   */
  private immediate: NodeJS.Immediate | undefined;

  constructor(
    private readonly dueMs: number,
    private readonly fn: () => void,
  ) {}

  arm(waitMs: number): void {
    this.timeout = setTimeout(onElapsed, Math.min(waitMs, TIMER_MS_MAX), this);
  }

  cancel(): void {
    clearTimeout(this.timeout);
    if (this.immediate !== undefined) clearImmediate(this.immediate);
    this.immediate = undefined;
  }

  onElapsed(): void {
    this.immediate = setImmediate(onDue, this);
  }

  onDue(): void {
    this.immediate = undefined;
    const leftMs = this.dueMs - performance.now();
    if (leftMs > 0) this.arm(Math.ceil(leftMs));
    else this.fn();
  }
}

const onElapsed = (timer: Timer) => timer.onElapsed();
const onDue = (timer: Timer) => timer.onDue();
