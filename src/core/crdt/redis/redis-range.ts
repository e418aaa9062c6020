/**
 * Ranges in a sorted set.
 */

import { Ranking, type Scored } from "./redis-ranking.js";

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

/** The entries of a ranking from the rank `from` up to `to`, which is not included. */
interface Span {
  readonly ranking: Ranking;
  readonly from: number;
  readonly to: number;
}

function spanOf(ranking: Ranking, { by, min, max }: Range, isReversed: boolean): Span {
  const { size } = ranking;
  if (by === "RANK") {
    const rankOf = (given: number) => (given < 0 ? size + given : given);
    const from = Math.max(0, rankOf(Number(min)));
    const to = Math.min(size, rankOf(Number(max)) + 1);
    return isReversed ? { ranking, from: size - to, to: size - from } : { ranking, from, to };
  }
  const boundOf = by === "BYSCORE" ? scoreBound : memberBound;
  const lower = boundOf(min);
  const upper = boundOf(max);
  const isBeyond = (distance: number, { isOpen }: Bound) => (isOpen ? distance > 0 : distance >= 0);
  const isAboveLower = (entry: Scored) => isBeyond(lower.compare(entry), lower);
  const isBelowUpper = (entry: Scored) => isBeyond(-upper.compare(entry), upper);
  if (by === "BYSCORE" || size === 0 || ranking.at(0)[1] === ranking.at(size - 1)[1]) {
    return {
      ranking,
      from: ranking.countBefore((entry) => !isAboveLower(entry)),
      to: ranking.countBefore(isBelowUpper),
    };
  }
  // Members with different scores are not in the order of their names, so those of the range may be anywhere.
  const within = Ranking.of(ranking.unordered().filter((entry) => isAboveLower(entry) && isBelowUpper(entry)));
  return { ranking: within, from: 0, to: within.size };
}

export function countInRange(ranking: Ranking, range: Range): number {
  const { from, to } = spanOf(ranking, range, false);
  return Math.max(0, to - from);
}

/** Which entries of a range are wanted, and in which direction. Ranks count in that direction too. */
export interface Page {
  readonly isReversed?: boolean;
  readonly offset?: number;
  readonly countMax?: number;
}

export function inRange(all: Ranking, range: Range, page: Page = {}): Scored[] {
  const { isReversed = false, offset = 0, countMax = Number.POSITIVE_INFINITY } = page;
  const { ranking, from, to } = spanOf(all, range, isReversed);
  const length = Math.max(0, Math.min(countMax, to - from - offset));
  return Array.from({ length }, (_, index) => ranking.at(isReversed ? to - 1 - offset - index : from + offset + index));
}
