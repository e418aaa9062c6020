/** A part of the bench `big-keys`. It starts the clusters that it needs, and adds each table as soon as it is finished. */
import type { Findings } from "../shared/findings.js";
import type { BenchOptions } from "../shared/report.js";

export type Part = (options: BenchOptions, findings: Findings) => Promise<void>;
