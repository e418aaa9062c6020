/** Mutants of the guards with which a small request of DynamoDB's API cannot cause much work. */
import type { Mutant } from "./mutant.js";

const TESTS = "server/dynamodb/expressions.test";
const FOLDER = "server/dynamodb";

export const EXPRESSION_MUTANTS: readonly Mutant[] = [
  {
    name: "parentheses-without-bound",
    defect: "nested parentheses overflow the parser's stack",
    killedBy: [TESTS, "each limit"],
    edits: [{ file: `${FOLDER}/expressions/reader.js`, find: "> PARENTHESES_DEPTH_MAX", replace: "> Infinity" }],
  },
  {
    name: "update-copies-without-bound",
    defect: "an update goes on copying attributes beyond the size of an item",
    killedBy: [TESTS, "multiply a large attribute"],
    edits: [{ file: `${FOLDER}/expressions/update.js`, find: "writtenBytes > ITEM_BYTES_MAX", replace: "false" }],
  },
  {
    name: "large-map-is-listed-again",
    defect: "a search for a map in a list takes the product of their sizes",
    killedBy: [TESTS, "a large map"],
    edits: [{ file: `${FOLDER}/values/compare.js`, find: "names.length >= MANY_NAMES", replace: "false" }],
  },
];
