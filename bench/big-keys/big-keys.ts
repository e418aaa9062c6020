/** What very large keys cost, beside small ones. The parts run one after the other. */
import type { BenchOptions, Result, Table } from "../shared/report.js";
import { clears } from "./clears.js";
import { collections } from "./collections.js";
import type { Part, PartResult } from "./part.js";
import { timelines } from "./timelines.js";
import { wideRows } from "./wide-rows.js";

/** The picture shows the first table of the first part. */
const PARTS: readonly Part[] = [wideRows, clears, timelines, collections];

export async function run(options: BenchOptions): Promise<Result> {
  const results: PartResult[] = [];
  for (const part of PARTS) results.push(await part(options));
  const [first, ...more] = results.flatMap(({ tables }) => tables);
  return {
    ...(first as Table),
    name: "big-keys",
    command: "npm run bench -- big-keys",
    more,
    notes: results.flatMap(({ notes }) => notes),
  };
}
