/**
 * The recorded time of each file of tests (times.json), and the division of the long tests into shards of equal time.
 *
 * A run with MURMUR_RECORD_TIMES=1 renews the times of its files. Short tests count in CPU time, and long ones by the clock.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import type { FileTime } from "./run-files.js";

const SOURCES = new URL("../../test/", import.meta.url);
const FILE = new URL("times.json", SOURCES);
/** A file that has no recorded time yet counts as this long. */
const UNKNOWN_SECONDS = 30;
/** The first shard of CI also runs the lint, the short tests and the packed packages, which take about this time. */
const FIRST_SHARD_SECONDS = 360;

export interface Shard {
  /** It counts from 1. */
  readonly number: number;
  readonly count: number;
}

export function recordedTimes(): Record<string, number> {
  return JSON.parse(readFileSync(FILE, "utf8"));
}

export function recordTimes(times: readonly FileTime[]): void {
  const renewed = times.map(({ name, seconds }) => [name, Number(seconds.toFixed(1))] as const);
  const all = [...new Map([...Object.entries(recordedTimes()), ...renewed])];
  const kept = all.filter(([name]) => existsSync(new URL(name, SOURCES))).sort(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(kept), undefined, 2)}\n`);
}

/** The shard that a text such as `2/3` names, or undefined if it names none. */
export function shardNamed(text: string): Shard | undefined {
  const [number = 0, count = 0] = /^(\d{1,3})\/(\d{1,3})$/.exec(text)?.slice(1).map(Number) ?? [];
  return number >= 1 && number <= count ? { number, count } : undefined;
}

/**
 * The files of one shard. The longest file goes first, each to the shard that has the least so far. `atOnce` tells how
 * many files run beside each other in a file's stage, so that each takes only that share of its time.
 */
export function filesOfShard(
  names: readonly string[],
  { number, count }: Shard,
  atOnce: (name: string) => number,
  times = recordedTimes(),
): string[] {
  const secondsOf = (name: string) => (times[name] ?? UNKNOWN_SECONDS) / atOnce(name);
  const loads: number[] = Array.from({ length: count }, (_, index) => (index === 0 ? FIRST_SHARD_SECONDS : 0));
  const chosen = new Set<string>();
  for (const name of names.toSorted((a, b) => secondsOf(b) - secondsOf(a))) {
    const least = loads.indexOf(Math.min(...loads));
    loads[least] = (loads[least] as number) + secondsOf(name);
    if (least === number - 1) chosen.add(name);
  }
  return names.filter((name) => chosen.has(name));
}
