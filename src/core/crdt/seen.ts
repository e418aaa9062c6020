/**
 * What a session has seen of one key or cell (Terry and others, "Session guarantees for weakly consistent replicated
 * data", 1994). The client keeps it, and the coordinator compares states with it (core/coordinator/sessions.ts).
 *
 * It is a causal context, but it never says what a write replaces. So it has a format of its own, and neither is accepted
 * in place of the other. As text it is base64url:
 *
 *     (empty)                                         nothing was seen
 *     4 | 0 | context, as `encodeContext` writes it
 *     5                                               `ALL_REPLICAS`
 */

import {
  type Context,
  covers,
  decodeContext,
  EMPTY_CONTEXT,
  encodeContext,
  includes,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "./causal-context.js";
import { isInHistory } from "./lives/aliases.js";
import { compareStamps } from "./stamp.js";

/** Stands for a context that was too large to keep. Only the merged state of all replicas is known to include it. */
export const ALL_REPLICAS = "all owners";

export type Seen = Context | typeof ALL_REPLICAS;

const WITH_CONTEXT = 4;
const WITHOUT_CONTEXT = 5;
const STAMPS_MAX = 32;
/** The length of the text for a context with the most stamps. */
const CHARACTERS_MAX = Math.ceil(((5 + 16 * STAMPS_MAX) * 4) / 3);

export const ALL_REPLICAS_TEXT: string = seenText(ALL_REPLICAS);

export function seenText(seen: Seen): string {
  if (seen === ALL_REPLICAS || seen.vector.length + seen.dots.length > STAMPS_MAX) return textOf([WITHOUT_CONTEXT]);
  return isEmptyContext(seen) ? "" : textOf([WITH_CONTEXT, 0, ...encodeContext(seen)]);
}

function textOf(bytes: readonly number[]): string {
  return Buffer.from(bytes).toString("base64url");
}

const VECTOR_HEAD = textOf([WITH_CONTEXT, 0, ...encodeContext(EMPTY_CONTEXT)]);
/** The characters of a context's token before its stamps. */
const TOKEN_HEAD_CHARACTERS = 8;

/**
 * The text for the context of a register, as clients get it in `Murmur-Context`. In both texts the stamp begins with a
 * character of its own, thanks to the zero byte. So the most frequent results need no decoding.
 */
export function seenTextOfRegister(contextText: string): string {
  const stamp = contextText.slice(TOKEN_HEAD_CHARACTERS);
  return stamp && VECTOR_HEAD + stamp;
}

/** Returns undefined for a text that is not of `seenText`. */
export function parseSeen(text: string): Seen | undefined {
  if (text === "") return EMPTY_CONTEXT;
  if (text === ALL_REPLICAS_TEXT) return ALL_REPLICAS;
  if (text.length > CHARACTERS_MAX) return undefined;
  const bytes = Buffer.from(text, "base64url");
  // The decoder skips characters that it does not know.
  const isWhole = bytes[0] === WITH_CONTEXT && bytes[1] === 0 && Math.ceil((bytes.length * 4) / 3) === text.length;
  return isWhole ? decodeContext(bytes.subarray(2)) : undefined;
}

export function joinSeen(a: Seen, b: Seen): Seen {
  return a === ALL_REPLICAS || b === ALL_REPLICAS ? ALL_REPLICAS : joinContexts(a, b);
}

/**
 * Whether a state with this context has all that a session has seen, or what has replaced it. A register keeps only its
 * last write, so there the stamps are compared.
 */
export function hasAllSeen(context: Context, seen: Seen, isRegister: boolean): boolean {
  if (seen === ALL_REPLICAS) return false;
  if (!isRegister) return includes(context, seen) || includesByAliases(context, seen);
  const [present, wanted] = [lastStampOf(context), lastStampOf(seen)];
  return wanted === undefined || (present !== undefined && compareStamps(present, wanted) >= 0);
}

/** A key that expires keeps no context of its former lives, but it knows the last change of each replica. */
function includesByAliases(context: Context, { vector, dots }: Context): boolean {
  return [...vector, ...dots].every((stamp) => covers(context, stamp) || isInHistory(context, stamp));
}
