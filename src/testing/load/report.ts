/**
 * The results of load tests: latency histograms, and the report of a run. Both can be added up over several processes
 * and rounds.
 */

import { assert } from "../../util/assert.js";
import type { MachineTime } from "./machine-time.js";
import type { ClientHedges } from "./sender.js";

const LEAST_MS = 0.001;
const BUCKETS_PER_DOUBLING = 64;
/** The number of buckets, which is enough for durations of about 70 minutes. */
export const BUCKETS: number = 32 * BUCKETS_PER_DOUBLING;
/** A percentile is reported only if at least so many samples lie above it. With fewer, it would be chance. */
const SAMPLES_ABOVE_MIN = 10;

/** Index and count of each bucket that is not empty: a histogram in a message. */
export type Counts = ReadonlyArray<readonly [bucket: number, count: number]>;

/** A point of the distribution: `shareAbove` of all durations are longer than `ms`. */
interface TailPoint {
  readonly ms: number;
  readonly shareAbove: number;
}

/**
 * A histogram of durations. Its buckets grow geometrically, 64 for each doubling. So a percentile is wrong by 0.55 % at
 * most, and the memory is constant.
 *
 * Histograms of several rounds and processes can be added up. `perf_hooks.createHistogram` cannot, because it cannot be
 * sent to another process. Old samples count as much as new ones, unlike in util/quantile.ts, which decides about
 * hedges.
 */
export class Histogram {
  private readonly counts = new Float64Array(BUCKETS);
  private total = 0;

  static of(counts: Counts): Histogram {
    const histogram = new Histogram();
    histogram.add(counts);
    return histogram;
  }

  get count(): number {
    return this.total;
  }

  record(durationMs: number): void {
    this.addTo(bucketOf(durationMs), 1);
  }

  add(counts: Counts): void {
    for (const [bucket, count] of counts) this.addTo(bucket, count);
  }

  /** The duration that this share of all samples does not exceed. Undefined if too few samples lie above it. */
  quantile(share: number): number | undefined {
    const rank = Math.ceil(share * this.total - 1e-9);
    return this.total - rank < SAMPLES_ABOVE_MIN ? undefined : this.atRank(rank);
  }

  /** The longest duration; undefined if there is none. */
  get mostMs(): number | undefined {
    return this.total === 0 ? undefined : this.atRank(this.total);
  }

  toCounts(): Counts {
    const result: Array<readonly [number, number]> = [];
    for (const [bucket, count] of this.counts.entries()) if (count > 0) result.push([bucket, count]);
    return result;
  }

  /** The distribution, from short to long durations. */
  steps(): TailPoint[] {
    let above = this.total;
    return this.toCounts().map(([bucket, count]) => {
      above -= count;
      return { ms: middleMs(bucket), shareAbove: above / this.total };
    });
  }

  private addTo(bucket: number, count: number): void {
    this.counts[bucket] = (this.counts[bucket] as number) + count;
    this.total += count;
  }

  private atRank(rank: number): number {
    let passed = 0;
    for (const [bucket, count] of this.counts.entries()) {
      passed += count;
      if (passed >= rank && count > 0) return middleMs(bucket);
    }
    assert(false, "the rank is at most the number of samples");
  }
}

function bucketOf(durationMs: number): number {
  const bucket = Math.floor(Math.log2(durationMs / LEAST_MS) * BUCKETS_PER_DOUBLING);
  return Math.min(BUCKETS - 1, Math.max(0, bucket));
}

/** The geometric middle of a bucket, so that the error is the same in both directions. */
export function middleMs(bucket: number): number {
  return LEAST_MS * 2 ** ((bucket + 0.5) / BUCKETS_PER_DOUBLING);
}

/** How many samples a percentile needs. */
export function samplesFor(share: number): number {
  return Math.round(SAMPLES_ABOVE_MIN / (1 - share));
}

/** The results of one side of a run, without its warm-up. */
export interface LoadReport {
  /** Latencies of each round, from when a request is due until it ends. Refused requests are left out. */
  readonly readRounds: readonly Counts[];
  readonly writeRounds: readonly Counts[];
  /** The writes of all rounds. */
  readonly writes: Counts;
  /** Times from due to sent. They are the delay of the generator itself. */
  readonly waits: Counts;
  readonly errors: ReadonlyArray<readonly [code: string, count: number]>;
  readonly answered: number;
  /** Successful reads that found no value. */
  readonly missing: number;
  /** Spare replicas that nodes have asked, as their responses tell. */
  readonly nodeHedges: number;
  /** Reads and writes that the client has sent to a second node. */
  readonly clientHedges: number;
  readonly clientHeldBack: Omit<ClientHedges, "sent">;
  /** The time of the side's slots, and of the wait for its last responses. */
  readonly seconds: number;
  /** The wait for the last responses alone. It is long if the cluster is behind the schedule. */
  readonly overrunSeconds: number;
  /** The CPU time of the generator. */
  readonly cpuMicros: number;
  /** How the cores of the generator's machine have spent the side's slots. */
  readonly machineTime: MachineTime;
  /** The 99th percentile of the delays of the generator's event loop. */
  readonly loopLagMs: number;
}

/** The progress of a run, warm-up included. */
export interface LoadProgress {
  readonly elapsedMs: number;
  readonly answered: number;
  readonly failed: number;
}

/** The percentiles of a report. Those with too few samples are left out. */
export const PERCENTILES: ReadonlyArray<readonly [name: string, share: number]> = [
  ["p50", 0.5],
  ["p90", 0.9],
  ["p95", 0.95],
  ["p99", 0.99],
  ["p99.9", 0.999],
  ["p99.99", 0.9999],
];

export function merged(counts: readonly Counts[]): Histogram {
  const histogram = new Histogram();
  for (const each of counts) histogram.add(each);
  return histogram;
}

/** The errors of all runs, the most frequent first. */
export function allErrors(reports: readonly Pick<LoadReport, "errors">[]): Map<string, number> {
  const errors = new Map<string, number>();
  for (const [code, count] of reports.flatMap((report) => report.errors)) {
    errors.set(code, (errors.get(code) ?? 0) + count);
  }
  return new Map([...errors].sort(([, one], [, other]) => other - one));
}
