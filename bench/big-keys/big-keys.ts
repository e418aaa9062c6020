/** What very large keys cost, beside small ones. The parts run one after the other. */
import { Findings } from "../shared/findings.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { clears } from "./clears.js";
import { collections } from "./collections.js";
import type { Part } from "./part.js";
import { timelines } from "./timelines.js";
import { wideRows } from "./wide-rows.js";

const PARTS: Readonly<Record<string, Part>> = { "wide rows": wideRows, clears, timelines, collections };

export async function run(options: BenchOptions): Promise<Result> {
  const findings = new Findings("big-keys", options);
  for (const [name, part] of Object.entries(PARTS)) await findings.attempt(name, () => part(options, findings));
  return findings.result();
}
