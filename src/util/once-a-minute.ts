/**
 * Limits a warning to one line a minute. A line for each time would fill the log when an operator needs it most.
 */

const INTERVAL_MS = 60_000;

export class OnceAMinute {
  private loggedMs = Number.NEGATIVE_INFINITY;
  private times = 0;

  /**
   * Counts one occurrence. If a log line is due or urgent, returns the number of occurrences since the last line;
   * otherwise returns 0.
   */
  count(nowMs: number, isUrgent = false): number {
    const times = ++this.times;
    if (nowMs < this.loggedMs + INTERVAL_MS && !isUrgent) return 0;
    this.loggedMs = nowMs;
    this.times = 0;
    return times;
  }
}
