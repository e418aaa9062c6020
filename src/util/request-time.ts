/**
 * The time that a request has used, and what is left for its next step.
 */

/** No step begins after this share of the deadline, so that the last one has time to end. */
const WORKING_SHARE = 0.5;

/** The time left of `totalMs`. It is at least a millisecond: after a pause of the process, a step may begin too late. */
export function timeLeftMs(totalMs: number, usedMs: number): number {
  return Math.max(1, totalMs - usedMs);
}

export class RequestTime {
  private readonly startedMs: number;

  constructor(
    private readonly clock: { nowMs(): number },
    private readonly timeoutMs: number,
  ) {
    this.startedMs = clock.nowMs();
  }

  get elapsedMs(): number {
    return this.clock.nowMs() - this.startedMs;
  }

  get remainingMs(): number {
    return timeLeftMs(this.timeoutMs, this.elapsedMs);
  }

  /** Whether a request of many steps should respond now with what it has. */
  get isMostlyOver(): boolean {
    return this.elapsedMs >= this.timeoutMs * WORKING_SHARE;
  }
}
