/**
 * The timestamp of a put or delete of a register. All attempts of a round carry the same one, so each may end the call,
 * and none can undo a later write (core/coordinator/write-rounds.ts).
 */

import type { ClientStamp, ClusterClock, Times } from "../cluster/cluster-clock.js";

/** What one attempt tells its node. */
export interface StampedAttempt extends ClientStamp {
  /** The time since the first attempt of this round that may have been applied; undefined if there is none. */
  readonly repeatedMs: number | undefined;
  /** In the second round of a single key, the time that its timestamp must exceed. */
  readonly aboveUs: number | undefined;
}

export class CallStamp {
  /** Undefined while the call has no timestamp, because the client did not know the cluster's clock. */
  private stamp: ClientStamp | undefined;
  private began: Times | undefined;
  /** The beginning by the best estimate of the clock. */
  private estimateUs: number | undefined;
  private aboveUs: number | undefined;

  constructor(
    private readonly clock: ClusterClock,
    public isSecondRound: boolean,
  ) {}

  get isTaken(): boolean {
    return this.stamp !== undefined;
  }

  /** Whether the clock has been corrected since the timestamp was taken. */
  get isMisdated(): boolean {
    return this.began !== undefined && this.clock.isCorrectedSince(this.began, this.estimateUs);
  }

  beginSecondRound(aboveUs: number): void {
    this.isSecondRound = true;
    this.aboveUs = aboveUs;
  }

  /** Notes that an attempt is sent. It gets a new timestamp only if no attempt of its round can have been applied. */
  next(nowMs: number, mayBeApplied: boolean): StampedAttempt | undefined {
    const { clock, aboveUs } = this;
    if (!mayBeApplied) {
      this.began = clock.times();
      this.estimateUs = clock.estimateUs(this.began);
      // A second round has its place from the first, and so needs no clock.
      this.stamp = clock.hasBoundAt(this.began) || this.isSecondRound ? clock.stampAt(this.began) : undefined;
    }
    if (this.stamp === undefined) return undefined;
    // Nodes look this far back for what was there when the call began, so it is never rounded up.
    const repeatedMs = mayBeApplied ? Math.max(0, Math.floor(nowMs - (this.began as Times).ms)) : undefined;
    return { timeUs: this.stamp.timeUs, actor: this.stamp.actor, repeatedMs, aboveUs };
  }
}

/** The query parameters of an attempt on a single key, each ending in `&`. */
export function parametersOf({ actor, repeatedMs, aboveUs }: StampedAttempt): string {
  const repeated = repeatedMs === undefined ? "" : `repeated=${repeatedMs}ms&`;
  return `actor=${actor}&${repeated}${aboveUs === undefined ? "" : `above=${aboveUs}&`}`;
}
