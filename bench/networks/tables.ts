/** The figures and the marks of a condition, for people. */
import { numberText, type Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { callsIn, cellsOf, type Mark } from "./marks.js";
import type { Sample } from "./round.js";
import { failuresIn, type Outcome } from "./verdict.js";

export interface Comparison {
  readonly condition: string;
  /** The first round. */
  readonly samples: readonly Sample[];
  readonly confirmed: readonly Mark[];
  readonly unconfirmed: readonly Mark[];
}

export function rowsOfBuilds({ condition, samples, confirmed }: Comparison): Row[] {
  return samples.map((sample) => ({
    condition,
    build: sample.build.name,
    "p50 ms": spreadOf(sample.calls.map(({ tookMs }) => tookMs)).median,
    calls: sample.calls.length,
    failed: failuresIn(sample.calls),
    "idle %": Math.round(sample.idlePercent),
    marks: confirmed.filter(({ judged }) => judged === sample).length,
  }));
}

export function rowsOfCells({ condition, samples, confirmed }: Comparison): Row[] {
  const [first] = samples as [Sample];
  return cellsOf(first).map((cell) => {
    const figures = samples.map((sample) => {
      const isMarked = confirmed.some((mark) => mark.cell === cell && mark.judged === sample);
      return [sample.build.name, `${figuresOf(callsIn(sample, cell))}${isMarked ? " MARKED" : ""}`];
    });
    return { condition, cell, calls: callsIn(first, cell).length, ...Object.fromEntries(figures) };
  });
}

export function sentenceOf(condition: string, { cell, verdict, judged, earlier }: Mark): string {
  const sides = [judged, earlier].map((sample) => `${sample.build.name} has ${figuresOf(callsIn(sample, cell))}`);
  const error = callsIn(judged, cell).find((call) => call.error !== undefined)?.error;
  return `${condition}, ${cell}: ${verdict}; ${sides.join(", and ")}${error === undefined ? "" : ` (${error})`}`;
}

/** The median and the longest time of the calls that have succeeded, and the number of the others. */
function figuresOf(calls: readonly Outcome[]): string {
  const times = calls.flatMap(({ tookMs, error }) => (error === undefined ? tookMs : []));
  if (times.length === 0) return `all ${calls.length} failed`;
  const { median, most } = spreadOf(times);
  const failed = times.length < calls.length ? `, ${failuresIn(calls)} failed` : "";
  return `${numberText(median, 0)} / ${numberText(most, 0)} ms${failed}`;
}
