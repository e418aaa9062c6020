/**
 * Rates and percentiles of a node's requests, interval by interval. The event `stats` and the history of the dashboard
 * each have a sampler, because their intervals differ.
 */

import { createHistogram } from "node:perf_hooks";
import type { Rates } from "../../api/reports/events.js";
import type { Labels, Meter } from "../../core/ports.js";
import type { Edge } from "./edge.js";

const US_PER_MS = 1000;
const MS_PER_SECOND = 1000;
const DURATION_US_MAX = 10 * 60 * MS_PER_SECOND * US_PER_MS;

/** The value of a counter or gauge for one set of labels. */
interface Reading {
  readonly labels: Labels;
  readonly value: number;
}

/** A meter that can also be read. */
export interface ReadableMeter extends Meter {
  /** All series of a counter or gauge. */
  readings(name: string): readonly Reading[];
  /** All metrics in the text format of Prometheus. */
  text(): Promise<string>;
}

/** What has happened in one interval. Rates are per second, and a result that did not occur is left out. */
export interface Sample {
  readonly intervalMs: number;
  /** The rates of reads by their result, summed over all consistency levels. */
  readonly reads: Rates;
  /** The rates of writes by their result, summed over all consistency levels. */
  readonly writes: Rates;
  /** The rates of hedged reads by their outcome. */
  readonly hedges: Rates;
  readonly readRepairs: number;
  /** How many requests got a response and, if there were any, how long they took. */
  readonly durations: {
    readonly answered: number;
    readonly p50Ms?: number;
    readonly p99Ms?: number;
    readonly maxMs?: number;
  };
}

/** The values of one counter, by the value of one label. */
type Counts = ReadonlyMap<string, number>;

export class RequestSampler {
  private readonly durationsUs = createHistogram({ lowest: 1, highest: DURATION_US_MAX, figures: 3 });
  private counters: ReturnType<typeof readCounters>;
  private sinceMs = performance.now();

  /** Begins the first interval. Until `stop`, the edge reports the duration of each request to this sampler. */
  constructor(
    private readonly edge: Pick<Edge, "samplers">,
    private readonly meter: ReadableMeter,
  ) {
    this.counters = readCounters(meter);
    edge.samplers.add(this);
  }

  stop(): void {
    this.edge.samplers.delete(this);
  }

  record(durationMs: number): void {
    this.durationsUs.record(Math.max(1, Math.round(durationMs * US_PER_MS)));
  }

  /** Ends an interval and begins the next one. */
  take(): Sample {
    const nowMs = performance.now();
    const intervalMs = Math.max(1, nowMs - this.sinceMs);
    const before = this.counters;
    const after = readCounters(this.meter);
    const sample = {
      intervalMs: Math.round(intervalMs),
      reads: ratesOf(before.reads, after.reads, intervalMs),
      writes: ratesOf(before.writes, after.writes, intervalMs),
      hedges: ratesOf(before.hedges, after.hedges, intervalMs),
      readRepairs: rateOf(after.readRepairs - before.readRepairs, intervalMs),
      durations: this.durations(),
    };
    this.counters = after;
    this.sinceMs = nowMs;
    this.durationsUs.reset();
    return sample;
  }

  private durations(): Sample["durations"] {
    const { durationsUs } = this;
    if (durationsUs.count === 0) return { answered: 0 };
    return {
      answered: durationsUs.count,
      p50Ms: durationsUs.percentile(50) / US_PER_MS,
      p99Ms: durationsUs.percentile(99) / US_PER_MS,
      maxMs: durationsUs.max / US_PER_MS,
    };
  }
}

function readCounters(meter: ReadableMeter) {
  return {
    reads: countsBy(meter, "murmur_reads_total", "result"),
    writes: countsBy(meter, "murmur_writes_total", "result"),
    hedges: countsBy(meter, "murmur_hedges_total", "outcome"),
    readRepairs: totalOf(meter, "murmur_read_repairs_total"),
  };
}

function countsBy(meter: ReadableMeter, metric: string, label: string): Counts {
  const counts = new Map<string, number>();
  for (const { labels, value } of meter.readings(metric)) {
    const name = String(labels[label]);
    counts.set(name, (counts.get(name) ?? 0) + value);
  }
  return counts;
}

/** The sum of all series of a counter or gauge. */
export function totalOf(meter: ReadableMeter, metric: string): number {
  return meter.readings(metric).reduce((sum, { value }) => sum + value, 0);
}

function ratesOf(before: Counts, after: Counts, intervalMs: number): Rates {
  const rates: Record<string, number> = {};
  for (const [name, count] of after) {
    const rate = rateOf(count - (before.get(name) ?? 0), intervalMs);
    if (rate > 0) rates[name] = rate;
  }
  return rates;
}

function rateOf(count: number, intervalMs: number): number {
  return toThousandths((count * MS_PER_SECOND) / intervalMs);
}

/** Rounds to three decimals. */
export function toThousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
