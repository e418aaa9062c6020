/** Whether a build does worse than an earlier one in one cell. Both have made the same calls at the same times. */

export interface Outcome {
  readonly tookMs: number;
  /** The message of the error, if the call has failed. */
  readonly error?: string | undefined;
}

export type Verdict = "newly fails" | "over twice as long" | "fine";

/** A busy machine delays calls by this much, whatever the build. */
const FLOOR_MS = 100;
/** One call is an accident. */
const CALLS_MIN = 2;
/** At least this share of a cell's calls must have become slow. */
const SLOW_SHARE = 0.15;
/** A count of chance events varies by its square root. More failures than so many of those are no chance. */
const DEVIATIONS = 3;

export function verdictOf(calls: readonly Outcome[], earlier: readonly Outcome[]): Verdict {
  const earlierFailures = failuresIn(earlier);
  const furtherFailures = failuresIn(calls) - earlierFailures;
  if (furtherFailures >= CALLS_MIN + DEVIATIONS * Math.sqrt(earlierFailures)) return "newly fails";

  // Each call is held against an earlier one that is some ranks slower. That finds a slow minority, which a median would
  // miss. And it ignores the few calls that change sides where some calls are near and others far.
  const slowCallsMin = Math.ceil(Math.max(CALLS_MIN, SLOW_SHARE * calls.length, Math.sqrt(calls.length)));
  const times = ascendingTimes(calls);
  const isDoubled = (earlierMs: number, rank: number) =>
    (times[rank] as number) > Math.max(2 * earlierMs, earlierMs + FLOOR_MS);
  const slowerRanks = ascendingTimes(earlier).slice(slowCallsMin - 1);
  return slowerRanks.some(isDoubled) ? "over twice as long" : "fine";
}

export function failuresIn(calls: readonly Outcome[]): number {
  return calls.filter(({ error }) => error !== undefined).length;
}

/** A failed call never gets its result, so a slow success is no worse than a quick failure. */
function ascendingTimes(calls: readonly Outcome[]): Float64Array {
  return Float64Array.from(calls, ({ tookMs, error }) => (error === undefined ? tookMs : Infinity)).sort();
}
