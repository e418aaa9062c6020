/** Defects of the validation of checks: each lacks one guard of its safety or its progress. */
import type { DirectedMutant } from "./mutant.js";

const TESTS = "core/agreement/transactions/validation.test";
const VALIDATION = "core/agreement/transactions/validation.js";
const COORDINATOR = "core/agreement/transactions/transaction.js";

export const VALIDATION_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "validates-with-free-first-key",
    defect: "checks are tested while the first key has no lock",
    walk: "transactions",
    killedBy: [TESTS, "only when all written keys are locked"],
    edits: [{ file: COORDINATOR, find: "withFirst(PLACEHOLDER)", replace: "others" }],
  },
  {
    name: "reads-pass-first-lock",
    defect: "the first key can be read between validation and decision",
    walk: "transactions",
    killedBy: [TESTS, "after its validation"],
    edits: [{ file: COORDINATOR, find: "withFirst(PLACEHOLDER)", replace: "withFirst(undefined)" }],
  },
  {
    name: "validation-passes-locks",
    defect: "a check is tested on the version below a lock",
    walk: "transactions",
    killedBy: [TESTS, "the younger gives way"],
    edits: [{ file: VALIDATION, find: "hasWaited && ", replace: "" }],
  },
  {
    name: "validation-waits-once",
    defect: "a check passes a lock at its second look",
    walk: "transactions",
    killedBy: [TESTS, "the younger gives way"],
    edits: [{ file: VALIDATION, find: " && !waiter.isWaitingFor(slot)", replace: "" }],
  },
  {
    name: "one-round-of-validation",
    defect: "checks that name no version need not hold at one moment",
    killedBy: [TESTS, "never together"],
    edits: [{ file: VALIDATION, find: "ends.length === 1", replace: "true" }],
  },
  {
    name: "validation-never-gives-way",
    defect: "two attempts wait for each other's locks",
    killedBy: [TESTS, "the younger gives way"],
    edits: [{ file: VALIDATION, find: "waiter.givesWayTo(slot)", replace: "false" }],
  },
  {
    name: "validation-waits-for-all-locks",
    defect: "a check waits for as long as one lock follows another",
    killedBy: [TESTS, "not for the next"],
    edits: [{ file: VALIDATION, find: "look(true)", replace: "look(false)" }],
  },
  {
    name: "restless-checks-starve",
    defect: "checks of keys that keep changing are validated until the timeout",
    killedBy: [TESTS, "get locks in the end"],
    edits: [{ file: COORDINATOR, find: "this.locksChecks = true;", replace: "" }],
  },
  {
    name: "starving-calls-validate",
    defect: "a call never commits if a key that it checks changes sooner than a validation comes",
    killedBy: [TESTS, "keeps losing"],
    edits: [{ file: VALIDATION, find: "caller === undefined", replace: "true" }],
  },
];
