/** Mistakes in the values that spare a store reads. */
import type { DirectedMutant } from "./mutant.js";

export const SQLITE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "popular-value-goes-stale",
    defect: "a store goes on saying that a row has no mark after the mark was written",
    edits: [{ file: "machine/storage/known-values.js", find: "this.popular?.update(group,", replace: "void (group," }],
    killedBy: ["machine/storage/known-values.test", "a popular key follows each write"],
  },
];
