/**
 * What the client remembers of a node's slowness, and when it tries a lagging node again. Pure: time is an argument.
 *
 * Each trial may make a caller wait, so trials are counted in requests rather than in seconds. A busy client thus
 * forgives one pause within moments, and a quiet one does not spend its few calls on a node that still limps. Only
 * the first trial is due by time, because a single slow response does not tell a pause from a limp.
 */

import { LAG_MS_MIN, lags, Slowness } from "../../util/lag.js";
import type { ReceivedResponse } from "./messages.js";

/**
 * What the time of a request shows of its node. Reads and writes are timed apart, because a node whose disk hangs still
 * reads quickly. An `unsafe-write` cannot be repeated. The time of an `untimed` request depends on its size or on a wait.
 */
export type Work = "read" | "write" | "unsafe-write" | "untimed";

/** A time says nothing when it is this old, so even the quietest client returns to a node. */
export const FORGOTTEN_MS = 45_000;
/** So many requests skip a lagging node for each millisecond that it took. Trials then add half a millisecond to the mean. */
const SKIPS_PER_MS = 2;
/** A node that has been slow once gets its first trial after this time at the latest. */
export const FIRST_TRIAL_MS = 2000;
/** A trial that has not been timed by then was cancelled, and another one may begin. */
const TRIAL_MS_MAX = 5000;
/** A node that took this long may let a write time out, so only one that can be repeated is risked as a trial. */
const HUNG_MS = 1000;
/** A comparison with the other nodes is kept for this time, because it is too dear for every request. */
const COMPARISON_LIFE_MS = 10;
/** More bytes than these take a time of their own to send and to store. */
export const SMALL_BYTES_MAX: number = 64 * 1024;

/** Whether a response has a reason to be slow: it is large, or the node has held it back until its caller's turn. */
export function explainsItsTime({ body, headers }: ReceivedResponse): boolean {
  return body.length > SMALL_BYTES_MAX || headers["murmur-turn"] !== undefined;
}

/** The recent times of a node's reads, or of its writes. */
class Times {
  private readonly slowness: Slowness;
  private lastMs = 0;
  private notedAtMs = Number.NEGATIVE_INFINITY;
  private skips = 0;
  /** A request that was sent when the node lagged already has been slow too, so the cause was no single pause. */
  private isConfirmed = false;
  private trialUntilMs = 0;
  private groupMs: readonly number[] = [];
  private isLagging = false;
  private comparedUntilMs = 0;

  constructor(
    halfLifeMs: number,
    private readonly group: (nowMs: number) => readonly Times[],
  ) {
    this.slowness = new Slowness(halfLifeMs);
  }

  onSent(nowMs: number): void {
    this.trialUntilMs = nowMs + TRIAL_MS_MAX;
  }

  note(tookMs: number, nowMs: number): void {
    if (tookMs > LAG_MS_MIN) this.isConfirmed = this.lags(nowMs) && (this.isConfirmed || this.confirms(tookMs, nowMs));
    this.slowness.note(tookMs, nowMs);
    this.lastMs = tookMs;
    this.notedAtMs = nowMs;
    this.skips = 0;
    this.trialUntilMs = 0;
  }

  lags(nowMs: number): boolean {
    const ms = this.msAt(nowMs);
    if (ms <= LAG_MS_MIN) return false;
    if (nowMs >= this.comparedUntilMs) {
      this.groupMs = this.group(nowMs).map((times) => times.msAt(nowMs));
      this.isLagging = lags(ms, this.groupMs);
      this.comparedUntilMs = nowMs + COMPARISON_LIFE_MS;
    }
    return this.isLagging;
  }

  /** Counts a request that would have gone to the lagging node. Returns whether the node deserves another chance. */
  countSkip(work: Work, nowMs: number): boolean {
    if (++this.skips > SKIPS_PER_MS * this.lastMs || !lags(this.lastMs, this.groupMs)) return true;
    return !this.isConfirmed && nowMs - this.notedAtMs >= FIRST_TRIAL_MS && !this.isRisky(work);
  }

  /** Trials go one at a time, until enough quick responses have ended the lag. */
  takesTrial(work: Work, nowMs: number): boolean {
    return this.countSkip(work, nowMs) && !this.isRisky(work) && nowMs >= this.trialUntilMs;
  }

  private isRisky(work: Work): boolean {
    return work === "unsafe-write" && this.lastMs >= HUNG_MS;
  }

  /** One pause delays all requests that are in progress, so only one that began after the last response says more. */
  private confirms(tookMs: number, nowMs: number): boolean {
    return nowMs - tookMs >= this.notedAtMs && lags(tookMs, this.groupMs);
  }

  private msAt(nowMs: number): number {
    return nowMs - this.notedAtMs < FORGOTTEN_MS ? this.slowness.msAt(nowMs) : 0;
  }
}

export class NodeLag {
  /** Returns the nodes with which this one is compared, itself included. */
  group: (nowMs: number) => readonly NodeLag[] = () => [this];
  private readonly reads: Times;
  private readonly writes: Times;

  constructor(halfLifeMs: number) {
    this.reads = new Times(halfLifeMs, (nowMs) => this.group(nowMs).map(({ reads }) => reads));
    this.writes = new Times(halfLifeMs, (nowMs) => this.group(nowMs).map(({ writes }) => writes));
  }

  onSent(work: Work, nowMs: number): void {
    this.timesOf(work)?.onSent(nowMs);
  }

  note(work: Work, tookMs: number, nowMs: number): void {
    this.timesOf(work)?.note(tookMs, nowMs);
  }

  lags(nowMs: number): boolean {
    return this.reads.lags(nowMs) || this.writes.lags(nowMs);
  }

  /**
   * Whether the node gets a request for which it is the first choice. All work skips a lagging node for a while. Then
   * the work in which it lags gets a trial, and other work returns, since it could never show a recovery.
   */
  admits(work: Work, nowMs: number): boolean {
    const own = this.timesOf(work);
    if (own?.lags(nowMs)) return own.takesTrial(work, nowMs);
    if (own !== this.writes && this.writes.lags(nowMs)) return this.writes.countSkip(work, nowMs);
    return own === this.reads || !this.reads.lags(nowMs) || this.reads.countSkip(work, nowMs);
  }

  private timesOf(work: Work): Times | undefined {
    if (work === "untimed") return undefined;
    return work === "read" ? this.reads : this.writes;
  }
}
