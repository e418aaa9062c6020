/**
 * The throttle: background work gives way to clients.
 *
 * Sync, scrub, row repair and hint delivery request each of their turns here. Together they get a limited share of the
 * event loop's time: a rest follows each turn. The share is smaller while clients' requests are running, and smaller
 * still when the event loop lags, which shows in timers that come late. A rest has an upper bound, so background work
 * never starves.
 *
 * Turns run one at a time, in the order of the requests.
 */
import type { Limits } from "../config/limits.js";
import type { Cancel, Clock } from "../ports.js";

/** The load, from which the next rest follows. */
export interface Load {
  /** The duration of the last turn. */
  readonly workedMs: number;
  /** How late timers come. */
  readonly lagMs: number;
  /** Clients' requests are running here. */
  readonly isBusy: boolean;
}

type ThrottleLimits = Pick<Limits, "upkeepIdlePercent" | "upkeepBusyPercent" | "upkeepLagMs" | "upkeepRestMsMax">;

/** How long background work rests after a turn. */
export function restMs({ workedMs, lagMs, isBusy }: Load, limits: ThrottleLimits): number {
  const percent = isBusy ? limits.upkeepBusyPercent : limits.upkeepIdlePercent;
  const share = (percent / 100) * Math.min(1, limits.upkeepLagMs / Math.max(lagMs, 1e-3));
  const lateMs = lagMs > limits.upkeepLagMs ? lagMs : 0;
  return Math.min(limits.upkeepRestMsMax, Math.max(lateMs, workedMs * (1 / share - 1)));
}

export interface ThrottleParts {
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly limits: ThrottleLimits;
  /** Whether clients' requests are running here. */
  readonly isBusy: () => boolean;
}

/** The measured lag falls by this factor with each turn: one punctual timer does not mean that the lag is over. */
const LAG_KEPT = 0.8;

export class Throttle {
  private readonly waiting: { readonly step: () => void; isWanted: boolean }[] = [];
  private cancel: Cancel | undefined;
  private restUntilMs = Number.NEGATIVE_INFINITY;
  private lagMs = 0;
  private isWorking = false;

  constructor(private readonly parts: ThrottleParts) {}

  /** Runs `step` in a turn of its own, when background work may have one. */
  soon(step: () => void): Cancel {
    const entry = { step, isWanted: true };
    this.waiting.push(entry);
    this.arm();
    return () => {
      entry.isWanted = false;
    };
  }

  /** Drops all waiting steps. */
  stop(): void {
    this.cancel?.();
    this.waiting.length = 0;
  }

  private arm(): void {
    if (this.isWorking || this.cancel !== undefined || this.waiting.length === 0) return;
    const nowMs = this.parts.clock.nowMs();
    const delayMs = Math.max(0, this.restUntilMs - nowMs);
    this.cancel = this.parts.clock.after(delayMs, () => this.onTimer(nowMs + delayMs));
  }

  private onTimer(dueMs: number): void {
    const { clock, limits, isBusy } = this.parts;
    this.cancel = undefined;
    const startedMs = clock.nowMs();
    this.lagMs = Math.max(startedMs - dueMs, this.lagMs * LAG_KEPT);
    const next = this.takeNext();
    if (next === undefined) return;
    this.isWorking = true;
    next();
    this.isWorking = false;
    const endedMs = clock.nowMs();
    const load = { workedMs: endedMs - startedMs, lagMs: this.lagMs, isBusy: isBusy() };
    this.restUntilMs = endedMs + restMs(load, limits);
    this.arm();
  }

  private takeNext(): (() => void) | undefined {
    for (let next = this.waiting.shift(); next !== undefined; next = this.waiting.shift()) {
      if (next.isWanted) return next.step;
    }
    return undefined;
  }
}
