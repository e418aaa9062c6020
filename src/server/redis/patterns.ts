/**
 * The limit on the patterns of KEYS, CONFIG GET and the option MATCH. Those of PSUBSCRIBE have the limit of a channel's
 * name.
 */
import { unsupported } from "./reply.js";

/** As long as the longest key. The time of a match grows with the pattern times the text. */
const PATTERN_BYTES_MAX = 1024;

/** Throws a refusal if the patterns of one command are too long together. */
export function checkPatterns(patterns: readonly string[]): void {
  const bytes = patterns.reduce((sum, { length }) => sum + Math.max(1, length), 0);
  if (bytes <= PATTERN_BYTES_MAX) return;
  throw unsupported(
    `a command has at most ${PATTERN_BYTES_MAX} bytes of patterns, and this one has ${bytes}: use a shorter one, and filter in your program`,
  );
}
