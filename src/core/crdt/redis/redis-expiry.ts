/**
 * What the writer of an expiry has missed of a merged Redis key (redis.ts).
 *
 * An edit may reach its replica long after its deadline was worked out. So it replaces only the expiries that its
 * coordinator had read (`EditRedis.seen`). All others are concurrent, and the longest wins (redis-lives.ts).
 */
import { type Context, contextUpTo, covers, joinContexts } from "../causal-context.js";
import type { EditRedis } from "../operation.js";
import type { Stamp } from "../stamp.js";
import type { AnyEdit } from "./redis-dependent-edits.js";
import { expiriesOf, livesOf, longestOf } from "./redis-lives.js";
import { type Item, NO_SUMS, type RedisState } from "./redis-state.js";

/** The deadline of PERSIST. */
export const NEVER: number = Number.POSITIVE_INFINITY;

/** The context of all edits in a state, and of its SET or DEL. */
export function seenIn({ base, context }: RedisState): Context {
  return base === undefined ? context : joinContexts(context, contextUpTo(base.stamp));
}

/** The deadline that an edit gives its key. It is infinite for PERSIST, and undefined if the edit names none. */
export function deadlineOfEdit(edit: AnyEdit): number | undefined {
  if (edit.kind === "set") return edit.expiresAtMs;
  const isExpiry = edit.kind === "expire" || (edit.kind === "get-expire" && !edit.keepsExpiry);
  return isExpiry ? (edit.atMs ?? NEVER) : undefined;
}

/** The last deadline that these edits name. It is infinite if they only keep one, and undefined if they concern none. */
export function deadlineOf({ edits }: Pick<EditRedis, "edits">): number | undefined {
  const named = edits.map(deadlineOfEdit).findLast((deadlineMs) => deadlineMs !== undefined);
  return named ?? (edits.some((edit) => edit.kind === "set" && edit.keepsExpiry) ? NEVER : undefined);
}

/**
 * A further dot that an edit may use. Its actor is no node's, and it lies before the stamp, which has to stay the last
 * one. So it needs no encoding of its own.
 */
function dotBeside({ timeUs, actor }: Stamp, bit: bigint): Stamp {
  return { timeUs: timeUs - 1, actor: actor ^ (1n << bit) };
}

/** A context has this dot if the SET with this stamp had KEEPTTL. Such a SET has no expiry of its own to keep. */
export function keepTtlDotOf(stamp: Stamp): Stamp {
  return dotBeside(stamp, 62n);
}

/** The value that a replica shows, compared with what a writer has seen. */
export interface Missed {
  /** The expiries that the writer has not seen. */
  readonly expiries: readonly Item[];
  /** The longest deadline that it has not seen, that of a SET included, or 0 if there is none. */
  readonly deadlineMs: number;
  /** The lives of the value that it has seen, in ascending order. */
  readonly knownLives: readonly Stamp[];
  /** The command that has ended all that the writer knows of the key, if there is one. */
  readonly replacedBy: "set" | "delete" | undefined;
}

/** `shown` is the part of `state` that has not expired. */
export function missedOf(state: RedisState, shown: RedisState, seen: Context): Missed {
  const knownLives = livesOf(shown).filter((life) => covers(seen, life));
  const expiries = expiriesOf(shown).filter(({ dot }) => !covers(seen, dot));
  const { base, context } = state;
  const isBaseMissed = base !== undefined && !covers(seen, base.stamp) && !covers(context, keepTtlDotOf(base.stamp));
  const missedSet = isBaseMissed && shown.base?.tombstone === false ? shown.base : undefined;
  const deadlineMs = longestOf(expiries) ?? missedSet?.expiresAtMs ?? 0;
  if (!isBaseMissed || knownLives.length > 0) return { expiries, deadlineMs, knownLives, replacedBy: undefined };
  return { expiries, deadlineMs, knownLives, replacedBy: missedSet === undefined ? "delete" : "set" };
}

export function expiryText(atMs: number): string | undefined {
  return atMs === NEVER ? undefined : String(atMs);
}

/**
 * The items that give a deadline to a value with these lives.
 *
 * The last life needs one, because a concurrent DEL may end only the earlier ones. The first life gets one too, so that
 * a late and short expiry cannot part it from the others. The exception is a deadline before the last life began, by a
 * wrong clock: that would part them itself, and is stored only if it has to replace the expiry of a SET.
 */
export function expiryItemsOf(stamp: Stamp, atMs: number, lives: readonly Stamp[], base: RedisState["base"]): Item[] {
  const [first, last] = [lives[0] as Stamp, lives.at(-1) as Stamp];
  const text = expiryText(atMs);
  const ofLast = { dot: stamp, life: last, text, sums: NO_SUMS };
  const needsBoth = lives.length > 1 && (atMs * 1000 > last.timeUs || base?.expiresAtMs !== undefined);
  return needsBoth ? [{ dot: dotBeside(stamp, 63n), life: first, text, sums: NO_SUMS }, ofLast] : [ofLast];
}
