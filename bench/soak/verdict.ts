/** The verdict of the soak: whether the curves have levelled off, under a load that the cluster has really served. */
import { MIB } from "../../src/core/config/limits.js";
import { spreadOf } from "../shared/spread.js";
import type { Sample } from "./sampler.js";

export const RISE_MAX = 1.2;
/** A cluster that refuses a load would stay level too. A kill fails only the few operations that are under way. */
const FAILED_SHARE_MAX = 0.01;

export type Measure = (sample: Sample) => number | undefined;

export function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

function highest(name: "filesMib" | "residentMib"): Measure {
  return ({ nodes }) => {
    const values = Object.values(nodes).map((node) => node[name]);
    return values.length === 0 ? undefined : Math.max(...values);
  };
}

export const JUDGED = {
  "files, MiB": highest("filesMib"),
  // The write-ahead log is most of the files of a small store, and would hide a slow rise.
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
  return [
    ...rising,
    ...failing.map(({ load, operations, failed }) => `${load}: ${failed} of ${operations} operations failed`),
  ];
}
