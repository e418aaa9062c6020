/**
 * How long small pages usually take, and so when one is hedged.
 *
 * A page takes several times as long as a get. By the delay of gets, nearly all pages would be hedged.
 */

import { HEDGE_SAMPLES_MAX, Quantiles } from "../../util/quantile.js";
import type { ClientLimits } from "../limits.js";

/** Reads of several keys or cells, by the work that they cause. A listing with a prefix goes through other keys too. */
export type PageKind = "range" | "count" | "keys" | "keys-by-prefix" | "entries" | "find" | "batch";

/** A page is late after three times the 90th percentile. A higher percentile would grow with the stalls of one node. */
const ORDINARY_SHARE = 0.9;
const LATE_FACTOR = 3;

export class PageTimes {
  private readonly byKind = new Map<PageKind, Quantiles>();
  /** The last time of each kind stands in for the percentile while there are too few. */
  private readonly lastMs = new Map<PageKind, number>();

  constructor(private readonly limits: ClientLimits) {}

  /** Takes the time of the request that gave a call its result, so a node that loses its races does not count. */
  record(kind: PageKind, tookMs: number, nowMs: number): void {
    const times = this.byKind.get(kind) ?? new Quantiles(this.limits.latencyHalfLifeMs, HEDGE_SAMPLES_MAX);
    times.record(tookMs, nowMs);
    this.byKind.set(kind, times);
    this.lastMs.set(kind, tookMs);
  }

  /** `hedgeMsMax` is no bound here: pages that always take longer would use up the budget of hedges. */
  lateAfterMs(kind: PageKind): number {
    const { hedgeMsMin, hedgeUnmeasuredMs } = this.limits;
    const ordinaryMs = this.byKind.get(kind)?.quantile(ORDINARY_SHARE);
    if (ordinaryMs !== undefined) return Math.max(hedgeMsMin, LATE_FACTOR * ordinaryMs);
    return Math.max(hedgeMsMin, hedgeUnmeasuredMs, LATE_FACTOR * (this.lastMs.get(kind) ?? 0));
  }
}
