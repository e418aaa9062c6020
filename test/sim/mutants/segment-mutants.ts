/** Defects of the repair of wide rows. They need rows of many cells, so each names a directed test that fails with it. */
import type { DirectedMutant } from "./mutant.js";

const SEGMENTS = "core/replica/merkle/segments.js";
const CROWDED = "core/repair/crowded-block.js";
const WIDE_ROWS = "core/repair/rows/wide-rows.test";

export const SEGMENT_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "segments-miss-writes",
    defect: "a write does not change the sum of its segment",
    edits: [{ file: SEGMENTS, find: "if (this.cutLeaves.size === 0)", replace: "if (true)" }],
    killedBy: [WIDE_ROWS, "cells that differ cost far less than a listing"],
  },
  {
    name: "rest-counts-cut-rows",
    defect: "the rows of a new segment still count in the rest of the old one",
    edits: [{ file: SEGMENTS, find: "subtractSum(sum, segment.sum);", replace: "void segment;" }],
    killedBy: [WIDE_ROWS, "cells that differ cost far less than a listing"],
  },
  {
    name: "segments-outlive-their-leaf",
    defect: "segments stay when their leaf is computed again",
    edits: [{ file: SEGMENTS, find: "stretch.placement === placement && first <=", replace: "false && first <=" }],
    killedBy: [WIDE_ROWS, "the segments of its leaf are made anew"],
  },
  {
    name: "segments-hide-damage",
    defect: "a leaf with unreadable rows has segments, whose sums lack these rows",
    edits: [{ file: SEGMENTS, find: "return this.isKnown(this.stretchOf(span));", replace: "return true;" }],
    killedBy: [WIDE_ROWS, "does not get ready from peers that cannot read all cells"],
  },
  {
    name: "damaged-span-is-synced",
    defect: "a span that the peer cannot read counts as compared",
    edits: [
      {
        file: CROWDED,
        find: "this.host.onNotSynced();\n                return this.next();",
        replace: "return this.next();",
      },
    ],
    killedBy: [WIDE_ROWS, "does not get ready from peers that cannot read all cells"],
  },
  {
    name: "span-ends-with-its-first-page",
    defect: "the rows of a span behind the first page of its listing are not compared",
    edits: [{ file: CROWDED, find: "this.stack.push({ ...span, from: rest });", replace: "void rest;" }],
    killedBy: [WIDE_ROWS, "one session finds all differences"],
  },
  {
    name: "fetch-begins-anew",
    defect: "after a broken fetch, all rows of the block are fetched again",
    edits: [
      { file: "core/repair/exchange.js", find: "ours.count <= this.deps.limits.syncBatchRowsMax", replace: "true" },
    ],
    killedBy: [WIDE_ROWS, "when again and again the node is killed"],
  },
  {
    name: "scrubber-forgets-writes",
    defect: "the scrubber does not count the writes to cells of a wide row that it has read already",
    edits: [{ file: "core/replica/merkle/check.js", find: "merkle.watch(this);", replace: "" }],
    killedBy: [WIDE_ROWS, "a cell that has disappeared from the disk comes back"],
  },
];
