/**
 * Calls that nodes have refused as `overloaded` wait here, and are sent again about as fast as the nodes finish others.
 *
 * Backoff alone would bring thousands of refused calls back every second, however few the nodes can serve. So each
 * result lets waiting calls go, as an acknowledgement does in TCP (Jacobson 1988). Without results, a line sends only
 * a few probes a second, whatever its length. A first attempt never waits here.
 */

import { equalJitterMs } from "../../util/backoff.js";
import { fraction } from "../../util/seeded-random.js";
import { CLIENT_LIMITS, type ClientLimits } from "../limits.js";
import type { ClientWorld } from "../time/world.js";

/** Each weight has a line of its own, because the result of a get does not show that a node has room for a batch. */
export type Weight = "key" | "brief" | "large";

/** With more than one, the calls under way grow until the nodes are full. A third of them is refused again then. */
const CALLS_PER_RESULT = 1.5;
/** The probes of a line are between half of this time and all of it apart. */
const PROBES = { backoffMs: 500, backoffMsMax: 500 };
/** After so many refusals of large calls without a result, further nodes would only parse them in vain. */
const DEAR_REFUSALS_MAX = 3;
const LAST_SHARE = 0.1;
const LAST_MS_MAX = 1000;

/** A refused call gives up before this last part of its timeout, in which an attempt would hardly finish. */
export function lastPartMs(timeoutMs: number): number {
  return Math.min(LAST_MS_MAX, LAST_SHARE * timeoutMs);
}

export interface RefusedCall {
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  /** When the refused attempt was sent. */
  readonly sentMs: number;
  /** The call's own backoff. One that is refused again and again thus leaves the results to the others. */
  readonly backoffMs: number;
  /** How long until the first node wants the call back, by its `Retry-After`. */
  readonly retryAfterMs: number;
  /** The client has no other call, whose result could end the wait. */
  readonly isAlone: boolean;
  sendAgain(): void;
  giveUp(): void;
}

interface Waiter {
  readonly call: RefusedCall;
  readonly sinceMs: number;
  readonly cancelTimer: () => void;
}

/** Whether an application has asked for fewer retries than usual. Its limits then hold for refused calls too. */
export function hasFewerRetries(limits: ClientLimits): boolean {
  return (["attemptsMax", "retryPercent", "retryTokensMax"] as const).some(
    (name) => limits[name] < CLIENT_LIMITS[name],
  );
}

export type RefusedCalls = Readonly<Record<Weight, Line>>;

export function refusedCallsOf(world: ClientWorld): RefusedCalls {
  return { key: new Line(world), brief: new Line(world), large: new Line(world, true) };
}

export class Line {
  /** The earliest deadline comes first, so a call with little time passes thousands of patient ones. */
  private readonly waiters: Waiter[] = [];
  /** How many calls the results have paid for. Only a fraction is saved, since the room of a node does not keep. */
  private credit = 0;
  /** How many attempts were refused since the last result. */
  private refusals = 0;
  private resultAtMs = Number.NEGATIVE_INFINITY;
  /** How long the latest call of this weight has waited for its node. */
  lastTookMs = 0;
  private nextProbeMs = Number.NEGATIVE_INFINITY;
  private timerDueMs = Number.POSITIVE_INFINITY;
  private cancelTimer: (() => void) | undefined;

  constructor(
    private readonly world: ClientWorld,
    /** Whether a node must do much work to refuse such a call, as in parsing a large batch. */
    private readonly isRefusalDear = false,
  ) {}

  /**
   * Whether a refused call joins without trying the other nodes. With too little time left, the response would come too
   * late, and the caller would get a timeout for a call that was not applied.
   */
  takesAtOnce(deadlineMs: number, timeoutMs: number): boolean {
    const areNodesFull = this.waiters.length > 0 || this.refusals >= DEAR_REFUSALS_MAX;
    return (this.isRefusalDear && areNodesFull) || deadlineMs - this.world.nowMs() <= lastPartMs(timeoutMs);
  }

  /** Calls `sendAgain` later, or `giveUp` now or later. Returns a function that ends the wait without either. */
  join(call: RefusedCall): (() => void) | undefined {
    const sinceMs = this.world.nowMs();
    const leftMs = call.deadlineMs - lastPartMs(call.timeoutMs) - sinceMs;
    if (leftMs <= (call.isAlone ? this.probeDelayMs(call) : call.backoffMs)) return void call.giveUp();

    const cancelTimer = this.world.after(leftMs, () => {
      this.leave(waiter);
      call.giveUp();
    });
    const waiter = { call, sinceMs, cancelTimer };
    const before = this.waiters.findLastIndex((other) => other.call.deadlineMs <= call.deadlineMs);
    this.waiters.splice(before + 1, 0, waiter);
    this.probeBy(sinceMs + this.probeDelayMs(call));
    return () => this.leave(waiter);
  }

  onRefusal(): void {
    this.refusals++;
  }

  /** A call of this weight has its result, so a node has room for another. */
  onResult(nowMs: number): void {
    this.resultAtMs = nowMs;
    this.refusals = 0;
    if (this.waiters.length === 0) return;

    for (this.credit += CALLS_PER_RESULT; this.credit >= 1; this.credit--)
      this.release(this.waiters.find(({ call, sinceMs }) => sinceMs + call.backoffMs <= nowMs));
    // Those that are left need not wait for their `Retry-After` any more.
    this.probeBy(nowMs);
  }

  /** A result from after the refused attempt was sent is newer than the node's `Retry-After`. */
  private probeDelayMs({ sentMs, backoffMs, retryAfterMs }: RefusedCall): number {
    return this.resultAtMs > sentMs ? backoffMs : Math.max(backoffMs, retryAfterMs);
  }

  private probeBy(wantedMs: number): void {
    const { world } = this;
    const dueMs = Math.max(wantedMs, this.nextProbeMs);
    if (this.waiters.length === 0 || dueMs >= this.timerDueMs) return;
    this.cancelTimer?.();
    this.timerDueMs = dueMs;
    // Timers count whole milliseconds, and may fire a little before `dueMs`.
    this.cancelTimer = world.after(Math.max(0, dueMs - world.nowMs()), () =>
      this.probe(Math.max(dueMs, world.nowMs())),
    );
  }

  private probe(nowMs: number): void {
    const dueMsOf = ({ call, sinceMs }: Waiter) => sinceMs + this.probeDelayMs(call);
    const waiter = this.waiters.find((each) => dueMsOf(each) <= nowMs);
    this.timerDueMs = Number.POSITIVE_INFINITY;
    if (waiter !== undefined) this.nextProbeMs = nowMs + equalJitterMs(0, PROBES, fraction(this.world.random));
    this.release(waiter);
    this.probeBy(this.waiters.reduce((least, each) => Math.min(least, dueMsOf(each)), Number.POSITIVE_INFINITY));
  }

  private release(waiter: Waiter | undefined): void {
    if (waiter === undefined) return;
    this.leave(waiter);
    waiter.call.sendAgain();
  }

  private leave(waiter: Waiter): void {
    const at = this.waiters.indexOf(waiter);
    if (at < 0) return;
    this.waiters.splice(at, 1);
    waiter.cancelTimer();
    if (this.waiters.length > 0) return;
    this.cancelTimer?.();
    this.timerDueMs = Number.POSITIVE_INFINITY;
  }
}
