/**
 * Virtual time.
 *
 * A simulation is a heap of events, ordered by time; two events due at the same moment run in the order in which they
 * were scheduled. Time stands still while an event runs and then jumps to the next one. So hours pass in seconds, and
 * a run depends on nothing but its seed.
 *
 * Each node has its own clocks: a monotonic one that may drift, and a wall clock that may be wrong and may jump.
 */

import type { Cancel, Clock } from "../core/ports.js";
import { assert } from "../util/assert.js";
import { Heap } from "../util/heap.js";

/** An event; only the clocks use its fields. */
export interface Event {
  atMs: number;
  /** Whether the event is cancelled, and so is skipped. */
  readonly isCancelled: boolean;
  run(): void;
}

/** The time that is added to a timer of a drifting clock, so that rounding never fires it before its time. */
const ROUNDING_MS = 0.001;

/** The wall time at which every simulation begins. It is a real date, so that stamps have the size of real ones. */
export const SIM_EPOCH_MS = 1_700_000_000_000;

export class SimClock implements Clock {
  private readonly events = new Heap<Event>();
  private timeMs = 0;

  nowMs(): number {
    return this.timeMs;
  }

  /** The true wall time. No node sees it. */
  wallMs(): number {
    return SIM_EPOCH_MS + Math.floor(this.timeMs);
  }

  wallUs(): number {
    return SIM_EPOCH_MS * 1000 + Math.floor(this.timeMs * 1000);
  }

  after(delayMs: number, fn: () => void): Cancel {
    const timer = new Timer(fn);
    this.schedule(timer, delayMs);
    return () => timer.cancel();
  }

  /** Schedules an event that is not scheduled now; the same object may be used again. */
  schedule(event: Event, delayMs: number): void {
    assert(delayMs >= 0 && Number.isFinite(delayMs), "a delay is finite and not negative");
    event.atMs = this.timeMs + delayMs;
    this.events.push(event, event.atMs);
  }

  /** Runs the next event, if there is one. */
  step(): boolean {
    for (let event = this.events.pop(); event !== undefined; event = this.events.pop()) {
      if (event.isCancelled) continue;
      this.timeMs = event.atMs;
      event.run();
      return true;
    }
    return false;
  }

  /** Runs all events that are due up to and including `timeMs`, and sets the time to it. */
  runUntil(timeMs: number): void {
    assert(timeMs >= this.timeMs, "time does not go back");
    while (this.nextMs() <= timeMs) this.step();
    this.timeMs = timeMs;
  }

  /** The clock as one node sees it. */
  nodeClock(error: ClockError = {}): NodeClock {
    return new NodeClock(this, error);
  }

  /** When the next event is due; infinite when there is none. */
  private nextMs(): number {
    for (let next = this.events.peek(); next !== undefined; next = this.events.peek()) {
      if (!next.isCancelled) return next.atMs;
      this.events.pop();
    }
    return Number.POSITIVE_INFINITY;
  }
}

/** How a node's clock is wrong. */
export interface ClockError {
  /** Drift in millionths; negative: the clock is slow. */
  readonly driftPpm?: number;
  /** How far the node's wall clock is ahead; negative if it is behind. */
  readonly offsetMs?: number;
  /** Whether the node seems to work all the time. Otherwise it is always idle, since its work takes no virtual time. */
  readonly isNeverIdle?: boolean;
}

/** A node's own clock. `pause` and `stop` are what a SIGSTOP and a crash do to its timers. */
export class NodeClock implements Clock {
  private readonly rate: number;
  private readonly isNeverIdle: boolean;
  private offsetMs: number;
  private stopped = false;
  /** Timers that came due during a pause, in order; undefined when there is none. */
  private overdue: Event[] | undefined;

  constructor(
    private readonly world: SimClock,
    error: ClockError,
  ) {
    this.rate = 1 + (error.driftPpm ?? 0) / 1e6;
    this.offsetMs = error.offsetMs ?? 0;
    this.isNeverIdle = error.isNeverIdle === true;
    assert(this.rate > 0, "a clock that drifts still goes forward");
  }

  nowMs(): number {
    return this.world.nowMs() * this.rate;
  }

  idleMs(): number {
    return this.isNeverIdle ? 0 : this.nowMs();
  }

  wallMs(): number {
    return SIM_EPOCH_MS + Math.floor(this.nowMs() + this.offsetMs);
  }

  wallUs(): number {
    return SIM_EPOCH_MS * 1000 + Math.floor((this.nowMs() + this.offsetMs) * 1000);
  }

  after(delayMs: number, fn: () => void): Cancel {
    const timer = new Timer(fn, this);
    this.world.schedule(timer, this.rate === 1 ? delayMs : delayMs / this.rate + ROUNDING_MS);
    return () => timer.cancel();
  }

  /** Whether a timer that is due may fire now: never in a dead process, and only after `resume` in a paused one. */
  mayFire(timer: Event): boolean {
    if (this.stopped) return false;
    this.overdue?.push(timer);
    return this.overdue === undefined;
  }

  /** Moves the wall clock, forward or back. Timers do not notice. */
  jump(byMs: number): void {
    this.offsetMs += byMs;
  }

  /** Stops the process: timers that come due wait for `resume`. */
  pause(): void {
    this.overdue ??= [];
  }

  /**
   * Lets the process go on: timers that came due meanwhile run in a later event. Resume the network first, as
   * machine/system/clock.ts does.
   */
  resume(): void {
    const overdue = this.overdue ?? [];
    this.overdue = undefined;
    for (const event of overdue) this.world.schedule(event, 0);
  }

  /** Ends the process: none of its timers ever fires. */
  stop(): void {
    this.stopped = true;
    this.overdue = undefined;
  }
}

/** A timer of a clock. It is a class and not a closure, because a run makes a million timers. */
class Timer implements Event {
  atMs = 0;
  isCancelled = false;

  /** `clock`: the clock of the node that set the timer; undefined for the simulator's own timers. */
  constructor(
    private fn: (() => void) | undefined,
    private readonly clock?: NodeClock,
  ) {}

  cancel(): void {
    this.isCancelled = true;
    // A cancelled timer may stay in the heap for long; its callback is freed now.
    this.fn = undefined;
  }

  run(): void {
    if (this.clock === undefined || this.clock.mayFire(this)) this.fn?.();
  }
}
