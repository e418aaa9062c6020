/** Defects of the writes that edits of one set or map share, and of the index that reuses an earlier one. */
import { type Mutant, withChangesOf } from "./mutant.js";

const EDITS = "core/coordinator/batching/shared-changes.js";
const GROUPS = "core/coordinator/batching/change-groups.js";
const INDEX = "core/crdt/packed/packed-index.js";
const OF_EDITS = "core/coordinator/batching/shared-edits.test";
const OF_PARTS = "core/crdt/packed/partial-decoding.test";

export const SHARED_EDIT_MUTANTS: readonly Mutant[] = [
  {
    name: "shared-write-drops-an-edit",
    defect: "the last edit of a shared write is acknowledged, but not made",
    needs: withChangesOf("set", "map"),
    edits: [{ file: EDITS, find: "const further = others.map(", replace: "const further = others.slice(0, -1).map(" }],
  },
  {
    name: "shared-write-hides-an-edit",
    defect: "a caller gets a value in which a later edit of the same write has undone its own",
    needs: withChangesOf("set"),
    killedBy: [OF_EDITS, "sees its own edit"],
    edits: [{ file: GROUPS, find: "!this.isHiddenBy(change)", replace: "true" }],
  },
  {
    name: "refused-edit-fails-others",
    defect: "one edit that is refused fails all edits of its shared write",
    killedBy: [OF_EDITS, "fails alone"],
    edits: [{ file: EDITS, find: "group.length === 1 ||", replace: "true ||" }],
  },
  {
    name: "shared-removal-reads-nothing",
    defect: "a removal that follows an addition in a shared write takes away only what one replica has",
    killedBy: [OF_EDITS, "what its replica has missed"],
    edits: [{ file: "core/coordinator/requests.js", find: "further === undefined ? [op] :", replace: "true ? [op] :" }],
  },
  {
    name: "part-ignores-the-rest",
    defect: "the edits of a shared write count only their own elements toward the size limit",
    killedBy: [OF_EDITS, "as many of the shared additions as fit"],
    edits: [{ file: "core/crdt/packed/partial-decoding.js", find: " - part.elsewhereBytes", replace: "" }],
  },
  {
    name: "reused-index-counts-dropped-entries",
    defect: "an index that reuses an earlier one still counts the size of removed entries",
    killedBy: [OF_PARTS, "a map: the index after a small change"],
    edits: [{ file: INDEX, find: "size - this.droppedSize", replace: "size" }],
  },
];
