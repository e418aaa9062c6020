/**
 * What a session has seen of one key or cell (Terry and others, "Session guarantees for weakly consistent replicated
 * data", 1994). The client keeps it, and the coordinator compares states with it (core/coordinator/sessions.ts).
 *
 * It is a causal context, but it never says what a write replaces. So it has a format of its own, and neither is accepted
 * in place of the other. As text it is base64url:
 *
 *     (empty)                                     nothing was seen
 *     4 | context, as `encodeContext` writes it
 *     5                                           `ALL_OWNERS`
 */

import {
  type Context,
  decodeContext,
  decodeContextToken,
  EMPTY_CONTEXT,
  encodeContext,
  includes,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "./causal-context.js";
import { compareStamps } from "./stamp.js";

/** Stands for a context that was too large to keep. Only the merged state of all owners is known to include it. */
export const ALL_OWNERS = "all owners";

export type Seen = Context | typeof ALL_OWNERS;

const WITH_CONTEXT = 4;
const WITHOUT_CONTEXT = 5;
const STAMPS_MAX = 32;
/** The length of the text for a context with the most stamps. */
const CHARACTERS_MAX = Math.ceil(((4 + 16 * STAMPS_MAX) * 4) / 3);

export const ALL_OWNERS_TEXT: string = seenText(ALL_OWNERS);

export function seenText(seen: Seen): string {
  if (seen === ALL_OWNERS || seen.vector.length + seen.dots.length > STAMPS_MAX) return textOf([WITHOUT_CONTEXT]);
  return isEmptyContext(seen) ? "" : textOf([WITH_CONTEXT, ...encodeContext(seen)]);
}

function textOf(bytes: readonly number[]): string {
  return Buffer.from(bytes).toString("base64url");
}

/** The text for a context as clients get it in `Murmur-Context`. */
export function seenTextOfContext(contextText: string): string {
  return seenText(decodeContextToken(Buffer.from(contextText, "base64url")) ?? ALL_OWNERS);
}

/** Returns undefined for a text that `seenText` cannot have written. */
export function parseSeen(text: string): Seen | undefined {
  if (text === "") return EMPTY_CONTEXT;
  if (text === ALL_OWNERS_TEXT) return ALL_OWNERS;
  if (text.length > CHARACTERS_MAX) return undefined;
  const bytes = Buffer.from(text, "base64url");
  const isWhole = bytes[0] === WITH_CONTEXT && bytes.toString("base64url") === text;
  return isWhole ? decodeContext(bytes.subarray(1)) : undefined;
}

export function joinSeen(a: Seen, b: Seen): Seen {
  return a === ALL_OWNERS || b === ALL_OWNERS ? ALL_OWNERS : joinContexts(a, b);
}

/**
 * Whether a state with this context has all that a session has seen, or what has replaced it. A register keeps only its
 * last write, so there the stamps are compared.
 */
export function hasAllSeen(context: Context, seen: Seen, isRegister: boolean): boolean {
  if (seen === ALL_OWNERS) return false;
  if (!isRegister) return includes(context, seen);
  const [present, wanted] = [lastStampOf(context), lastStampOf(seen)];
  return wanted === undefined || (present !== undefined && compareStamps(present, wanted) >= 0);
}
