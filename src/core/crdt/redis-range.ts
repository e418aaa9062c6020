/**
 * The order of a sorted set, and ranges in it.
 */

export type Scored = readonly [member: string, score: number];

export const RANGE_KINDS = ["RANK", "BYSCORE", "BYLEX"] as const;

/**
 * A range of a sorted set. The bounds are written as in Redis, but scores as `scoreText` gives them. A bound that
 * begins with `(` is not a part of the range. Members begin with `[` otherwise, and `-` and `+` are below and above all
 * members.
 */
export interface Range {
  readonly by: (typeof RANGE_KINDS)[number];
  readonly min: string;
  readonly max: string;
}

export function byScore(a: Scored, b: Scored): number {
  return a[1] === b[1] ? (a[0] < b[0] ? -1 : 1) : a[1] - b[1];
}

export function sortedByScore(entries: ReadonlyMap<string, string>): Scored[] {
  return Array.from(entries, ([member, text]): Scored => [member, Number(text)]).sort(byScore);
}

interface Bound {
  readonly isOpen: boolean;
  /** Negative, zero or positive: the entry is below the bound, on it, or above. */
  compare(entry: Scored): number;
}

function scoreBound(text: string): Bound {
  const isOpen = text.startsWith("(");
  const bound = Number(isOpen ? text.slice(1) : text);
  return { isOpen, compare: ([, score]) => (score === bound ? 0 : score - bound) };
}

function memberBound(text: string): Bound {
  if (text === "-" || text === "+") return { isOpen: true, compare: () => (text === "-" ? 1 : -1) };
  const bound = text.slice(1);
  return { isOpen: text.startsWith("("), compare: ([member]) => (member === bound ? 0 : member < bound ? -1 : 1) };
}

/** The entries within a range, in the order of `all`. Ranks count in that order too. */
export function inRange(all: readonly Scored[], { by, min, max }: Range): Scored[] {
  if (by === "RANK") return all.slice(Number(min), max === "-1" ? undefined : Number(max) + 1);
  const boundOf = by === "BYSCORE" ? scoreBound : memberBound;
  const lower = boundOf(min);
  const upper = boundOf(max);
  const isBeyond = (distance: number, { isOpen }: Bound) => (isOpen ? distance > 0 : distance >= 0);
  return all.filter((entry) => isBeyond(lower.compare(entry), lower) && isBeyond(-upper.compare(entry), upper));
}
