/** The bench `big-keys` consists of parts, each of which starts and stops the clusters that it needs. */
import type { BenchOptions, Table } from "../shared/report.js";

export interface PartResult {
  readonly tables: readonly Table[];
  readonly notes: readonly string[];
}

export type Part = (options: BenchOptions) => Promise<PartResult>;
