/**
 * Logs the times in which this process stood still. An overloaded machine has many of them, so there is one line a
 * minute. Only a longer standstill than the last logged one is logged at once.
 */

import { OnceAMinute } from "../../util/once-a-minute.js";
import type { Log } from "../ports.js";

export class Standstills {
  private readonly warnings = new OnceAMinute();
  private loggedDurationMs = 0;

  constructor(private readonly log: Log) {}

  add(nowMs: number, durationMs: number): void {
    const times = this.warnings.count(nowMs, durationMs > this.loggedDurationMs);
    if (times === 0) return;
    const since = times === 1 ? "" : ` (times since the last such line: ${times})`;
    const seconds = (durationMs / 1000).toFixed(1);
    this.log.warn(`this process stood still for ${seconds} s${since}: it was paused, or its machine was overloaded`);
    this.loggedDurationMs = durationMs;
  }
}
