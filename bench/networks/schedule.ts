/**
 * When each call is due. This is an open loop: no call waits for another, so all builds get the same calls at the same
 * times. Each kind has a client that makes it *alone*, mostly small and now and then large. One more makes all *mixed*.
 */
import { KINDS, type Kind, type Size } from "./calls.js";
import type { Condition } from "./conditions.js";

export const MIXED = "mixed";
export type ClientName = Kind | typeof MIXED;
export const CLIENTS: readonly ClientName[] = [...KINDS, MIXED];

export interface DueCall {
  readonly client: ClientName;
  readonly kind: Kind;
  readonly size: Size;
  readonly index: number;
  readonly dueMs: number;
}

/** The rates are low, so that a build leaves half of a slow core idle. The cheap reads are more frequent. */
const ALONE_PER_SECOND: Readonly<Record<Kind, number>> = {
  get: 2,
  put: 1,
  range: 6,
  getMany: 0.5,
  batch: 0.5,
  entries: 0.5,
  update: 0.5,
  transaction: 0.5,
};
const MIXED_PER_SECOND = 0.25;
/** No two large calls share a narrow link. The mixed client takes the kinds in turn. */
const LARGE_APART_MS = { alone: 5000, mixed: 1250 };
const BURST = 100;

/** The calls are in the order of their times. */
export function scheduleOf({ perSecond, burstAtMs, pauseMs = 0 }: Condition, lastingMs: number): DueCall[] {
  const calls = KINDS.flatMap((kind, position) => {
    // Each kind has its own place in an interval, so that the load is even.
    const every = (apartMs: number, shift = 0): number[] => {
      const firstMs = (apartMs * (position + shift)) / KINDS.length;
      const length = Math.ceil((lastingMs - firstMs) / apartMs);
      return Array.from({ length }, (_, index) => firstMs + index * apartMs);
    };
    const callsAt = (client: ClientName, size: Size, times: readonly number[]): DueCall[] =>
      times.map((dueMs, index) => ({ client, kind, size, index, dueMs }));

    const large = every(LARGE_APART_MS.alone, 1 / 2);
    const isInPause = (dueMs: number) => large.some((largeMs) => largeMs <= dueMs && dueMs < largeMs + pauseMs);
    const small = every(1000 / (perSecond?.[kind] ?? ALONE_PER_SECOND[kind])).filter((dueMs) => !isInPause(dueMs));
    const burstMs = burstAtMs?.[kind] ?? lastingMs;
    const burst: number[] = burstMs < lastingMs ? Array(BURST).fill(burstMs) : [];
    return [
      ...callsAt(kind, "small", [...small, ...burst]),
      ...callsAt(kind, "large", large),
      ...callsAt(MIXED, "small", every(1000 / MIXED_PER_SECOND, 1 / 2)),
      ...callsAt(MIXED, "large", every(KINDS.length * LARGE_APART_MS.mixed)),
    ];
  });
  return calls.sort((one, other) => one.dueMs - other.dueMs);
}
