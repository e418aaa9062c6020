/** Defects of ranges: the owners' pages, their merge, and where a page ends. */
import type { Script } from "../../../src/sim/script/script.js";
import { type Mutant, withFault } from "./mutant.js";

const RANGE = "core/coordinator/rows/range.js";
const RANGE_PAGE = "core/coordinator/rows/range.js";
const ROW = "core/crdt/rows/row.js";
const RANGES = "core/replica/listing/scan.js";

const hasRanges = ({ steps }: Script) => steps.some(({ deed }) => "range" in deed);

export const RANGE_MUTANTS: readonly Mutant[] = [
  {
    name: "page-goes-on-past-the-shortest",
    defect: "a page of a range does not end where the shortest page of its owners ends",
    needs: hasRanges,
    killedBy: ["core/coordinator/rows/range.test", "exactly where the shortest page ends"],
    edits: [
      {
        file: RANGE_PAGE,
        find: "if (isReady && this.isShorter(next, this.cut))",
        replace: "if (isReady && next !== undefined && !this.isShorter(next, this.cut ?? next))",
      },
    ],
  },
  {
    name: "reverse-page-drops-its-last-cell",
    defect: "a page of a reverse range leaves the cell at its cut to the next page, as a forward one does",
    needs: ({ steps }) => steps.some(({ deed }) => "range" in deed && deed.range.isReverse),
    edits: [{ file: RANGE_PAGE, find: "order >= 0", replace: "order > 0" }],
  },
  {
    name: "page-of-the-dead-is-the-end",
    defect: "a page with fewer cells than its limit counts as the last one, even if more cells follow",
    needs: hasRanges,
    killedBy: ["core/coordinator/rows/range.test", "if nearly all cells are deleted"],
    edits: [
      { file: RANGE, find: "if (next === undefined)\n            return this.respond", replace: "return this.respond" },
    ],
  },
  {
    name: "cells-of-one-owner-are-left-out",
    defect: "a range has only the cells that all answering owners have",
    needs: hasRanges,
    edits: [{ file: ROW, find: "return ours ?? theirs;", replace: "return undefined;" }],
  },
  {
    name: "range-passes-over-damage",
    defect: "an owner leaves out a cell that it cannot read, and continues behind it",
    needs: (script) => hasRanges(script) && withFault("damage")(script),
    edits: [{ file: RANGES, find: "return { cells, stoppedAt: storageKey };", replace: "continue;" }],
  },
];
