/**
 * Who lags: the one rule by which nodes and clients tell a limping node from the others.
 *
 * A node with a slow disk or a delayed network still responds, so no failure detector reports it (Do et al., Limplock,
 * 2013). It shows only in comparison with nodes that do the same work at the same distance.
 *
 * So a node that is alone in its datacenter never lags. Nor may a slow node whose work crosses datacenters, because the
 * distance makes the others slow too.
 */

/** No node lags that takes at most this long. Healthy nodes differ by that much, through pauses and queues. */
export const LAG_MS_MIN = 50;
/** A node lags if it takes more than so many times the median. */
const LAG_FACTOR = 3;
/** The share of a remembered time that is left after a quicker response. */
const KEPT_SHARE = 0.8;

/**
 * Whether a node that takes `ms` lags behind its group. `groupMs` has the times of comparable nodes, such as those of
 * one datacenter, with that of the node itself.
 *
 * The yardstick is the median, and of two middle values the lower one. So at most half of a group lag, and none if all
 * are slow.
 */
export function lags(ms: number, groupMs: readonly number[]): boolean {
  if (ms <= LAG_MS_MIN) return false;
  const medianMs = lowerMedian(groupMs);
  return medianMs !== undefined && ms > LAG_FACTOR * medianMs;
}

export function lowerMedian(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >> 1];
}

/**
 * The longest time that a node has recently taken. Pure: time comes as an argument.
 *
 * It fades with each quicker response, so that a busy node is soon forgiven one pause. It also fades with time, so that
 * a node which nobody asks any more is tried again.
 */
export class Slowness {
  private ms = 0;
  private notedAtMs = 0;

  constructor(private readonly halfLifeMs: number) {}

  note(tookMs: number, nowMs: number): void {
    this.ms = Math.max(tookMs, KEPT_SHARE * this.msAt(nowMs));
    this.notedAtMs = nowMs;
  }

  msAt(nowMs: number): number {
    // A time that is too short for a lag need not fade, which saves healthy nodes the power.
    if (this.ms <= LAG_MS_MIN) return this.ms;
    return this.ms * 2 ** ((this.notedAtMs - nowMs) / this.halfLifeMs);
  }
}
