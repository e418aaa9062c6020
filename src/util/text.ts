/**
 * Texts that people write: durations, and misspelt names.
 *
 * The pages load a copy of this file (build.mjs), so it must import nothing and use nothing of Node.js.
 */

/** The longest delay a Node.js timer can hold; a longer one would fire at once. */
export const TIMER_MS_MAX: number = 2 ** 31 - 1;

/** Nodes compare their settings as texts, so durations are written only in the units that every release knows. */
const WRITTEN_UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
const UNIT_MS: Readonly<Record<string, number>> = { ...WRITTEN_UNIT_MS, d: 86_400_000, w: 604_800_000 };

const PART = /([0-9]{1,15}(?:\.[0-9]{1,20})?)(ms|s|m|h|d|w)/g;
/** A duration has one number with its unit, or several, as in `1h30m`. */
export const DURATION_PATTERN: string = `^(?:${PART.source}){1,6}$`;
const DURATION = new RegExp(DURATION_PATTERN);

/**
 * A duration such as `500ms`, `1.5s`, `1h30m` or `30d` in whole milliseconds. Undefined when `text` is none, or too long
 * for an exact number. A number without a unit is no duration, because nobody can tell its unit.
 */
export function parseDurationMs(text: string): number | undefined {
  const durationMs = parseFractionalMs(text);
  return durationMs === undefined ? undefined : wholeMs(durationMs);
}

/** As `parseDurationMs`, but keeps the fraction of a millisecond. */
export function parseFractionalMs(text: string): number | undefined {
  if (!DURATION.test(text)) return undefined;
  let durationMs = 0;
  for (let part = PART.exec(text); part !== null; part = PART.exec(text)) {
    durationMs += Number(part[1]) * (UNIT_MS[part[2] as string] as number);
  }
  return durationMs <= Number.MAX_SAFE_INTEGER ? durationMs : undefined;
}

/** Rounds a positive duration, but never to 0, which has a meaning of its own. */
export function wholeMs(durationMs: number): number {
  return durationMs > 0 ? Math.max(1, Math.round(durationMs)) : durationMs;
}

/** The inverse of `parseDurationMs`: writes a duration in the largest unit, up to hours, that needs no fraction. */
export function durationText(durationMs: number): string {
  const [unit, unitMs] = Object.entries(WRITTEN_UNIT_MS).findLast(([, each]) => durationMs % each === 0) ?? ["ms", 1];
  return `${durationMs / unitMs}${unit}`;
}

/** For people, writes a duration of several whole days in days: `2880h` becomes `120d`. Other texts stay. */
export function inDays(text: string): string {
  const hours = Number(/^(\d+)h$/.exec(text)?.[1]);
  return hours > 24 && hours % 24 === 0 ? `${hours / 24}d` : text;
}

/**
 * The candidate that a misspelt `name` probably means, for an error message to suggest. Returns undefined if none is
 * similar enough.
 */
export function nearestName(name: string, candidates: readonly string[]): string | undefined {
  const wanted = name.toLowerCase();
  let nearest: string | undefined;
  let nearestEdits = Math.max(1, Math.floor(name.length / 3)) + 1;
  for (const candidate of candidates) {
    // The difference of the lengths is the least number of edits. So a very long name costs nothing.
    if (Math.abs(name.length - candidate.length) >= nearestEdits) continue;
    const edits = editDistance(wanted, candidate.toLowerCase());
    if (edits < nearestEdits) {
      nearest = candidate;
      nearestEdits = edits;
    }
  }
  return nearest;
}

/** The number of letters to insert, delete, replace or swap with their neighbour (optimal string alignment). */
function editDistance(from: string, to: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let row = 1; row <= from.length; row++) {
    const current = [row];
    for (let column = 1; column <= to.length; column++) {
      const replaced = at(last, column - 1) + (from[row - 1] === to[column - 1] ? 0 : 1);
      let edits = Math.min(replaced, at(last, column) + 1, at(current, column - 1) + 1);
      const swapped = from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1];
      if (swapped) edits = Math.min(edits, at(beforeLast, column - 2) + 1);
      current.push(edits);
    }
    beforeLast = last;
    last = current;
  }
  return at(last, to.length);
}

function at(row: readonly number[], column: number): number {
  return row[column] ?? Number.POSITIVE_INFINITY;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
