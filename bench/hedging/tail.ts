/**
 * Tail latency with hedging off and on: `murmur bench --compare --fault …`, once for each fault, in one table and one
 * picture.
 */
import { panelOf, settingLines } from "../../src/cli/bench/describe.js";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import type { Fault } from "../../src/cli/bench/settings.js";
import type { BenchResult } from "../../src/cli/bench/verdict.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { COLUMNS, compare, rowsOf } from "./comparison.js";

export async function run(options: BenchOptions): Promise<Result> {
  const faults: readonly Fault[] = options.tiny ? ["late"] : ["none", "stall", "late"];
  const [rate, seconds] = options.tiny ? [200, 1] : [1000, options.quick ? 11 : 20];
  const runs: Array<{ readonly fault: string; readonly result: BenchResult }> = [];
  for (const fault of faults)
    runs.push({ fault: FAULT_TEXTS[fault], result: await compare(fault, rate, seconds, options) });
  const settings = settingLines(runs[0]?.result as BenchResult).filter(([subject]) => subject !== "fault");
  return {
    name: "tail",
    command: "npm run bench -- tail",
    title: `How long reads took, ${rate} a second, without hedging and with it`,
    columns: [{ name: "fault", isLabel: true }, ...COLUMNS],
    rows: runs.flatMap(({ fault, result }) => rowsOf(result).map((row) => ({ fault, ...row }))),
    notes: [
      ...settings.map(([subject, text]) => `${subject}: ${text}`),
      ...runs.map(({ fault, result }) => `${fault}: ${result.verdict.sentence}`),
    ],
    panels: runs.map(({ fault, result }) => ({ ...panelOf(result), title: fault })),
  };
}
