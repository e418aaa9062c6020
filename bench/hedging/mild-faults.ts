/** The bench `tail` where hedging has little to gain: with a few late messages, and without any fault. */
import type { BenchOptions, Result } from "../shared/report.js";
import { measureTails, RUNS_MIN } from "./tail.js";

export function run(options: BenchOptions): Promise<Result> {
  return measureTails("mild-faults", options.tiny ? ["late"] : ["late", "none"], RUNS_MIN, options);
}
