/** Defects of the reads of many keys that are no snapshot: each lacks one rule. */

import type { Mutant } from "./mutant.js";

const READ = "core/agreement/transactions/untorn-read.js";
const STEPS = "core/agreement/transactions/transaction-change.js";
const STATE = "core/crdt/agreement/agreed.js";
const TEST = "core/agreement/transactions/untorn-read.test";

export const UNTORN_READ_MUTANTS: readonly Mutant[] = [
  {
    name: "large-read-ignores-transactions",
    defect: "a read of many keys reads none again after it has found a new transaction",
    needs: ({ shape }) => shape.transfers !== undefined,
    killedBy: [TEST, "followed by a single write and nothing else"],
    edits: [{ file: READ, find: "transactedUs > key.versionUs", replace: "false" }],
  },
  {
    name: "resolve-leaves-no-mark",
    defect: "a key does not tell that a transaction has written it",
    killedBy: [TEST, "followed by a single write and nothing else"],
    edits: [
      {
        file: STEPS,
        find: "marked(written(cell, own.op, own.attempt, own.fence), own)",
        replace: "written(cell, own.op, own.attempt, own.fence)",
      },
    ],
  },
  {
    name: "clear-leaves-no-mark",
    defect: "a first key does not tell that its transaction has written it",
    killedBy: [TEST, "followed by a single write and nothing else"],
    edits: [{ file: STEPS, find: "...marked(cell, own)", replace: "...cell" }],
  },
  {
    name: "record-is-no-mark",
    defect: "a first key tells of its transaction only when that is complete",
    killedBy: [TEST, "committed and not yet applied"],
    edits: [{ file: STATE, find: "Math.max(barredUs, recordUs)", replace: "barredUs" }],
  },
  {
    name: "mark-bars-attempts",
    defect: "an attempt that a transaction has overtaken hears that it is barred",
    killedBy: ["core/agreement/transactions/transaction-change.test", "hears that it is overtaken"],
    edits: [{ file: STEPS, find: "attempt.timeUs > cell.version.timeUs && ", replace: "" }],
  },
  {
    name: "single-writes-repeat-large-reads",
    defect: "a single write makes a read of many keys begin again",
    killedBy: [TEST, "neither read again nor lock"],
    edits: [{ file: STATE, find: "Math.max(barredUs, recordUs)", replace: "Infinity" }],
  },
  {
    name: "large-read-trusts-the-previous-release",
    defect: "a read of many keys relies on marks while a member leaves none",
    killedBy: [TEST, "goes back to the previous release"],
    edits: [{ file: READ, find: "mayLock && !this.areAllMarked()", replace: "false" }],
  },
  {
    name: "hot-keys-are-not-read-first",
    defect: "each transaction makes a read of many keys read all of them again",
    killedBy: [TEST, "come to rest before all others"],
    edits: [{ file: READ, find: "hot.length === 0 ? due : hot", replace: "due" }],
  },
  {
    name: "hot-keys-get-no-snapshot",
    defect: "a few keys that transactions keep writing make a read lock all of its keys",
    killedBy: [TEST, "a snapshot of only those keys"],
    edits: [{ file: READ, find: "this.hotRounds > HOT_ROUNDS_MAX", replace: "false" }],
  },
  {
    name: "snapshot-of-hot-keys-ends-the-read",
    defect: "the other keys are not read again after a snapshot of the hot ones",
    killedBy: [TEST, "a snapshot of only those keys"],
    edits: [{ file: READ, find: "snapshot?.size === keys.length", replace: "snapshot !== undefined" }],
  },
  {
    name: "largest-reads-lock",
    defect: "a read of any number of keys locks them",
    killedBy: [TEST, "gives up without any lock"],
    edits: [{ file: READ, find: 'mayLock ? this.together(keys) : { kind: "torn" }', replace: "this.together(keys)" }],
  },
];
