/** Defects of stripped states, and of the ranges and feeds that meet them. */
import type { DirectedMutant } from "./mutant.js";

const JOURNALS = "core/feed/journals.js";
const RANGE = "core/coordinator/rows/range.js";
const STRIPPED = "core/crdt/stripped.js";

const DEAD = "core/dead-values.test";

export const DEAD_VALUE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "repair-stores-stripped-cell",
    defect: "a read repair stores a cell that one coordinator's clock has stripped",
    edits: [{ file: RANGE, find: "this.isStripped && ", replace: "false && " }],
    killedBy: [DEAD, "is repaired with the whole cell"],
  },
  {
    name: "range-skips-repair-of-expired",
    defect: "a range is answered although its repair has left out an expired cell",
    edits: [{ file: RANGE, find: "if (this.isRepairIncomplete)", replace: "if (false)" }],
    killedBy: [DEAD, "is repaired with the whole cell"],
  },
  {
    name: "range-strips-living-cell",
    defect: "an owner strips every cell that has an expiry",
    edits: [{ file: STRIPPED, find: "!lattice.isAbsent(state, nowMs)", replace: "false" }],
    killedBy: [DEAD, "a range carries no expired values"],
  },
  {
    name: "client-stamp-is-stripped",
    defect: "a value is stripped although another one may have its stamp",
    edits: [{ file: STRIPPED, find: "?.actor === CLIENT", replace: "?.actor === -1n" }],
    killedBy: ["core/crdt/stripped.test", "stamp is not stripped"],
  },
  {
    name: "stripping-is-a-change",
    defect: "the stripping of a value gets an entry in the journal",
    edits: [{ file: JOURNALS, find: "return isOnlyStripping(", replace: "return false && isOnlyStripping(" }],
    killedBy: [DEAD, "stripping is no change"],
  },
  {
    name: "delete-counts-as-stripping",
    defect: "no write that leaves an expired key without a value gets an entry",
    edits: [{ file: STRIPPED, find: " && equalBytes(stripped, after)", replace: "" }],
    killedBy: [DEAD, "stripping is no change"],
  },
  {
    name: "copy-of-stripped-is-a-change",
    defect: "a new disk reports each stripped register as deleted",
    edits: [{ file: JOURNALS, find: " && !isStrippedRegister(lattice, state)", replace: "" }],
    killedBy: [DEAD, "a new disk does not report"],
  },
];
