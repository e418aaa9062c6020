/**
 * The two measurements that playground and lessons share: stale reads at each level, and the tail of reads with hedging
 * off and on. Both end after a few seconds, also in a cluster where each request runs into its timeout.
 */
import { randomUUID } from "node:crypto";
import { isDone, pathOf, type Send } from "./requests.js";
import type { Freshness, FreshPicture, Level, TailPicture } from "./shown.js";

/** Where an experiment runs. */
export interface Ground {
  readonly send: Send;
  /** The nodes that get requests. */
  readonly urls: readonly string[];
  /** A bucket of registers that holds nothing of value. */
  readonly bucket: string;
}

const LEVELS: readonly Level[] = ["ONE", "QUORUM", "ALL"];
/** Whatever an experiment writes goes away by itself. */
export const EXPIRING = "ttl=10m";

const PAIRS = 100;
const LEVEL_MS_MAX = 4000;
const RACE_MS_MAX = 10_000;
/** Requests under way at a time. More would measure how they wait for each other. */
const LANES = 4;
const RACE_KEYS = 16;
const HEDGE = "5ms";

export async function measureFreshness(ground: Ground): Promise<FreshPicture> {
  const levels: Freshness[] = [];
  for (const level of LEVELS) levels.push(await freshnessAt(level, ground));
  return { kind: "fresh", levels };
}

async function freshnessAt(level: Level, { send, urls, bucket }: Ground): Promise<Freshness> {
  const times: number[] = [];
  let [stale, failed] = [0, 0];
  await inLanes(PAIRS, LEVEL_MS_MAX, async (turn) => {
    const [key, value] = [`${bucket}/pair-${turn}`, randomUUID()];
    const further = 1 + (Math.floor(turn / urls.length) % Math.max(1, urls.length - 1));
    const path = pathOf(key, `w=${level}&${EXPIRING}`);
    const written = await send(urlAt(urls, turn), { method: "PUT", path, body: value });
    const read = isDone(written)
      ? await send(urlAt(urls, turn + further), { method: "GET", path: pathOf(key, `r=${level}&hedge=never`) })
      : undefined;
    if (read?.status !== 200 && read?.status !== 404) failed++;
    else times.push(written.elapsedMs + read.elapsedMs);
    if (read?.status === 404 || (read?.status === 200 && read.body !== value)) stale++;
  });
  return { level, fresh: times.length - stale, stale, failed, medianMs: quantile(sorted(times), 0.5) };
}

/** Makes `reads` reads with hedging off and as many with it on. They take turns, so both meet the same faults. */
export async function raceHedging({ send, urls, bucket }: Ground, reads: number): Promise<TailPicture> {
  const keyOf = (turn: number) => `${bucket}/race-${turn % RACE_KEYS}`;
  await inLanes(RACE_KEYS, LEVEL_MS_MAX, async (turn) => {
    await send(urlAt(urls, turn), { method: "PUT", path: pathOf(keyOf(turn), `w=QUORUM&${EXPIRING}`), body: turn });
  });
  const [off, on]: [number[], number[]] = [[], []];
  let failed = 0;
  await inLanes(reads, RACE_MS_MAX, async (turn) => {
    const sides = [[off, "never"] as const, [on, HEDGE] as const];
    // The first of two reads may teach the node which replica is slow, so neither side is always the first.
    for (const [times, hedge] of turn % 2 === 0 ? sides : sides.reverse()) {
      const path = pathOf(keyOf(turn), `r=QUORUM&hedge=${hedge}`);
      const answer = await send(urlAt(urls, turn), { method: "GET", path });
      if (isDone(answer)) times.push(Math.round(answer.elapsedMs * 100) / 100);
      else failed++;
    }
  });
  return { kind: "tail", off: sorted(off), on: sorted(on), failed };
}

/** The time within which this share of the sorted `times` lies. */
export function quantile(times: readonly number[], share: number): number | undefined {
  return times[Math.min(times.length - 1, Math.floor(times.length * share))];
}

function sorted(times: number[]): number[] {
  return times.sort((a, b) => a - b);
}

function urlAt(urls: readonly string[], turn: number): string {
  return urls[turn % urls.length] as string;
}

async function inLanes(turns: number, durationMsMax: number, work: (turn: number) => Promise<void>): Promise<void> {
  const endMs = performance.now() + durationMsMax;
  let next = 0;
  const lane = async () => {
    while (next < turns && performance.now() < endMs) await work(next++);
  };
  await Promise.all(Array.from({ length: LANES }, lane));
}
