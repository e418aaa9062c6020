/**
 * The lives of a merged Redis key (redis.ts): which of them have expired, and which of those a replica keeps.
 *
 * Lives that overlap form one *lifetime*, which is shown as one value and ends with the longest of their expiries. Only
 * the last lifetime can be shown. The earlier ones are hidden, but they stay in the state: a replica that finds a life
 * expired may have missed its extension, and then the lives turn out to overlap.
 *
 * A tombstone would end a life with all its writes, also those that the replica has never seen. So only
 * core/repair/collection/ stores one, after it has asked all replicas. Until then `withoutSurplus` bounds the state.
 */
import { NO_BYTES } from "../../../util/bytes.js";
import { contextUpTo, joinContexts } from "../causal-context.js";
import { surplusAmong } from "../lives/surplus.js";
import type { WrittenRegister } from "../register.js";
import { type Actor, compareStamps, type Stamp, stampAfter } from "../stamp.js";
import { BOTTOM, bytesOf, type Entry, EXPIRY, type Item, type RedisState } from "./redis-state.js";

/** One or more lives, each of which began before the earlier ones had expired. */
export interface Lifetime {
  readonly first: Stamp;
  readonly last: Stamp;
  readonly expiresAtMs: number | undefined;
}

const isSame = (a: Stamp, b: Stamp) => a.timeUs === b.timeUs && a.actor === b.actor;

export function tombstone(stamp: Stamp): WrittenRegister {
  return { stamp, tombstone: true, contentType: "", value: NO_BYTES, expiresAtMs: undefined };
}

/** The stamps at which the lives of a state began, in ascending order. */
export function livesOf({ base, entries }: RedisState): Stamp[] {
  const lives = base?.tombstone === false ? [base.stamp] : [];
  for (const { items } of entries) {
    for (const { life } of items) if (!lives.some((known) => isSame(known, life))) lives.push(life);
  }
  return lives.sort(compareStamps);
}

function hasExpiry({ base, entries }: RedisState): boolean {
  return base?.expiresAtMs !== undefined || entries[0]?.name === EXPIRY;
}

export function expiriesOf({ entries: [first] }: RedisState): readonly Item[] {
  return first?.name === EXPIRY ? first.items : [];
}

/**
 * Releases up to 0.12.0 let the last of concurrent expiries win, and the keys that they have stored keep that deadline.
 * So the longest wins only in a state whose context has this actor, which is no node's. The mark needs no encoding of
 * its own: those releases merge it like any actor, and a cluster can go back to them.
 */
const LONGEST_WINS: Actor = 2n ** 32n;

function hasMark({ context }: RedisState): boolean {
  return context.vector.some(({ actor }) => actor === LONGEST_WINS);
}

/** The expiries that count. */
function validExpiriesOf(state: RedisState): readonly Item[] {
  const all = expiriesOf(state);
  if (all.length < 2 || hasMark(state)) return all;
  return all.filter((item) => item === all.findLast(({ life }) => isSame(life, item.life)));
}

/**
 * The state with the same deadlines, in which the longest of concurrent expiries wins from now on. The mark lies just
 * before the stamp of the edit, which has to stay the last one.
 */
export function withLongestWinning(state: RedisState, { timeUs }: Stamp): RedisState {
  if (hasMark(state)) return state;
  const valid = validExpiriesOf(state);
  const entries = valid.length === 0 ? state.entries : state.entries.with(0, { name: EXPIRY, items: valid });
  const context = joinContexts(state.context, contextUpTo({ timeUs: timeUs - 1, actor: LONGEST_WINS }));
  return { base: state.base, context, sinceUs: state.sinceUs, entries };
}

/** The longest of these expiries. It is infinite after PERSIST, and undefined if there are none. */
export function longestOf(expiries: readonly Item[]): number | undefined {
  if (expiries.length === 0) return undefined;
  return expiries.reduce((longestMs, { text }) => Math.max(longestMs, Number(text ?? Number.POSITIVE_INFINITY)), 0);
}

/** The deadline of a life, if it has one. That of a SET gives way only to an expiry in its own life. */
function expiryOfLife(state: RedisState, life: Stamp): number | undefined {
  const { base } = state;
  const ofSet = base?.tombstone === false && isSame(base.stamp, life) ? base.expiresAtMs : undefined;
  return longestOf(validExpiriesOf(state).filter((each) => isSame(each.life, life))) ?? ofSet;
}

/** A life that begins so far ahead of a reader's clock was stamped by a clock that is wrong. */
const AHEAD_MS_MAX = 20_000;

/** When a life began. One that lies far ahead must not hide those that have yet to expire. A `nowMs` of 0 is no clock. */
function beginningMs({ timeUs }: Stamp, nowMs: number): number {
  return nowMs > 0 && timeUs / 1000 > nowMs + AHEAD_MS_MAX ? nowMs : timeUs / 1000;
}

/** The lifetimes of a state, the oldest first. A state without an expiry lists none, because it hides nothing. */
export function lifetimesOf(state: RedisState, nowMs = 0): Lifetime[] {
  if (!hasExpiry(state)) return [];
  const lifetimes: { first: Stamp; last: Stamp; expiresAtMs: number | undefined }[] = [];
  for (const life of livesOf(state)) {
    const ownMs = expiryOfLife(state, life);
    const open = lifetimes.at(-1);
    if (open === undefined || hasExpired(open, beginningMs(life, nowMs))) {
      lifetimes.push({ first: life, last: life, expiresAtMs: ownMs });
    } else {
      open.last = life;
      // Who has begun a life has not seen the expiry of the earlier ones, and so must not shorten it.
      if (ownMs !== undefined) open.expiresAtMs = Math.max(ownMs, open.expiresAtMs ?? 0);
    }
  }
  const last = lifetimes.at(-1);
  if (last?.expiresAtMs === Number.POSITIVE_INFINITY) last.expiresAtMs = undefined;
  return lifetimes;
}

function hasExpired({ expiresAtMs }: Lifetime, atMs: number): boolean {
  return expiresAtMs !== undefined && expiresAtMs <= atMs;
}

/** The state that ends a lifetime and all earlier ones in a merge. */
export function endOf({ last }: Lifetime): RedisState {
  return { ...BOTTOM, base: tombstone(stampAfter(last)) };
}

/** What a state shows at one time, and what it hides. */
export interface Split {
  /** The state without its expired lives. It is the state ITSELF if there are none. It must not be stored. */
  readonly shown: RedisState;
  readonly expiresAtMs: number | undefined;
  /** The lifetimes that have expired: by now, or before the next one began. */
  readonly hidden: readonly Lifetime[];
}

/** An edit that arrives late looks at a `nowMs` of the past. `clockMs` is the present then, by which no life is ahead. */
export function splitAt(state: RedisState, nowMs: number, clockMs: number = nowMs): Split {
  const lifetimes = lifetimesOf(state, clockMs);
  const last = lifetimes.at(-1);
  const isOver = last !== undefined && hasExpired(last, nowMs);
  const hidden = isOver ? lifetimes : lifetimes.slice(0, -1);
  const expiresAtMs = isOver ? undefined : last?.expiresAtMs;
  const latest = hidden.at(-1);
  if (latest === undefined) return { shown: state, expiresAtMs, hidden };
  const entries = withItems(state.entries, (item) => !isHidden(item.life, hidden));
  const shown = { base: endOf(latest).base, context: state.context, sinceUs: state.sinceUs, entries };
  return { shown, expiresAtMs, hidden };
}

export function isHidden(life: Stamp, hidden: readonly Lifetime[]): boolean {
  const latest = hidden.at(-1);
  return latest !== undefined && compareStamps(life, latest.last) <= 0;
}

/** The entries with only the items that meet a condition. */
export function withItems(entries: readonly Entry[], stays: (item: Item, name: string) => boolean): Entry[] {
  const left: Entry[] = [];
  for (const entry of entries) {
    const { name } = entry;
    const items = entry.items.filter((item) => stays(item, name));
    if (items.length > 0) left.push(items.length === entry.items.length ? entry : { name, items });
  }
  return left;
}

/** The hidden lifetimes that a replica gives up. `bytesIn` gives the size of the entries of one. */
export function surplusOf(
  { base }: RedisState,
  hidden: readonly Lifetime[],
  bytesIn: (lifetime: Lifetime) => number,
): Lifetime[] {
  // Only a tombstone could remove the value of a SET.
  const isOfSet = (lifetime: Lifetime) => lifetime === hidden[0] && base?.tombstone === false;
  return surplusAmong(hidden, (lifetime) => (isOfSet(lifetime) ? 0 : bytesIn(lifetime)));
}

export function isWithin(life: Stamp, { first, last }: Lifetime): boolean {
  return compareStamps(life, first) >= 0 && compareStamps(life, last) <= 0;
}

/** The size of the items of a lifetime, as limits count it. */
export function bytesWithin(entries: readonly Entry[], lifetime: Lifetime): number {
  return bytesOf({ base: undefined, entries: withItems(entries, ({ life }) => isWithin(life, lifetime)) });
}

/**
 * The entries without the items of the surplus. That is an ordinary removal, so items that this replica has not seen
 * stay. The expiry of the latest hidden lifetime stays too: it hides such items when they arrive.
 */
export function withoutSurplus(
  entries: readonly Entry[],
  hidden: readonly Lifetime[],
  surplus: readonly Lifetime[],
): readonly Entry[] {
  if (surplus.length === 0) return entries;
  return withItems(entries, ({ life }, name) => {
    const lifetime = surplus.find((each) => isWithin(life, each));
    return lifetime === undefined || (name === EXPIRY && lifetime === hidden.at(-1));
  });
}
