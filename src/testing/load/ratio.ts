/**
 * The ratio of a percentile between two sides, with its spread: the range in which other runs would probably end.
 *
 * Slow requests come in bursts: one pause of 30 ms makes all of the slowest thousandth. So single requests are no
 * independent samples, but rounds nearly are. The spread comes from drawing whole rounds again and again, with
 * repetition (a block bootstrap). A round is drawn for both sides together, because they had the same disturbances.
 */

import { below, SeededRandom } from "../../util/seeded-random.js";
import { lowerBound } from "../../util/sorted.js";
import { BUCKETS, type Counts, merged, middleMs } from "./report.js";

/** With fewer rounds, chance alone makes one side the faster in all of them too often. */
export const ROUNDS_MIN = 8;
const DRAWS = 2000;
/**
 * The share of the draws on each side of the spread. With few rounds, draws vary less than runs do: at 0.5 %, equal sides
 * showed a gain in three of a hundred runs.
 */
const OUTSIDE = 0.001;

export interface Ratio {
  /** How many times longer the first side took. */
  readonly value: number;
  /** The range in which other runs would probably end, or undefined if there are too few rounds. */
  readonly spread: readonly [least: number, most: number] | undefined;
}

/**
 * The ratio of a percentile, or undefined if a side has too few samples for it. The lists have the latencies of each
 * round.
 */
export function ratioOf(first: readonly Counts[], second: readonly Counts[], share: number): Ratio | undefined {
  const [one, other] = [first, second].map((rounds) => merged(rounds).quantile(share));
  if (one === undefined || other === undefined) return undefined;
  const pairs = first.flatMap((counts, round) => {
    const partner = second[round] ?? [];
    return counts.length > 0 && partner.length > 0 ? [[sumsOf(counts), sumsOf(partner)] as const] : [];
  });
  if (pairs.length < ROUNDS_MIN) return { value: one / other, spread: undefined };
  const random = new SeededRandom("ratio");
  const ratios = Float64Array.from({ length: DRAWS }, () => {
    const drawn = pairs.map(() => pairs[below(random, pairs.length)] as (typeof pairs)[number]);
    const sideMs = (side: 0 | 1) =>
      quantileMs(
        drawn.map((pair) => pair[side]),
        share,
      );
    return sideMs(0) / sideMs(1);
  }).sort();
  const outside = Math.floor(OUTSIDE * DRAWS);
  const least = ratios[outside] as number;
  const most = ratios[DRAWS - 1 - outside] as number;
  const value = one / other;
  return { value, spread: [Math.min(value, least), Math.max(value, most)] };
}

/** For each bucket of a histogram, the samples in it and below it. */
function sumsOf(counts: Counts): Float64Array {
  const sums = new Float64Array(BUCKETS);
  for (const [bucket, count] of counts) sums[bucket] = count;
  for (let bucket = 1; bucket < BUCKETS; bucket++)
    sums[bucket] = (sums[bucket] as number) + (sums[bucket - 1] as number);
  return sums;
}

/** The percentile of several rounds together, by binary search: to merge them for each draw would take seconds. */
function quantileMs(rounds: readonly Float64Array[], share: number): number {
  const upTo = (bucket: number) => rounds.reduce((sum, sums) => sum + (sums[bucket] as number), 0);
  const rank = Math.ceil(share * upTo(BUCKETS - 1) - 1e-9);
  return middleMs(lowerBound(0, BUCKETS - 1, (bucket) => upTo(bucket) < rank));
}
