/**
 * When each call is due. This is an open loop: no call waits for another, so all builds get the same calls at the same
 * times. Each kind has a client that makes it *alone*, mostly small and now and then large. One more makes all *mixed*.
 */
import { FURTHER_KINDS, type FurtherKind, KINDS, type Kind, type Size } from "./calls.js";
import type { Condition } from "./conditions.js";

export const MIXED = "mixed";
export const DOWNLOADING = "beside a download";
/** Each call of this name has a client of its own, which knows nothing of the cluster yet. */
export const NEW_CLIENT = "by a new client";
export type ClientName = Kind | FurtherKind | typeof MIXED | typeof DOWNLOADING | typeof NEW_CLIENT;
export const CLIENTS: readonly ClientName[] = [...KINDS, ...FURTHER_KINDS, MIXED, DOWNLOADING];

export interface DueCall {
  readonly client: ClientName;
  readonly kind: Kind | FurtherKind;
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
/** The changes of one key are so frequent that several are in flight together. */
const FURTHER_PER_SECOND: Readonly<Partial<Record<FurtherKind, number>>> = {
  overwrite: 4,
  add: 4,
  addTo: 4,
  editMap: 4,
};
const RARE_PER_SECOND = 0.5;
const MIXED_PER_SECOND = 0.25;
const NEW_CLIENTS_APART_MS = 5000;
/** No two large calls share a narrow link. The mixed client takes the kinds in turn. */
const LARGE_APART_MS = { alone: 5000, mixed: 1250 };
const BURST = 100;
/** A download takes 700 ms. Each kind of small call comes at these times after its beginning. */
const DOWNLOADS = { apartMs: 2000, smallAfterMs: [100, 250, 400], kinds: ["get", "put", "range"] } as const;

/** The calls are in the order of their times. */
export function scheduleOf(condition: Condition, lastingMs: number): DueCall[] {
  const { perSecond, burstAtMs, pauseMs = 0, hasDownloads, hasEveryKind } = condition;
  const calls = KINDS.flatMap((kind, position) => {
    const every = (apartMs: number, shift = 0) => timesOf(apartMs, (position + shift) / KINDS.length, lastingMs);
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
  if (hasDownloads) calls.push(...downloadsWithin(lastingMs));
  if (hasEveryKind) calls.push(...furtherCallsWithin(lastingMs), ...firstCallsWithin(lastingMs));
  return calls.sort((one, other) => one.dueMs - other.dueMs);
}

/** Each kind has its own `place` in an interval, from 0 to 1, so that the load is even. */
function timesOf(apartMs: number, place: number, lastingMs: number): number[] {
  const firstMs = apartMs * place;
  const length = Math.ceil((lastingMs - firstMs) / apartMs);
  return Array.from({ length }, (_, index) => firstMs + index * apartMs);
}

function smallCallsAt(client: ClientName, kind: Kind | FurtherKind, times: readonly number[]): DueCall[] {
  return times.map((dueMs, index) => ({ client, kind, size: "small", index, dueMs }));
}

function furtherCallsWithin(lastingMs: number): DueCall[] {
  return FURTHER_KINDS.flatMap((kind, position) => {
    const every = (perSecond: number) => timesOf(1000 / perSecond, position / FURTHER_KINDS.length, lastingMs);
    return [
      ...smallCallsAt(kind, kind, every(FURTHER_PER_SECOND[kind] ?? RARE_PER_SECOND)),
      ...smallCallsAt(MIXED, kind, every(MIXED_PER_SECOND)),
    ];
  });
}

function firstCallsWithin(lastingMs: number): DueCall[] {
  return [...KINDS, ...FURTHER_KINDS].flatMap((kind, position, { length }) =>
    smallCallsAt(NEW_CLIENT, kind, timesOf(NEW_CLIENTS_APART_MS, position / length, lastingMs)),
  );
}

function downloadsWithin(lastingMs: number): DueCall[] {
  const { apartMs, smallAfterMs, kinds } = DOWNLOADS;
  return Array.from({ length: Math.ceil(lastingMs / apartMs) }, (_, index): DueCall[] => {
    const callAt = (afterMs: number, kind: Kind, size: Size): DueCall => {
      return { client: DOWNLOADING, kind, size, index, dueMs: index * apartMs + afterMs };
    };
    const small = smallAfterMs.flatMap((afterMs) => kinds.map((kind) => callAt(afterMs, kind, "small")));
    return [callAt(0, "range", "large"), ...small];
  }).flat();
}
