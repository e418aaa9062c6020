/**
 * Glob patterns as Redis has them: `*`, `?`, `[abc]`, `[^a-c]`, and `\` before a character that means itself.
 */

/** Whether the whole text matches. Only the last `*` is tried again, so the time is at most pattern times text. */
export function matchesGlob(pattern: string, text: string): boolean {
  let at = 0;
  let index = 0;
  let afterStar = -1;
  let starEnd = 0;
  while (index < text.length) {
    if (pattern[at] === "*") {
      afterStar = ++at;
      starEnd = index;
      continue;
    }
    const next = afterMatch(pattern, at, text[index] as string);
    if (next !== undefined) {
      at = next;
      index++;
    } else if (afterStar < 0) return false;
    else {
      at = afterStar;
      index = ++starEnd;
    }
  }
  while (pattern[at] === "*") at++;
  return at === pattern.length;
}

/** Where the pattern goes on, if its part at `at` matches this character. */
function afterMatch(pattern: string, at: number, character: string): number | undefined {
  if (pattern[at] === "?") return at + 1;
  if (pattern[at] === "[") return afterSet(pattern, at + 1, character);
  const literal = pattern[at] === "\\" && at + 1 < pattern.length ? at + 1 : at;
  return pattern[literal] === character ? literal + 1 : undefined;
}

/**
 * Like `afterMatch`, for a set in brackets whose content begins at `first`. A set without `]` ends with the pattern.
 */
function afterSet(pattern: string, first: number, character: string): number | undefined {
  const isNegated = pattern[first] === "^";
  let isMember = false;
  let at = isNegated ? first + 1 : first;
  for (; at < pattern.length && pattern[at] !== "]"; at++) {
    if (pattern[at] === "\\" && at + 1 < pattern.length) at++;
    const from = pattern[at] as string;
    if (pattern[at + 1] === "-" && at + 2 < pattern.length) at += 2;
    const to = pattern[at] as string;
    isMember ||= (from <= character && character <= to) || (to <= character && character <= from);
  }
  return isMember === isNegated ? undefined : Math.min(at + 1, pattern.length);
}
