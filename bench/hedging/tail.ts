/**
 * Tail latency with hedging off and on: `murmur bench --compare --fault …`, several times for each fault, in one table and
 * one picture. A tail has few reads, so a single run says little.
 */
import { panelOf, settingLines } from "../../src/cli/bench/describe.js";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import type { Fault } from "../../src/cli/bench/settings.js";
import type { BenchResult } from "../../src/cli/bench/verdict.js";
import type { BenchOptions, Cell, Result, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { COLUMNS, compare, rowsOf } from "./comparison.js";

const RUNS = 5;
/** The shortest run that has the ten thousand reads for a p99.9. */
const SECONDS = 11;

export async function run(options: BenchOptions): Promise<Result> {
  const faults: readonly Fault[] = options.tiny ? ["late"] : ["none", "stall", "late"];
  const [rate, seconds] = options.tiny ? [200, 1] : [1000, SECONDS];
  const series: Array<{ readonly fault: string; readonly runs: BenchResult[] }> = [];
  for (const fault of faults) {
    const count = options.tiny || options.quick || fault === "none" ? 1 : RUNS;
    const runs: BenchResult[] = [];
    while (runs.length < count) runs.push(await compare(fault, rate, seconds, options));
    series.push({ fault: FAULT_TEXTS[fault], runs });
  }
  const settings = settingLines(series[0]?.runs[0] as BenchResult).filter(([subject]) => subject !== "fault");
  return {
    name: "tail",
    command: "npm run bench -- tail",
    title: `How long reads took, ${rate} a second, without hedging and with it`,
    columns: [{ name: "fault", isLabel: true }, ...COLUMNS],
    rows: series.flatMap(({ fault, runs }) => rowsOver(runs).map((row) => ({ fault, ...row }))),
    notes: [
      ...settings.map(([subject, text]) => `${subject}: ${text}`),
      ...series.map(({ fault, runs }) => {
        const which = runs.length === 1 ? "one run" : `the middle one of ${runs.length} runs`;
        return `${fault}, ${which}: ${middleOf(runs).verdict.sentence}`;
      }),
    ],
    panels: series.map(({ fault, runs }) => ({ ...panelOf(middleOf(runs)), title: fault })),
  };
}

/** The rows of the middle run, with the median, least and most of all runs in place of each measure, and all errors. */
function rowsOver(runs: readonly BenchResult[]): Row[] {
  const tables = runs.map(rowsOf);
  return rowsOf(middleOf(runs)).map((row, index) => {
    const over = (column: string, cell: Cell): Cell => {
      if (typeof cell !== "number") return cell;
      const values = tables.map((rows) => Number(rows[index]?.[column]));
      if (column === "errors") return values.reduce((sum, count) => sum + count);
      return values.some((value) => value > 0) ? spreadOf(values) : cell;
    };
    return Object.fromEntries(Object.entries(row).map(([column, cell]) => [column, over(column, cell)]));
  });
}

/** The run with the median of the hedged p99.9. */
function middleOf(runs: readonly BenchResult[]): BenchResult {
  const hedgedMs = (result: BenchResult) => Number(rowsOf(result)[1]?.["p99.9 ms"]);
  return [...runs].sort((one, other) => hedgedMs(one) - hedgedMs(other))[runs.length >> 1] as BenchResult;
}
