/**
 * Jumps of this node's own wall clock, as when somebody sets it.
 *
 * The comparison with the peers (clock-skew.ts) shows a wrong clock only after the next pings, and not at all while the
 * node is cut off. What the node does by that clock in the meantime may last: a promise of Paxos that is an hour ahead
 * holds for an hour. The monotonic clock does not jump, so the difference between the two clocks shows a jump at once.
 */
import type { Limits } from "../config/limits.js";
import { CLOCKS_DIFFER_MS } from "../crdt/stamp.js";
import type { Clock, NodeId } from "../ports.js";

const JUST_AFTER_MS = 10;

/**
 * Whether the wall clock has moved on only a little since both clocks were compared. Each tick compares them, so it has
 * not jumped far, and a request need not read the monotonic clock too.
 */
export function isJustAfter(wallMs: number, comparedWallMs: number): boolean {
  return wallMs >= comparedWallMs && wallMs < comparedWallMs + JUST_AFTER_MS;
}

export class ClockJumps {
  /** The wall clock minus the monotonic clock, at the last check. */
  private offsetMs: number;
  /** The same difference when a peer's clock last agreed with this one, or at the start. */
  private confirmedOffsetMs: number;
  /** The wall clock at the last check. */
  private checkedWallMs = Number.NEGATIVE_INFINITY;
  /** When the last jump was noticed, by the monotonic clock; undefined once a peer's clock has been read after it. */
  private uncomparedSinceMs: number | undefined;
  /** The wall time up to which a jump may have put stamps out of order. */
  private disorderUntilMs = 0;
  private readonly startWallMs: number;

  constructor(
    private readonly clock: Pick<Clock, "nowMs" | "wallMs">,
    private readonly limits: Pick<Limits, "clockSkewMsMax" | "pingIntervalMs">,
    private readonly others: readonly NodeId[],
  ) {
    this.offsetMs = clock.wallMs() - clock.nowMs();
    this.confirmedOffsetMs = this.offsetMs;
    this.startWallMs = clock.wallMs();
  }

  /** Whether the clock has jumped by more than `clockSkewMsMax`, and no peer's clock has agreed with it since. */
  get isUnconfirmed(): boolean {
    if (!isJustAfter(this.clock.wallMs(), this.checkedWallMs)) this.check();
    return this.others.length > 0 && Math.abs(this.offsetMs - this.confirmedOffsetMs) > this.limits.clockSkewMsMax;
  }

  /** Whether, because of a jump, a stamp above `timeUs` may have been made before that time. */
  private mayHaveBeenAheadSince(timeUs: number): boolean {
    this.check();
    const isUncompared = this.others.length > 0 && this.uncomparedSinceMs !== undefined;
    return isUncompared || timeUs < this.disorderUntilMs * 1000;
  }

  /** Whether this process has run since that time, and has seen no jump. */
  isSteadySince(timeUs: number): boolean {
    return timeUs >= this.startWallMs * 1000 && !this.mayHaveBeenAheadSince(timeUs);
  }

  /** Looks for a jump since the last check. It is called on each tick too, so that a jump and its correction are both seen. */
  check(): void {
    const nowMs = this.clock.nowMs();
    const wallMs = this.clock.wallMs();
    const formerWallMs = nowMs + this.offsetMs;
    this.offsetMs = wallMs - nowMs;
    this.checkedWallMs = wallMs;
    if (Math.abs(wallMs - formerWallMs) <= CLOCKS_DIFFER_MS) return;
    this.uncomparedSinceMs = nowMs;
    // A clock that was a year ahead must not cause doubts for a year after it has been set right.
    const latestSaneMs = wallMs + this.limits.clockSkewMsMax;
    this.disorderUntilMs = Math.min(Math.max(this.disorderUntilMs, formerWallMs, wallMs), latestSaneMs);
  }

  /**
   * A peer has responded with its clock `peerWallMs`. This node asked at `askedMs`, when its wall clock showed
   * `askedWallMs`.
   */
  onRead(peerWallMs: number, askedMs: number, askedWallMs: number): void {
    const { clockSkewMsMax, pingIntervalMs } = this.limits;
    const roundTripMs = this.clock.nowMs() - askedMs;
    if (Math.abs(peerWallMs - (askedWallMs + roundTripMs / 2)) <= clockSkewMsMax) {
      this.confirmedOffsetMs = askedWallMs - askedMs;
    }
    // A slow response is too inexact to show a small jump.
    const isCompared = roundTripMs < pingIntervalMs && askedMs > (this.uncomparedSinceMs ?? 0);
    if (isCompared) this.uncomparedSinceMs = undefined;
  }
}
