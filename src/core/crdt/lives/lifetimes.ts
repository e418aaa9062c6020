/**
 * Lifetimes: which lives of a counter, set or map are shown at a time, and which have expired (with-lives.ts).
 *
 * Lives that overlap form one lifetime, which is shown as one value and ends with the latest of their deadlines. Changes
 * without an expiry make a lifetime permanent, if they were all made before its end.
 */
import { type Context, joinContexts } from "../causal-context.js";
import type { Lattice } from "../lattice.js";
import { NEVER_MS } from "../operation.js";
import { deadlineOf, type Expiring, type Life } from "./lives-state.js";

/** A lattice whose states can be kept in lives. */
export interface InnerLattice<Inner> extends Lattice<Inner> {
  /** The context of all changes in a state, removals included. */
  contextOf(state: Inner): Context;
}

export interface Lifetime<Inner> {
  readonly lives: Life<Inner>[];
  /** The latest deadline of the lives that have a value, or 0 if all are deleted. */
  deadlineMs: number;
  reachMs: number;
}

export function hasValueIn<Inner>(inner: InnerLattice<Inner>, state: Inner): boolean {
  return state !== inner.bottom && !inner.isDead(state, 0);
}

function hasValueInLife<Inner>(inner: InnerLattice<Inner>, life: Life<Inner>): boolean {
  return life.isPartial === true || hasValueIn(inner, life.inner);
}

/**
 * Until when further lives join a lifetime. A deleted one stays open as long as an undeleted copy of it could be
 * extended. So a key that is deleted again and again keeps one life, which remembers all these deletes.
 */
function endMsOf({ deadlineMs, reachMs }: Lifetime<unknown>): number {
  return deadlineMs === 0 ? reachMs : deadlineMs;
}

/** The lifetimes of a state, the oldest first. */
export function lifetimesOf<Inner>(inner: InnerLattice<Inner>, { lives }: Expiring<Inner>): Lifetime<Inner>[] {
  const lifetimes: Lifetime<Inner>[] = [];
  for (const life of lives) {
    const last = lifetimes.at(-1);
    if (last === undefined || endMsOf(last) <= life.bornMs) lifetimes.push({ lives: [], deadlineMs: 0, reachMs: 0 });
    const open = lifetimes.at(-1) as Lifetime<Inner>;
    open.lives.push(life);
    open.reachMs = Math.max(open.reachMs, life.reachMs);
    if (hasValueInLife(inner, life)) open.deadlineMs = Math.max(open.deadlineMs, deadlineOf(life));
  }
  return lifetimes;
}

/** The time of the last change without an expiry, or infinity if these have left no value. */
function lastingSinceMs<Inner>(inner: InnerLattice<Inner>, { lasting }: Expiring<Inner>): number {
  return hasValueIn(inner, lasting) ? (inner.lastStamp(lasting)?.timeUs ?? 0) / 1000 : Number.POSITIVE_INFINITY;
}

/** What a state is at one time. */
export interface Present<Inner> {
  /** The lifetimes that have ended. */
  readonly past: readonly Lifetime<Inner>[];
  /** All later lives. They may be deleted ones. */
  readonly lives: readonly Life<Inner>[];
  /** The merge of these lives and the changes without an expiry. */
  readonly value: Inner;
  /** When the value expires. It is 0 if there is none, and `NEVER_MS` for a permanent key. */
  readonly deadlineMs: number;
}

/** A `nowMs` up to 0 is no clock: then the last lifetime counts as not expired, and all others as expired. */
export function presentAt<Inner>(inner: InnerLattice<Inner>, state: Expiring<Inner>, nowMs: number): Present<Inner> {
  const lifetimes = lifetimesOf(inner, state);
  const sinceMs = lastingSinceMs(inner, state);
  const isPermanent = Number.isFinite(sinceMs);
  // A lifetime that a wrong clock has begun ahead hides no earlier one that has yet to expire.
  const isPresent = (lifetime: Lifetime<Inner>, index: number) =>
    lifetime.deadlineMs > sinceMs ||
    lifetime.deadlineMs === NEVER_MS ||
    (nowMs > 0 ? endMsOf(lifetime) > nowMs : !isPermanent && index === lifetimes.length - 1);
  const first = lifetimes.findIndex(isPresent);
  const present = first < 0 ? [] : lifetimes.splice(first);
  const lives = first < 0 ? [] : state.lives.slice(lifetimes.reduce((count, each) => count + each.lives.length, 0));
  const value = mergedValue(inner, state.lasting, lives);
  const hasValue = lives.some(({ isPartial }) => isPartial) || hasValueIn(inner, value);
  const deadlineMs = isPermanent ? NEVER_MS : Math.max(0, ...present.map((lifetime) => lifetime.deadlineMs));
  return { past: lifetimes, lives, value, deadlineMs: hasValue ? deadlineMs : 0 };
}

function mergedValue<Inner>(inner: InnerLattice<Inner>, lasting: Inner, lives: readonly Life<Inner>[]): Inner {
  if (lives.length === 0) return lasting;
  const value = lives.map((life) => life.inner).reduce((a, b) => inner.merge(a, b));
  return mattersTo(inner, lasting, value) ? inner.merge(value, lasting) : value;
}

/** Whether a merge with `lasting` may change a value. The tombstone of an earlier delete must not cost each read one. */
export function mattersTo<Inner>(inner: InnerLattice<Inner>, lasting: Inner, value: Inner): boolean {
  return lasting !== inner.bottom && (hasValueIn(inner, lasting) || shareActors(inner, lasting, value));
}

/** Whether one part knows of changes in the other: it has removed them, or has the same change with an id. */
export function shareActors<Inner>(inner: InnerLattice<Inner>, a: Inner, b: Inner): boolean {
  const actors = actorsIn(inner.contextOf(a));
  return !actorsIn(inner.contextOf(b)).isDisjointFrom(actors);
}

export function actorsIn({ vector, dots }: Context): Set<bigint> {
  return new Set([...vector, ...dots].map(({ actor }) => actor));
}

/** The context of all changes of a key, under their actors and not their aliases. */
export function historyOf<Inner>(inner: InnerLattice<Inner>, { context, lasting }: Expiring<Inner>): Context {
  return lasting === inner.bottom ? context : joinContexts(context, inner.contextOf(lasting));
}

/** The lifetimes that a later one has followed, and when each of them and the last one began: see `Lives.startsUs`. */
export function succession<Inner>(
  inner: InnerLattice<Inner>,
  state: Expiring<Inner>,
): { readonly followed: readonly Lifetime<Inner>[]; readonly startsUs: readonly number[] } {
  const { past, lives } = presentAt(inner, state, 0);
  const startsUs = past.map((lifetime) => (lifetime.lives[0] as Life<Inner>).firstUs);
  const last = past.at(-1);
  if (lives[0] !== undefined) startsUs.push(lives[0].firstUs);
  // Changes without an expiry do not tell when they began. This time stays the same while more of them follow.
  else if (last !== undefined) startsUs.push(Math.max(last.deadlineMs * 1000, (last.lives.at(-1)?.lastUs ?? 0) + 1));
  return { followed: past, startsUs };
}
