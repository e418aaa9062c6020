/** The verdict of the soak: whether the curves have levelled off, under a load that the cluster has really served. */
import { DEFAULT_LIMITS, MIB } from "../../src/core/config/limits.js";
import { HELD_AT_LIMITS } from "../../src/machine/storage/checkpoint.js";
import { spreadOf } from "../shared/spread.js";
import type { Sample } from "./sampler.js";

export const RISE_MAX = 1.2;
/** A cluster that refuses a load would stay level too. A kill fails only the few operations that are under way. */
const FAILED_SHARE_MAX = 0.01;
/**
 * The write-ahead log keeps the largest size that it has reached, so one slow checkpoint doubles it for good. It is held
 * to its ceiling instead of a trend. A quarter of the limit is for the group that crosses the ceiling.
 */
export const WAL_MIB_MAX = ((HELD_AT_LIMITS + 0.25) * DEFAULT_LIMITS.walBytesMax) / MIB;

export type Measure = (sample: Sample) => number | undefined;

export function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

export function highest(name: "filesMib" | "walMib" | "residentMib"): Measure {
  return ({ nodes }) => {
    const values = Object.values(nodes).map((node) => node[name]);
    return values.length === 0 ? undefined : Math.max(...values);
  };
}

export const JUDGED = {
  "files, MiB": highest("filesMib"),
  // Free pages in the files would hide a slow rise.
  "records, MiB": ({ spaces }) => sumOf(Object.values(spaces).map(({ bytes }) => bytes)) / MIB,
  "dead records": ({ dead }) => sumOf(Object.values(dead)),
  "memory, MiB": highest("residentMib"),
  "p99, ms": ({ p99Ms }) => p99Ms,
} as const satisfies Record<string, Measure>;

export interface Trend {
  /** The medians of the middle and of the last third; undefined without a sample. */
  readonly middle: number | undefined;
  readonly last: number | undefined;
  readonly verdict: "level" | "rises" | "has no samples";
}

export function trendOf(samples: readonly Sample[], measure: Measure): Trend {
  const [middle, last] = [1, 2].map((third) => {
    const part = samples.slice((third * samples.length) / 3, ((third + 1) * samples.length) / 3);
    const values = part.flatMap((sample) => measure(sample) ?? []);
    return values.length === 0 ? undefined : spreadOf(values).median;
  });
  if (middle === undefined || last === undefined) return { middle, last, verdict: "has no samples" };
  return { middle, last, verdict: last <= RISE_MAX * middle ? "level" : "rises" };
}

export interface LoadTotal {
  readonly load: string;
  readonly operations: number;
  readonly failed: number;
}

export function totalsOf(samples: readonly Sample[]): LoadTotal[] {
  return Object.keys(samples[0]?.loads ?? {}).map((load) => ({
    load,
    operations: sumOf(samples.map(({ loads }) => loads[load]?.operations ?? 0)),
    failed: sumOf(samples.map(({ loads }) => loads[load]?.failed ?? 0)),
  }));
}

/** Says what is wrong with the samples. The list is empty if they pass. */
export function faultsOf(samples: readonly Sample[]): string[] {
  const rising = Object.entries<Measure>(JUDGED).flatMap(([name, measure]) => {
    const { verdict } = trendOf(samples, measure);
    return verdict === "level" ? [] : `the curve "${name}" ${verdict}`;
  });
  const failing = totalsOf(samples).filter(({ operations, failed }) => failed > FAILED_SHARE_MAX * operations);
  const walMib = Math.max(...samples.flatMap((sample) => highest("walMib")(sample) ?? []));
  return [
    ...rising,
    ...(walMib > WAL_MIB_MAX ? [`a write-ahead log had ${Math.round(walMib)} MiB, more than ${WAL_MIB_MAX}`] : []),
    ...failing.map(({ load, operations, failed }) => `${load}: ${failed} of ${operations} operations failed`),
  ];
}
