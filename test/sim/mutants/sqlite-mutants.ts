/** Mistakes in the choice between the two versions of better-sqlite3, and in the values that spare a store reads. */
import type { DirectedMutant } from "./mutant.js";

const file = "server/storage/sqlite-library.js";
const TESTS = "server/storage/sqlite-library.test";

export const SQLITE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "sqlite-13-on-any-node",
    defect: "version 13 is tried on a Node.js that it crashes",
    edits: [{ file, find: "Number(process.versions.napi) >= 10", replace: "true" }],
    killedBy: [TESTS, "serves where it loads"],
  },
  {
    name: "thread-chooses-its-sqlite",
    defect: "a thread opens the store with another copy of SQLite than its node",
    edits: [{ file, find: "setEnvironmentData(CHOICE, name);", replace: "" }],
    killedBy: [TESTS, "loads the version of its node"],
  },
  {
    name: "popular-value-goes-stale",
    defect: "a store goes on saying that a row has no mark after the mark was written",
    edits: [{ file: "server/storage/known-values.js", find: "this.popular?.update(group);", replace: "" }],
    killedBy: ["server/storage/known-values.test", "a popular key follows each write"],
  },
];
