/** Defects of the writes of DynamoDB's items, and of their indexes: each lacks one guard. */

import type { DirectedMutant } from "./mutant.js";

const CHANGES = "server/dynamodb/items/changes.js";
const COMMIT = "server/edge/queues/conflict-retries.js";
const WRITES = "server/dynamodb/items/item-writes.test";

export const ITEM_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "item-is-written-unconditionally",
    defect: "an update overwrites what another node has written since its read",
    killedBy: [WRITES, "fifty writers"],
    edits: [{ file: COMMIT, find: "sort, op, condition }", replace: "sort, op }" }],
  },
  {
    name: "checked-item-may-change",
    defect: "a transaction commits although the item of a condition check has changed",
    killedBy: [WRITES, "only checks"],
    edits: [{ file: COMMIT, find: "condition !== undefined", replace: "false" }],
  },
  {
    name: "unknown-item-write-runs-again",
    defect: "updates that have shared a write are evaluated again after an unknown outcome",
    killedBy: [WRITES, "an unknown outcome"],
    edits: [{ file: CHANGES, find: "!thrown.failure.mayHaveApplied", replace: "true" }],
  },
  {
    name: "large-bucket-passes-for-empty",
    defect: "a new index skips the rows of a bucket that the key directory does not cover",
    killedBy: ["core/indexes/index-upkeep.test", "does not pass for empty"],
    edits: [{ file: "core/replica/listing/directory.js", find: " && this.upkeep.isComplete(bucket);", replace: ";" }],
  },
  {
    name: "deleted-table-takes-writes",
    defect: "a waiting put goes to the bucket of a deleted table as to an ordinary one",
    killedBy: [WRITES, "its table is deleted"],
    edits: [
      {
        file: "server/dynamodb/items/cells.js",
        find: "this.edge.config.buckets.get(bucket)?.isAgreed",
        replace: "true",
      },
    ],
  },
];
