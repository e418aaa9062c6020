/**
 * Limits a warning to one line a minute. A line for each time would fill the log when an operator needs it most.
 */

const INTERVAL_MS = 60_000;

export class OnceAMinute {
  private loggedMs = Number.NEGATIVE_INFINITY;
  private times = 0;

  /** Counts one more time. If a line is due or urgent, it returns the times since the last line; otherwise 0. */
  count(nowMs: number, isUrgent = false): number {
    const times = ++this.times;
    if (nowMs < this.loggedMs + INTERVAL_MS && !isUrgent) return 0;
    [this.loggedMs, this.times] = [nowMs, 0];
    return times;
  }
}
