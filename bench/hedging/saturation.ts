/**
 * When does hedging begin to hurt? Runs `murmur bench --compare --fault stall` at a quarter, a half, three quarters and
 * nine tenths of the machine's capacity. A hedged request is extra work, and a loaded cluster has enough of that.
 */
import { panelOf } from "../../src/cli/bench/describe.js";
import { FAULT_TEXTS } from "../../src/cli/bench/own-cluster.js";
import type { BenchResult } from "../../src/cli/bench/verdict.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { COLUMNS, compare, rowsOf } from "./comparison.js";

const SHARES = [0.25, 0.5, 0.75, 0.9];
const TINY_PER_SECOND = 400;

export async function run(options: BenchOptions): Promise<Result> {
  const { tiny, quick } = options;
  const seconds = tiny ? 1 : quick ? 3 : 10;
  // The warm-up of a run finds the capacity.
  const most = tiny ? TINY_PER_SECOND : ((await compare("none", 100, seconds, options)).mostPerSecond ?? 0);
  const runs: Array<{ readonly load: string; readonly result: BenchResult }> = [];
  for (const share of tiny ? [0.5] : SHARES) {
    const rate = Math.round(share * most);
    runs.push({ load: `${100 * share} %: ${rate}/s`, result: await compare("stall", rate, seconds, options) });
  }
  return {
    name: "saturation",
    command: "npm run bench -- saturation",
    title: `Reads over load, without hedging and with it: ${FAULT_TEXTS.stall}`,
    columns: [{ name: "of the most", isLabel: true }, ...COLUMNS],
    rows: runs.flatMap(({ load, result }) => rowsOf(result).map((row) => ({ "of the most": load, ...row }))),
    notes: [
      `${seconds} s for each side, in turns, open loop; capacity in a closed loop: ${most} reads/s.`,
      ...runs.map(({ load, result }) => `${load}: ${result.verdict.sentence}`),
    ],
    panels: runs.map(({ load, result }) => ({ ...panelOf(result), title: load })),
  };
}
