/**
 * The last minutes of this node, second by second. It is kept while nobody looks, because people open a dashboard
 * after something has gone wrong.
 */
import type { Labels, NodeId } from "../../../core/ports.js";
import type { Second } from "../reports/survey-reports.js";
import type { Edge, ReadableMeter } from "../server/edge.js";

export const SECONDS_KEPT = 180;
const MS_PER_SECOND = 1000;
/** Results that are answers, not failures. */
const ANSWERS: readonly unknown[] = ["ok", "not-found", "unmet", "fenced"];

type Counts = Omit<Second, "at" | "p50Ms" | "p99Ms" | "down">;

export class History {
  private seconds: readonly Second[] = [];
  private readonly downSinceMs = new Map<NodeId, number>();
  private counts: Counts;
  private countedMs = performance.now();
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly edge: Edge,
    private readonly meter: ReadableMeter,
  ) {
    this.counts = this.countAll();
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

  /** For how long this node has not reached a member; undefined: it does. */
  downMs(node: NodeId): number | undefined {
    const sinceMs = this.downSinceMs.get(node);
    return sinceMs === undefined ? undefined : Math.round(performance.now() - sinceMs);
  }

  /** Ends a second. */
  record(): void {
    const { node, durations, wallMs } = this.edge;
    const [before, counts, nowMs] = [this.counts, this.countAll(), performance.now()];
    const lengthMs = Math.max(1, nowMs - this.countedMs);
    const rate = (name: keyof Counts) => rounded(((counts[name] - before[name]) * MS_PER_SECOND) / lengthMs);
    const rates = Object.fromEntries(Object.keys(counts).map((name) => [name, rate(name as keyof Counts)])) as Counts;
    const [p50Ms, p99Ms] = [0.5, 0.99].map((share) => durations.quantile(share)).map((ms) => ms && rounded(ms));
    const down = node.peers.members().flatMap(({ node, isUp }) => (isUp ? [] : node));
    const at = Math.round(wallMs() / MS_PER_SECOND);
    // After the clock was set back, seconds of the future are dropped.
    const kept = this.seconds.filter((second) => second.at < at && second.at > at - SECONDS_KEPT);
    this.seconds = [...kept, { at, ...rates, p50Ms, p99Ms, down: down.length === 0 ? undefined : down }];
    for (const node of this.downSinceMs.keys()) if (!down.includes(node)) this.downSinceMs.delete(node);
    for (const node of down) if (!this.downSinceMs.has(node)) this.downSinceMs.set(node, nowMs);
    [this.counts, this.countedMs] = [counts, nowMs];
    durations.clear();
  }

  private countAll(): Counts {
    const sum = (metric: string, counts: (labels: Labels) => boolean = () => true) =>
      this.meter.readings(metric).reduce((all, { labels, value }) => all + (counts(labels) ? value : 0), 0);
    const failed = (metric: string) => sum(metric, ({ result }) => !ANSWERS.includes(result));
    return {
      reads: sum("murmur_reads_total"),
      writes: sum("murmur_writes_total"),
      failed: failed("murmur_reads_total") + failed("murmur_writes_total"),
      readRepairs: sum("murmur_read_repairs_total"),
      hedges: sum("murmur_hedges_total", ({ outcome }) => outcome === "sent"),
      hedgesWon: sum("murmur_hedges_total", ({ outcome }) => outcome === "won"),
    };
  }
}

function rounded(value: number): number {
  return Math.round(value * 100) / 100;
}
