/**
 * Quantiles of a stream of durations, some of which were not observed to their end.
 *
 * A cancelled request only tells that it would have taken longer than its age:
 * it is right-censored. If such requests were left out, or counted with their
 * age, the estimate would sink with each of them. So the quantile is that of the
 * product-limit estimator (Kaplan and Meier, 1958): a censored duration counts
 * among those still running up to its age, and not beyond.
 *
 * Old durations count less. Instead of reducing their weights, the weight of new
 * ones doubles every half-life, so that no stored number changes (forward decay:
 * Cormode and others, 2009). Buckets grow geometrically: that bounds both the
 * relative error and the memory.
 *
 * Time alone would forget a busy spell too slowly: its many durations outweigh those of the quiet minutes that follow.
 * So the weight also grows as fast as is needed to keep the sum of all weights at that of `samplesMax` new durations.
 */
import { assert } from "./assert.js";

const LEAST_MS = 0.05;
const BUCKETS_PER_DOUBLING = 8;
/** The number of buckets. They reach up to about 200 s, which is longer than any request may take. */
const BUCKETS = 22 * BUCKETS_PER_DOUBLING;
/** Weights are scaled back to 1 before their sums lose precision. */
const WEIGHT_MAX = 2 ** 20;

/** The greatest factor by which a quantile is above the true one. */
export const QUANTILE_ERROR = 2 ** (1 / BUCKETS_PER_DOUBLING);

/** The samples behind the delay of a hedge: enough for a p99, and few enough to follow the load within seconds. */
export const HEDGE_SAMPLES_MAX = 1000;

export class Quantiles {
  private readonly ended = new Float64Array(BUCKETS);
  private readonly censored = new Float64Array(BUCKETS);
  /** The first bucket in use, and the one after the last: most buckets are never used. */
  private first = BUCKETS;
  private end = 0;
  private total = 0;
  private weight = 1;
  /** The factor by which the weight has grown because of `samplesMax`. */
  private haste = 1;
  private landmarkMs: number | undefined;
  /** A cache of quantiles by their share, valid until the next duration: many callers ask for the same one. */
  private readonly known: { readonly share: number; readonly durationMs: number | undefined }[] = [];

  /** After `halfLifeMs` a duration counts half. */
  constructor(
    private readonly halfLifeMs: number,
    private readonly samplesMax = Number.POSITIVE_INFINITY,
  ) {
    assert(halfLifeMs > 0, "a half-life is positive");
  }

  /** Records a duration that was observed to its end. `nowMs` never goes back. */
  record(durationMs: number, nowMs: number): void {
    this.add(this.ended, durationMs, nowMs);
  }

  /** Records a duration that had not ended at this age, and is no longer observed. */
  recordCensored(ageMs: number, nowMs: number): void {
    this.add(this.censored, ageMs, nowMs);
  }

  /** The number of durations behind the estimate, where older ones count less than 1. */
  get samples(): number {
    return this.total / this.weight;
  }

  /**
   * The duration that this share of all durations does not exceed: 0.95 gives the p95. The estimate is at most 9 % too
   * high. Returns undefined if there are too few samples.
   */
  quantile(share: number): number | undefined {
    assert(share > 0 && share < 1, "a share is between 0 and 1");
    let known = this.known.find((each) => each.share === share);
    if (known === undefined) {
      known = { share, durationMs: this.estimate(share) };
      this.known.push(known);
    }
    return known.durationMs;
  }

  private estimate(share: number): number | undefined {
    // The sum of weights has rounding errors: 20 samples must count as 20.
    if (this.samples + 1e-6 < 1 / (1 - share)) return undefined;
    let atRisk = this.total;
    let survival = 1;
    let last = 0;
    for (let bucket = this.first; bucket < this.end; bucket++) {
      const ended = this.ended[bucket] as number;
      const leaving = ended + (this.censored[bucket] as number);
      if (leaving === 0) continue;
      last = bucket;
      if (ended > 0) survival *= Math.max(0, 1 - ended / atRisk);
      if (survival <= 1 - share + 1e-9) break;
      atRisk -= leaving;
    }
    return upperEdgeMs(last);
  }

  private add(to: Float64Array, durationMs: number, nowMs: number): void {
    // To set the length of an array is slow, even if it stays the same.
    if (this.known.length > 0) this.known.length = 0;
    this.landmarkMs ??= nowMs;
    const byTime = 2 ** ((nowMs - this.landmarkMs) / this.halfLifeMs);
    this.haste = Math.max(this.haste, this.total / this.samplesMax / byTime);
    this.weight = byTime * this.haste;
    if (this.weight > WEIGHT_MAX) this.rescale(nowMs);
    const bucket = bucketOf(durationMs);
    to[bucket] = (to[bucket] as number) + this.weight;
    this.first = Math.min(this.first, bucket);
    this.end = Math.max(this.end, bucket + 1);
    this.total += this.weight;
  }

  private rescale(nowMs: number): void {
    this.total = 0;
    for (const weights of [this.ended, this.censored]) {
      for (let bucket = 0; bucket < BUCKETS; bucket++) {
        weights[bucket] = (weights[bucket] as number) / this.weight;
        this.total += weights[bucket] as number;
      }
    }
    this.landmarkMs = nowMs;
    this.weight = 1;
    this.haste = 1;
  }
}

function bucketOf(durationMs: number): number {
  const bucket = Math.ceil(Math.log2(Math.max(durationMs, LEAST_MS) / LEAST_MS) * BUCKETS_PER_DOUBLING);
  return Math.min(bucket, BUCKETS - 1);
}

function upperEdgeMs(bucket: number): number {
  return LEAST_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING);
}
