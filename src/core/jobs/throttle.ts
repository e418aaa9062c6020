/**
 * The throttle: background work gives way to clients.
 *
 * Jobs (runner.ts), sync and hint delivery request each of their turns here. Together they get a limited share of the
 * event loop's time: a rest follows each turn. The share is smaller while the node is busy. A rest has an
 * upper bound, and a turn serves both queues, so no work starves.
 *
 * A request waits for the step that is running, whatever the share. So a busy node also makes its steps short
 * (step-size.ts), and counts their commits toward the share.
 */
import type { Limits } from "../config/limits.js";
import type { Cancel, Clock, Storage } from "../ports.js";
import { stepsPerRoundTrip } from "./distance.js";
import { busyStepSize, type RecordCost, type StepSize } from "./step-size.js";

/**
 * - `yielding` work can wait. One step runs in a turn, in the order of the requests. It rests longer when the event loop
 *   lags, which shows in timers that come late.
 * - `steady` work cleans up after clients, so there is most of it just when the event loop lags. It keeps to the share,
 *   but ignores the lag. All of its waiting steps run in the next turn.
 * - `urgent` work keeps the node from being ready. It does not rest, and only lets waiting inputs go first.
 */
export type Priority = "yielding" | "steady" | "urgent";

/** The load, from which the next rest follows. */
export interface Load {
  /** The duration of the last turn. */
  readonly workedMs: number;
  /** How late timers come. */
  readonly lagMs: number;
  /** Whether the node is busy. */
  readonly isBusy: boolean;
}

type ThrottleLimits = Pick<
  Limits,
  "backgroundIdlePercent" | "backgroundBusyPercent" | "backgroundLagMs" | "backgroundPauseMsMax"
>;

/** How long background work rests after a turn. */
export function pauseMs({ workedMs, lagMs, isBusy }: Load, limits: ThrottleLimits): number {
  const percent = isBusy ? limits.backgroundBusyPercent : limits.backgroundIdlePercent;
  const share = (percent / 100) * Math.min(1, limits.backgroundLagMs / Math.max(lagMs, 1e-3));
  const lateMs = lagMs > limits.backgroundLagMs ? lagMs : 0;
  return Math.min(limits.backgroundPauseMsMax, Math.max(lateMs, workedMs * (1 / share - 1)));
}

export interface ThrottleDeps {
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly storage?: Pick<Storage, "timeCommits">;
  readonly limits: ThrottleLimits;
  /** Whether this node or a peer has lately coordinated normal requests (client-activity.ts). */
  readonly isBusy: () => boolean;
}

/** The measured lag falls by this factor with each turn: one punctual timer does not mean that the lag is over. */
export const LAG_KEPT = 0.8;

interface Waiting {
  readonly step: () => void;
}

export class Throttle {
  private readonly waiting = { yielding: new Set<Waiting>(), steady: new Set<Waiting>() };
  /** When the rest ends for each queue. That of yielding work never ends first. */
  private readonly pauseUntilMs = { yielding: Number.NEGATIVE_INFINITY, steady: Number.NEGATIVE_INFINITY };
  private timer: { readonly dueMs: number; readonly cancel: Cancel } | undefined;
  private lastTurnEndMs = Number.NEGATIVE_INFINITY;
  private lagMs = 0;
  /** How late the last three turns were. The least of them is the standing lag, which no single stall raises. */
  private lastLateMs: readonly number[] = [0, 0, 0];
  private isWorking = false;
  private isStopped = false;

  constructor(private readonly deps: ThrottleDeps) {}

  /** Runs `step` in a later turn, when background work may have one. */
  soon(step: () => void, priority: Priority = "yielding"): Cancel {
    if (priority === "urgent") return this.deps.clock.after(0, step);
    const entry = { step };
    this.waiting[priority].add(entry);
    this.arm();
    return () => void this.waiting[priority].delete(entry);
  }

  get isBusy(): boolean {
    return this.deps.isBusy();
  }

  /** The size of a step that begins now, if it has the size `usual` on an idle node. Some steps cost a round trip. */
  stepSize(cost: RecordCost, usual: StepSize, roundTripMs = 0): StepSize {
    if (!this.isBusy) return usual;
    const overload = Math.min(...this.lastLateMs) / this.deps.limits.backgroundLagMs;
    return busyStepSize(cost, usual, Math.max(overload, stepsPerRoundTrip(roundTripMs)));
  }

  /**
   * Runs `work` at once. A busy node counts its time and that of its commits toward the share, as for each yielding
   * step. Steady steps are otherwise timed without their commits, because most of them must keep up with clients.
   */
  timed(work: () => void): void {
    const { clock, storage } = this.deps;
    if (!this.isBusy) return work();
    const startedMs = clock.nowMs();
    if (storage?.timeCommits === undefined) work();
    else storage.timeCommits(work, (workedMs) => this.extendPause(workedMs));
    if (!this.isWorking) this.extendPause(clock.nowMs() - startedMs);
  }

  /** Drops all waiting steps. */
  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    this.waiting.yielding.clear();
    this.waiting.steady.clear();
  }

  /** Makes up for work that was done during the present pause. */
  private extendPause(workedMs: number): void {
    const { limits } = this.deps;
    const { pauseUntilMs } = this;
    if (workedMs <= 0 || this.isStopped) return;
    const addedMs = workedMs + pauseMs({ workedMs, lagMs: 0, isBusy: true }, limits);
    const latestMs = this.lastTurnEndMs + limits.backgroundPauseMsMax;
    pauseUntilMs.steady = Math.min(pauseUntilMs.steady + addedMs, latestMs);
    pauseUntilMs.yielding = Math.max(pauseUntilMs.yielding, pauseUntilMs.steady);

    this.timer?.cancel();
    this.timer = undefined;
    this.arm();
  }

  private arm(): void {
    const { clock } = this.deps;
    const queue = this.waiting.steady.size > 0 ? "steady" : "yielding";
    if (this.isWorking || this.waiting[queue].size === 0) return;
    const nowMs = clock.nowMs();
    const dueMs = Math.max(nowMs, this.pauseUntilMs[queue]);
    if (this.timer !== undefined && this.timer.dueMs <= dueMs) return;
    this.timer?.cancel();
    this.timer = { dueMs, cancel: clock.after(dueMs - nowMs, () => this.onTimer(dueMs)) };
  }

  private onTimer(dueMs: number): void {
    const { clock, limits, isBusy } = this.deps;
    const { waiting, pauseUntilMs } = this;
    const startedMs = clock.nowMs();
    const pauseEndMs = (lagMs: number) => {
      const nowMs = clock.nowMs();
      return nowMs + pauseMs({ workedMs: nowMs - startedMs, lagMs, isBusy: isBusy() }, limits);
    };
    this.timer = undefined;
    this.lagMs = Math.max(startedMs - dueMs, this.lagMs * LAG_KEPT);
    this.lastLateMs = [...this.lastLateMs.slice(1), startedMs - dueMs];
    this.isWorking = true;
    // A step that is requested during this turn belongs to the next one.
    const steady = [...waiting.steady];
    const [yielding] = waiting.yielding;
    if (yielding !== undefined && Math.max(startedMs, dueMs) >= pauseUntilMs.yielding) {
      waiting.yielding.delete(yielding);
      this.timed(yielding.step);
      pauseUntilMs.yielding = pauseEndMs(this.lagMs);
    }
    for (const entry of steady) if (waiting.steady.delete(entry)) entry.step();
    this.isWorking = false;
    this.lastTurnEndMs = clock.nowMs();
    pauseUntilMs.steady = pauseEndMs(0);
    pauseUntilMs.yielding = Math.max(pauseUntilMs.yielding, pauseUntilMs.steady);
    this.arm();
  }
}
