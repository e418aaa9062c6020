/** The table of the bench, made of the samples of all rounds. */
import { allErrors } from "../../src/testing/load/report.js";
import { p99Of } from "../chores/table.js";
import { type Cell, numberText, type Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import type { Sample } from "./round.js";

/** The samples are the rounds of one row and one build. */
export function rowOf(samples: readonly Sample[]): Row {
  const { row, build } = samples[0] as Sample;
  const sumOf = (countOf: (sample: Sample) => number) => samples.reduce((sum, each) => sum + countOf(each), 0);
  return {
    row,
    build,
    "failed light calls": sumOf(failedLightCalls),
    "light p99, ms": cellOf(samples.map(lightP99Ms)),
    "heavy items a second": spreadOf(samples.map(({ heavy }) => heavy.items / heavy.seconds)),
    "failed heavy calls, %": (100 * sumOf(({ heavy }) => heavy.failed)) / sumOf(({ heavy }) => heavy.calls),
    "heavy timeouts, %": (100 * sumOf(({ heavy }) => heavy.timeouts)) / sumOf(({ heavy }) => heavy.calls),
  };
}

/** Each figure is printed at once, so that an interruption loses little. */
export function progressOf(sample: Sample): string {
  const { row, build, light, heavy } = sample;
  const errors = light.errors.map(([code, count]) => `${count} ${code}`).join(", ") || "none";
  const ofLight = `p99 ${numberText(Number(lightP99Ms(sample)))} ms, failed: ${errors}`;
  return `${row}, ${build}: light caller ${ofLight}; heavy caller ${heavy.items} items, failed: ${heavy.failed}`;
}

function failedLightCalls({ light }: Sample): number {
  return [...allErrors([light]).values()].reduce((sum, count) => sum + count, 0);
}

function lightP99Ms({ light }: Sample): number | undefined {
  return p99Of([...light.readRounds, light.writes]);
}

/** A round in which all light calls were refused has no latency. */
function cellOf(values: readonly (number | undefined)[]): Cell {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : spreadOf(known);
}
