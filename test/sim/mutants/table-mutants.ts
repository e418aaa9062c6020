/** Defects of the tables of DynamoDB's API. */
import type { DirectedMutant } from "./mutant.js";

const TABLES = "server/dynamodb/tables";
const UPKEEP = "server/dynamodb/upkeep.test";

export const TABLE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "table-created-twice",
    defect: "a definition is written without compare-and-set",
    edits: [{ file: `${TABLES}/catalog.js`, find: "EMPTY_CONTEXT, condition", replace: "EMPTY_CONTEXT" }],
    killedBy: [UPKEEP, "of concurrent creations"],
  },
  {
    name: "table-cached-for-ever",
    defect: "a node keeps a definition when the topology changes",
    edits: [{ file: `${TABLES}/cache.js`, find: "topologyVersion === this.topologyVersion", replace: "true" }],
    killedBy: [UPKEEP, "of concurrent creations"],
  },
  {
    name: "renewed-item-expires",
    defect: "the sweep deletes an item that has changed since it was found",
    edits: [
      { file: `${TABLES}/expiry.js`, find: "EMPTY_CONTEXT, condition", replace: "EMPTY_CONTEXT, takesLatest: true" },
    ],
    killedBy: [UPKEEP, "time to live deletes"],
  },
];
