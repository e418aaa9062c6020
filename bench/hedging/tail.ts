/**
 * Tail latency with hedging off and on: `murmur bench --compare --fault …`, several times for each fault, in one table and
 * one picture. A tail has few reads, so a single run says little.
 */
import { panelOf, settingLines } from "../../src/cli/bench/describe.js";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import type { Fault } from "../../src/cli/bench/settings.js";
import type { CurvePanel } from "../../src/cli/bench/svg.js";
import type { BenchResult } from "../../src/cli/bench/verdict.js";
import { grouped } from "../../src/cli/output/terminal.js";
import { collectRuns, type Reason, refusalsText } from "../shared/refusals.js";
import type { BenchOptions, Cell, Result, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { COLUMNS, compare, refusalOf, rowsOf } from "./comparison.js";

const RUNS = 5;
/** A fault with fewer runs that count is left out. */
export const RUNS_MIN = 3;
const REPEATS_MAX = 2;
const CURVE_NAMES = { reference: "not hedged", subject: "hedged", floor: "no database" } as const;

type Mix = Parameters<typeof compare>[2];

interface Series {
  readonly fault: string;
  readonly mix: Mix;
  readonly runs: readonly BenchResult[];
  readonly refused: readonly Reason[];
}

export function run(options: BenchOptions): Promise<Result> {
  return measureTails("tail", ["stall"], RUNS, options, ["reads", "writes"]);
}

export async function measureTails(
  name: string,
  faults: readonly Fault[],
  count: number,
  options: BenchOptions,
  mixes: readonly Mix[] = ["reads"],
): Promise<Result> {
  const { quick } = options;
  const series: Series[] = [];
  for (const [fault, mix] of faults.flatMap((each) => mixes.map((ofEach) => [each, ofEach] as const))) {
    const { runs, refused } = await collectRuns(
      { wanted: quick ? 1 : count, repeatsMax: REPEATS_MAX },
      () => compare(fault, options, mix),
      (result) => {
        options.onProgress?.([result.verdict.sentence, ...result.warnings].join("\n"));
        return quick ? undefined : refusalOf(result);
      },
    );
    series.push({ fault: FAULT_TEXTS[fault], mix, runs: quick || runs.length >= RUNS_MIN ? runs : [], refused });
  }

  const kept = series.filter(({ runs }) => runs.length > 0);
  const first = kept[0]?.runs[0];
  const settings = first ? settingLines(first).filter(([subject]) => ["cluster", "data"].includes(subject)) : [];
  return {
    name,
    command: `npm run bench -- ${name}`,
    title: "How long requests took, without hedging and with it",
    columns: [{ name: "fault", isLabel: true }, ...COLUMNS],
    rows: kept.flatMap(({ fault, runs }) => rowsOver(runs).map((row) => ({ fault, ...row }))),
    notes: [...settings.map(([subject, text]) => `${subject}: ${text}`), ...series.map(noteOn)],
    hasFailed: kept.length < series.length,
    ...(first && { panels: kept.filter(({ mix }) => mix === "reads").map(({ runs }) => plainPanel(middleOf(runs))) }),
  };
}

function noteOn({ fault, mix, runs, refused }: Series): string {
  const refusals = refusalsText("run", refused);
  if (runs.length === 0) return `${fault}: ${mix} left out. ${refusals}`;

  const rates = new Intl.ListFormat("en").format(runs.map(({ settings }) => grouped(settings.rate)));
  const failed = runs.flatMap(rowsOf).reduce((sum, { errors = 0 }) => sum + Number(errors), 0);
  return `${fault}: runs at ${rates} ${mix} a second, in which ${grouped(failed)} failed. ${refusals}`;
}

/** The README shows the picture to readers who know no option of the CLI. */
function plainPanel(result: BenchResult): CurvePanel {
  const { title, curves } = panelOf(result);
  return { title, curves: curves.map((curve) => ({ ...curve, name: CURVE_NAMES[curve.kind] })) };
}

/** The rows of the middle run, with the median, least and most of all runs in place of each measure, and all errors. */
function rowsOver(runs: readonly BenchResult[]): Row[] {
  const tables = runs.map(rowsOf);
  return rowsOf(middleOf(runs)).map((row, index) => {
    const over = (column: string, cell: Cell): Cell => {
      if (typeof cell !== "number") return cell;
      const values = tables.map((rows) => Number(rows[index]?.[column])).filter(Number.isFinite);
      if (column === "errors") return values.reduce((sum, count) => sum + count);
      return values.some((value) => value > 0) ? spreadOf(values) : cell;
    };
    return Object.fromEntries(Object.entries(row).map(([column, cell]) => [column, over(column, cell)]));
  });
}

/** The run with the median of the hedged p99.9. */
function middleOf(runs: readonly BenchResult[]): BenchResult {
  const hedgedMs = (result: BenchResult) => Number(rowsOf(result)[1]?.["p99.9 ms"]);
  return runs.toSorted((one, other) => hedgedMs(one) - hedgedMs(other))[runs.length >> 1] as BenchResult;
}
