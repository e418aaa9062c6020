/** The tables of the bench, made of the samples of all rounds. */
import type { Row } from "../shared/report.js";
import { MERGED_INCR } from "./calls.js";
import type { Sample, TimedCall } from "./round.js";

export const SLOW_MS = 100;
/** Calls that begin sooner after the fault may fail, because nobody knows of it yet. */
const LEARNING_MS = 3000;

/** The samples are the rounds of one row and one build. */
export function summaryOf(samples: readonly Sample[]): Row {
  const { row, build } = samples[0] as Sample;
  const rounds = samples.map(({ calls }) => calls.filter(({ kind }) => kind !== MERGED_INCR));
  const counted = rounds.flat();
  const failed = counted.filter(({ error }) => error !== undefined);
  const merged = samples.flatMap(({ calls }) => calls.filter(({ kind }) => kind === MERGED_INCR));
  return {
    row,
    build,
    "slow calls, %": slowPercent(counted),
    least: Math.min(...rounds.map(slowPercent)),
    most: Math.max(...rounds.map(slowPercent)),
    "of the worst kind, %": Math.max(...callersIn(counted).map((caller) => slowPercent(callsOf(caller, counted)))),
    failed: failed.length,
    [`failed after ${LEARNING_MS / 1000} s`]: failed.filter(({ dueMs }) => dueMs > LEARNING_MS).length,
    [`slow ${MERGED_INCR}, %`]: slowPercent(merged),
  };
}

/** The share of slow calls of each caller, with a column for each row of the bench. The samples are of one build. */
export function rowsOfCallers(samples: readonly Sample[]): Row[] {
  const rows = [...new Set(samples.map(({ row }) => row))];
  const callsIn = (row: string) => samples.filter((each) => each.row === row).flatMap(({ calls }) => calls);
  const callers = callersIn(samples.flatMap(({ calls }) => calls)).sort();
  return callers.map((caller) => ({
    call: caller,
    ...Object.fromEntries(rows.map((row) => [row, slowPercent(callsOf(caller, callsIn(row)))])),
  }));
}

/** Each figure is printed at once, so that an interruption loses little. */
export function progressOf({ row, build, calls }: Sample): string {
  const last = calls.findLast(({ kind, error }) => kind !== MERGED_INCR && error !== undefined);
  const failure = last && `; a failure after ${Math.round(last.dueMs)} ms (${last.caller}): ${last.error}`;
  return `${row}, ${build}: ${slowPercent(calls).toFixed(1)} % of all calls were slow${failure ?? ""}`;
}

function slowPercent(calls: readonly TimedCall[]): number {
  return (100 * calls.filter(({ tookMs }) => tookMs > SLOW_MS).length) / calls.length;
}

function callersIn(calls: readonly TimedCall[]): string[] {
  return [...new Set(calls.map(({ caller }) => caller))];
}

function callsOf(caller: string, calls: readonly TimedCall[]): TimedCall[] {
  return calls.filter((call) => call.caller === caller);
}
