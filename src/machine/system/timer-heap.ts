/**
 * Timers in a binary heap, by their time and then in the order in which they were added.
 *
 * Unlike util/heap.ts, it removes any entry in O(log n). Nearly all timers are cancelled long before their time, and
 * would keep their requests in memory until then.
 */

export interface Timer {
  readonly dueMs: number;
  readonly sequence: number;
  readonly fn: () => void;
  /** The place in the heap, or `REMOVED`. */
  index: number;
}

const REMOVED = -1;

export class TimerHeap {
  /** No timer comes before its parent, which is at (index - 1) >> 1. */
  private readonly timers: Timer[] = [];
  private nextSequence = 0;

  get first(): Timer | undefined {
    return this.timers[0];
  }

  add(dueMs: number, fn: () => void): Timer {
    // The sequence wraps around, so that it stays a small integer for V8.
    this.nextSequence = (this.nextSequence + 1) | 0;
    const timer = { dueMs, sequence: this.nextSequence, fn, index: this.timers.length };
    this.timers.push(timer);
    this.place(timer, this.rise(timer, timer.index));
    return timer;
  }

  /** Removing a timer again does no harm. */
  remove(timer: Timer): void {
    const { index } = timer;
    if (index === REMOVED) return;
    timer.index = REMOVED;
    const last = this.timers.pop() as Timer;
    if (last !== timer) this.place(last, this.sink(last, this.rise(last, index)));
  }

  /** Moves a free place up until the timer fits below its parent, and returns that place. */
  private rise(timer: Timer, free: number): number {
    let index = free;
    while (index > 0) {
      const above = (index - 1) >> 1;
      const parent = this.timers[above] as Timer;
      if (!isBefore(timer, parent)) break;
      this.place(parent, index);
      index = above;
    }
    return index;
  }

  /** Moves a free place down until the timer fits above its children, and returns that place. */
  private sink(timer: Timer, free: number): number {
    const { timers } = this;
    let index = free;
    for (let below = 2 * index + 1; below < timers.length; below = 2 * index + 1) {
      if (below + 1 < timers.length && isBefore(timers[below + 1] as Timer, timers[below] as Timer)) below++;
      const child = timers[below] as Timer;
      if (!isBefore(child, timer)) break;
      this.place(child, index);
      index = below;
    }
    return index;
  }

  private place(timer: Timer, index: number): void {
    this.timers[index] = timer;
    timer.index = index;
  }
}

function isBefore(a: Timer, b: Timer): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && ((a.sequence - b.sequence) | 0) < 0);
}
