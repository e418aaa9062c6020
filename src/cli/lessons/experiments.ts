/**
 * The two measurements that playground and lessons share: stale reads at each level, and the tail of reads with hedging
 * off and on. Both end after a few seconds, also in a cluster where each request runs into its timeout.
 */
import { randomUUID } from "node:crypto";
import { isDone, pathOf, type Send } from "./requests.js";
import type { Freshness, FreshPicture, Level, TailPicture } from "./shown.js";

/** Where an experiment runs. */
export interface Target {
  readonly send: Send;
  /** The nodes that get requests. */
  readonly urls: readonly string[];
  /** A bucket of registers that holds nothing of value. */
  readonly bucket: string;
}

/** A write, and a read of it through another node. */
interface Pair {
  readonly level: Level;
  readonly outcome: "fresh" | "stale" | "failed";
  readonly tookMs: number;
}

const LEVELS: readonly Level[] = ["ONE", "QUORUM", "ALL"];
/** Whatever an experiment writes goes away by itself. */
export const TTL_MS = 10 * 60_000;
export const EXPIRING = `ttl=${TTL_MS}ms`;

const PAIRS = 100;
const EXPERIMENT_MS_MAX = 8000;
/** Requests under way at a time. More would measure how they wait for each other. */
const LANES = 4;
const RACE_KEYS = 16;
const HEDGE = "5ms";

/** The levels alternate, so that none of them alone meets nodes that have just started and are still slow. */
export async function measureFreshness(target: Target): Promise<FreshPicture> {
  const pairs: Pair[] = [];
  await inLanes(PAIRS * LEVELS.length, EXPERIMENT_MS_MAX, async (index) => {
    pairs.push(await writeAndRead(target, LEVELS[index % LEVELS.length] as Level, Math.floor(index / LEVELS.length)));
  });
  const levels = LEVELS.map((level): Freshness => {
    const own = pairs.filter((pair) => pair.level === level);
    const counted = (outcome: Pair["outcome"]) => own.filter((pair) => pair.outcome === outcome).length;
    const times = sorted(own.filter(({ outcome }) => outcome !== "failed").map(({ tookMs }) => tookMs));
    const medianMs = quantile(times, 0.5);
    return { level, fresh: counted("fresh"), stale: counted("stale"), failed: counted("failed"), medianMs };
  });
  return { kind: "fresh", levels };
}

async function writeAndRead({ send, urls, bucket }: Target, level: Level, index: number): Promise<Pair> {
  const key = `${bucket}/${level}-${index}`;
  const value = randomUUID();
  const path = pathOf(key, `w=${level}&${EXPIRING}`);
  const written = await send(urlAt(urls, index), { method: "PUT", path, body: value });
  if (!isDone(written)) return { level, outcome: "failed", tookMs: written.elapsedMs };
  const other = urlAt(urls, index + 1 + (Math.floor(index / urls.length) % Math.max(1, urls.length - 1)));
  const read = await send(other, { method: "GET", path: pathOf(key, `r=${level}&hedge=never`) });
  const outcome = read.body === value ? "fresh" : read.status === 200 || read.status === 404 ? "stale" : "failed";
  return { level, outcome, tookMs: written.elapsedMs + read.elapsedMs };
}

/** Makes `reads` reads with hedging off and as many with it on. They alternate, so both meet the same faults. */
export async function raceHedging({ send, urls, bucket }: Target, reads: number): Promise<TailPicture> {
  const keyOf = (index: number) => `${bucket}/race-${index % RACE_KEYS}`;
  await inLanes(RACE_KEYS, EXPERIMENT_MS_MAX, async (index) => {
    await send(urlAt(urls, index), { method: "PUT", path: pathOf(keyOf(index), `w=QUORUM&${EXPIRING}`), body: index });
  });
  const off: number[] = [];
  const on: number[] = [];
  let failed = 0;
  await inLanes(reads, EXPERIMENT_MS_MAX, async (index) => {
    const sides = [[off, "never"] as const, [on, HEDGE] as const];
    // The first of two reads may teach the node which replica is slow, so neither side is always the first.
    for (const [times, hedge] of index % 2 === 0 ? sides : sides.reverse()) {
      const path = pathOf(keyOf(index), `r=QUORUM&hedge=${hedge}`);
      const response = await send(urlAt(urls, index), { method: "GET", path });
      if (isDone(response)) times.push(Math.round(response.elapsedMs * 100) / 100);
      else failed++;
    }
  });
  return {
    kind: "tail",
    off: sorted(off),
    on: sorted(on),
    failed,
    unmade: 2 * reads - off.length - on.length - failed,
  };
}

/** The time within which this share of the sorted `times` lies. */
export function quantile(times: readonly number[], share: number): number | undefined {
  return times[Math.min(times.length - 1, Math.floor(times.length * share))];
}

function sorted(times: number[]): number[] {
  return times.sort((a, b) => a - b);
}

function urlAt(urls: readonly string[], index: number): string {
  return urls[index % urls.length] as string;
}

async function inLanes(count: number, durationMsMax: number, work: (index: number) => Promise<void>): Promise<void> {
  const endMs = performance.now() + durationMsMax;
  let next = 0;
  const lane = async () => {
    while (next < count && performance.now() < endMs) await work(next++);
  };
  await Promise.all(Array.from({ length: LANES }, lane));
}
