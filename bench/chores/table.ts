/** The table of the bench, made of the samples of all rounds. */
import { allErrors, type Counts, merged } from "../../src/testing/load/report.js";
import { THIS_BUILD } from "../release/builds.js";
import type { Cell, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import type { Case } from "./cases.js";
import type { Sample } from "./round.js";
import { BUSY_CORES } from "./work.js";

type Measure = (sample: Sample) => number | undefined;

export const getsP99: Measure = ({ application }) => application && p99Of(application.readRounds);
export const putsP99: Measure = ({ application }) => application && p99Of([application.writes]);
const seconds: Measure = (sample) => sample.seconds;

/** A short chore has fewer requests than `Histogram.quantile` asks for. The table has their number, and the spread. */
export function p99Of(counts: readonly Counts[]): number | undefined {
  return merged(counts)
    .steps()
    .find(({ shareAbove }) => shareAbove <= 0.01)?.ms;
}

/** The samples are in the order of their rounds, and a ratio is that within a round. */
export function rowOf(all: readonly Sample[], { name: row, setup }: Case, build: string): Row {
  const own = all.filter((each) => each.row === row && each.build === build);
  const control = all.filter((each) => each.row === setup.prefix + BUSY_CORES.name && each.build === build);
  const ofRelease = build === THIS_BUILD.name ? all.filter((each) => each.row === row && each.build !== build) : [];
  const ratioTo = (others: readonly Sample[], measure: Measure) =>
    cellOf(others.map((other, round) => Number(measure(own[round] as Sample)) / Number(measure(other))));
  const reports = own.flatMap(({ application }) => application ?? []);
  const sumOf = (counts: number[]) => (reports.length === 0 ? undefined : counts.reduce((sum, each) => sum + each, 0));
  return {
    row,
    build,
    "gets p99 ms": cellOf(own.map(getsP99)),
    "gets, of busy cores": ratioTo(control, getsP99),
    "puts p99 ms": cellOf(own.map(putsP99)),
    "puts, of busy cores": ratioTo(control, putsP99),
    answered: sumOf(reports.map(({ answered }) => answered)),
    failed: sumOf([...allErrors(reports).values()]),
    seconds: cellOf(own.map(seconds)),
    "of the release's": ratioTo(ofRelease, seconds),
    "failed chores": own.filter(({ failure }) => failure !== undefined).length,
  };
}

function cellOf(values: readonly (number | undefined)[]): Cell {
  return values.length > 0 && values.every(Number.isFinite) ? spreadOf(values as number[]) : undefined;
}

export function failuresOf({ row, build, failure, application }: Sample): string[] {
  const ofRequests = application?.errors.map(([code, count]) => `${count} of the application's requests, ${code}.`);
  const ofChore = failure === undefined ? [] : [`the chore, ${failure}`];
  return [...(ofRequests ?? []), ...ofChore].map((text) => `FAILED in a round of ${row}, ${build}: ${text}`);
}
