/** Defects of the saved Merkle trees, and of the repair by recent keys. Each names a directed test that fails with it. */
import type { DirectedMutant } from "./mutant.js";

const SAVED = "core/replica/merkle/saved-trees.js";
const LOG = "core/replica/merkle/change-log.js";
const ONE_NODE = "core/replica/saved-trees.test";
const CLUSTER = "core/repair/catching-up.long";

export const TREE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "log-keeps-failed-entries",
    defect: "the change log goes on from a head whose commit has failed",
    edits: [{ file: LOG, find: "storage.latest(HEAD_KEY)", replace: "this.lastRecord" }],
    killedBy: [ONE_NODE, "a failed commit leaves no entry"],
  },
  {
    name: "tree-ignores-gap-in-log",
    defect: "a saved tree is used though entries behind it are missing",
    edits: [{ file: SAVED, find: "tree.position.index >= completeFrom", replace: "true" }],
    killedBy: [ONE_NODE, "a lost or damaged record"],
  },
  {
    name: "tree-follows-another-log",
    defect: "a saved tree is used with a log that has begun anew",
    edits: [{ file: SAVED, find: "position.id !== end.id", replace: "false" }],
    killedBy: [ONE_NODE, "a log that has begun anew"],
  },
  {
    name: "tree-counts-entries-twice",
    defect: "a start adds entries that the saved tree counts already",
    edits: [{ file: SAVED, find: "index < tree.position.index", replace: "false" }],
    killedBy: [ONE_NODE, "a kill at any moment"],
  },
  {
    name: "tree-outlives-unlogged-write",
    defect: "a write without an entry leaves the saved tree",
    edits: [{ file: SAVED, find: "const deletesRecord = isDoubted(record);", replace: "const deletesRecord = false;" }],
    killedBy: [ONE_NODE, "a replaced row"],
  },
  {
    name: "tree-saved-beside-unlogged-write",
    defect: "a tree is saved while a write without an entry is pending",
    edits: [{ file: SAVED, find: "record.pendingUnlogged > 0", replace: "false" }],
    killedBy: [ONE_NODE, "a replaced row"],
  },
  {
    name: "wrong-tree-on-its-way-stays",
    defect: "a tree that turns out wrong while it is being saved stays on disk",
    edits: [{ file: SAVED, find: "|| this.isInRound ", replace: "" }],
    killedBy: [ONE_NODE, "a tree that is found wrong"],
  },
  {
    name: "torn-copy-keeps-trees",
    defect: "an old copy of a running store trusts its saved trees",
    edits: [{ file: "core/repair/scrub.js", find: "this.leaves.recheck(0, this.leaves.total);", replace: "" }],
    killedBy: [CLUSTER, "a torn copy"],
  },
  {
    name: "guesses-count-as-repair",
    defect: "a leaf counts as equal once its last keys were compared",
    edits: [{ file: "core/repair/exchange.js", find: "equal.has(pending.block)", replace: "true" }],
    killedBy: [CLUSTER, "differences that no node remembers"],
  },
];
