/**
 * Tells a link that keeps breaking from one that has broken once. Such a link is *flapping*: it is up at most moments,
 * and yet loses what is sent over it, as when its path drops large packets.
 *
 * A break counts only if the peer has responded since the last one, so one outage is one break, however many parts of
 * the node notice it. A stop that the peer has announced is no break.
 */

/** So many breaks make a link flapping, unless it has held between them. */
const BREAKS_MIN = 3;
/** A link has held when the peer has responded over so long a time without a break. */
const HELD_MS = 30_000;
/** A peer that stays away for so long is simply down. Its breaks count again when it returns. */
const AWAY_MS = 10_000;

export class LinkBreaks {
  /** The number of breaks since the link last held. */
  private breaks = 0;
  /** The time of the first response since the last break or stop; undefined before that response. */
  private worksSinceMs: number | undefined;
  private brokeMs = Number.NEGATIVE_INFINITY;

  onResponded(nowMs: number): void {
    this.worksSinceMs ??= nowMs;
    if (nowMs - this.worksSinceMs >= HELD_MS) this.breaks = 0;
  }

  /** Returns whether this is a new break. */
  onLost(nowMs: number): boolean {
    if (this.worksSinceMs === undefined) return false;
    this.worksSinceMs = undefined;
    this.brokeMs = nowMs;
    this.breaks++;
    return true;
  }

  /** The earlier breaks are kept, because a restart does not mend a network. */
  onAnnouncedStop(): void {
    this.worksSinceMs = undefined;
    this.brokeMs = Number.NEGATIVE_INFINITY;
  }

  get hasJustBegunToFlap(): boolean {
    return this.breaks === BREAKS_MIN;
  }

  isFlapping(nowMs: number): boolean {
    return this.breaks >= BREAKS_MIN && (this.worksSinceMs !== undefined || nowMs - this.brokeMs < AWAY_MS);
  }
}
