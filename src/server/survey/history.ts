/**
 * The last minutes of this node, second by second. It is kept while nobody looks, because people open a dashboard
 * after something has gone wrong.
 */

import type { Rates } from "../../api/reports/events.js";
import type { Second } from "../../api/reports/survey-reports.js";
import type { NodeId } from "../../core/ports.js";
import type { Edge } from "../edge/edge.js";
import { type ReadableMeter, RequestSampler, toThousandths } from "../edge/request-sampler.js";

export const SECONDS_KEPT = 180;
const MS_PER_SECOND = 1000;
/** These results do not count as failures. */
const REGULAR_RESULTS: readonly string[] = ["ok", "not-found", "unmet", "fenced"];

export class History {
  private seconds: readonly Second[] = [];
  private readonly downSinceMs = new Map<NodeId, number>();
  private readonly sampler: RequestSampler;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly edge: Edge,
    meter: ReadableMeter,
  ) {
    this.sampler = new RequestSampler(edge, meter);
  }

  /** Records at each full second of the wall clock, so that the seconds of all nodes are the same. */
  start(): void {
    const nowMs = this.edge.wallMs();
    // Rounded, because a timer may come a little early.
    const waitMs = (Math.round(nowMs / MS_PER_SECOND) + 1) * MS_PER_SECOND - nowMs;
    this.timer = setTimeout(() => {
      this.record();
      this.start();
    }, waitMs).unref();
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  last(secondsMax: number): readonly Second[] {
    return this.seconds.slice(Math.max(0, this.seconds.length - secondsMax));
  }

  /** For how long this node has not reached a member, or undefined if it reaches it. */
  downMs(node: NodeId): number | undefined {
    const sinceMs = this.downSinceMs.get(node);
    return sinceMs === undefined ? undefined : Math.round(performance.now() - sinceMs);
  }

  /** Ends a second. */
  record(): void {
    const { node, wallMs } = this.edge;
    const nowMs = performance.now();
    const { reads, writes, hedges, readRepairs, durations } = this.sampler.take();
    const down = node.peers.members().flatMap(({ node, isUp }) => (isUp ? [] : node));
    const at = Math.round(wallMs() / MS_PER_SECOND);
    // After the clock was set back, seconds of the future are dropped.
    const kept = this.seconds.filter((second) => second.at < at && second.at > at - SECONDS_KEPT);
    const second = {
      at,
      reads: sumOf([reads]),
      writes: sumOf([writes]),
      failed: sumOf([reads, writes], REGULAR_RESULTS),
      readRepairs,
      hedges: hedges.sent ?? 0,
      hedgesWon: hedges.won ?? 0,
      p50Ms: durations.p50Ms,
      p99Ms: durations.p99Ms,
      down: down.length === 0 ? undefined : down,
    };
    this.seconds = [...kept, second];
    for (const node of this.downSinceMs.keys()) if (!down.includes(node)) this.downSinceMs.delete(node);
    for (const node of down) if (!this.downSinceMs.has(node)) this.downSinceMs.set(node, nowMs);
  }
}

/** Adds up the rates of all results, except those in `excluded`. */
function sumOf(all: readonly Rates[], excluded: readonly string[] = []): number {
  const included = all.flatMap((rates) => Object.entries(rates)).filter(([result]) => !excluded.includes(result));
  return toThousandths(included.reduce((sum, [, rate]) => sum + rate, 0));
}
