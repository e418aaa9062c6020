/** Defects of the expiry of agreed values. Each names a directed test that fails with it. */
import type { DirectedMutant } from "./mutant.js";

const EXPIRE = "core/agreement/expire.js";
const CHANGE = "core/agreement/agreed-change.js";
const AGREEMENT = "core/agreement/agreement.js";

const CLUSTERS = "core/agreement/expire.test";
const TRANSACTIONS = "core/agreement/expire-transactions.test";

export const EXPIRY_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "read-expires-by-its-clock",
    defect: "a read hides a value that the proposer has kept",
    edits: [
      {
        file: AGREEMENT,
        find: "this.succeed(state, 0)",
        replace: "this.succeed(state, this.deps.hybridClock.nowMs())",
      },
    ],
    killedBy: [CLUSTERS, "in random walks"],
  },
  {
    name: "read-ignores-expiry",
    defect: "a read does not ask the proposer about a value that is due",
    edits: [{ file: AGREEMENT, find: "isDue(current,", replace: "isDue(undefined," }],
    killedBy: [CLUSTERS, "what a read has seen"],
  },
  {
    name: "condition-ignores-expiry",
    defect: "only reads make a value expire",
    edits: [{ file: CHANGE, find: "state = expireIfDue(", replace: "state = request.op ? state : expireIfDue(" }],
    killedBy: [CLUSTERS, "what a condition has seen"],
  },
  {
    name: "range-expires-by-its-clock",
    defect: "a range leaves out due cells without consensus",
    edits: [{ file: "core/coordinator/rows/range.js", find: "this.noteDueCells(nowMs)", replace: "this.tally.merged" }],
    killedBy: [CLUSTERS, "what a range has seen"],
  },
  {
    name: "listing-ignores-expiry",
    defect: "a listing does not read the keys that are due",
    edits: [{ file: "core/replica/listing/scan.js", find: "isDue(state,", replace: "isDue(undefined," }],
    killedBy: [CLUSTERS, "what a listing has seen"],
  },
  {
    name: "query-expires-by-its-clock",
    defect: "the index entries of agreed values expire without consensus",
    edits: [
      {
        file: "core/indexes/index-entries.js",
        find: "isInherited(decoded) ?",
        replace: "true ?",
      },
    ],
    killedBy: [CLUSTERS, "has no expiry"],
  },
  {
    name: "expiry-keeps-the-version",
    defect: "a value and its tombstone have the same version",
    edits: [{ file: EXPIRE, find: "versionAfter(state.version)", replace: "state.version" }],
    killedBy: [CLUSTERS, "in random walks"],
  },
  {
    name: "expiry-has-the-writers-actor",
    defect: "an expiry takes a version that the writer may stamp next",
    edits: [
      {
        file: EXPIRE,
        find: "versionAfter(state.version)",
        replace: "{ ...state.version, timeUs: state.version.timeUs + 1 }",
      },
    ],
    killedBy: [CLUSTERS, "a version of its own"],
  },
  {
    name: "expiry-forgets-the-fence",
    defect: "an expiry drops the highest fencing token",
    edits: [{ file: EXPIRE, find: "stamp: ballot", replace: "stamp: ballot, fence: 0" }],
    killedBy: [CLUSTERS, "a version of its own"],
  },
  {
    name: "expiry-forgets-ids",
    defect: "an expiry drops the ids of changes",
    edits: [{ file: EXPIRE, find: "stamp: ballot", replace: "stamp: ballot, known: state.known.without(() => true)" }],
    killedBy: [CLUSTERS, "a version of its own"],
  },
  {
    name: "expiry-drops-the-record",
    defect: "an expiry drops the record of a committed transaction",
    edits: [{ file: EXPIRE, find: "stamp: ballot", replace: "stamp: ballot, slot: undefined" }],
    killedBy: [TRANSACTIONS, "keeps the record"],
  },
  {
    name: "expiry-passes-a-lock",
    defect: "a value expires while a transaction relies on it",
    edits: [{ file: EXPIRE, find: 'state.slot?.kind === "lock"', replace: "false" }],
    killedBy: [TRANSACTIONS, "only when its lock is gone"],
  },
  {
    name: "lock-keeps-a-due-value",
    defect: "a read does not wait for the lock that holds up an expiry",
    edits: [{ file: AGREEMENT, find: "isExpiring = isDue(state,", replace: "isExpiring = isDue(undefined," }],
    killedBy: [TRANSACTIONS, "only when its lock is gone"],
  },
  {
    name: "expiry-hides-a-made-change",
    defect: "a repeated change is judged on the tombstone of its own value",
    edits: [{ file: CHANGE, find: "? current : state", replace: "? state : state" }],
    killedBy: [TRANSACTIONS, "is known as made"],
  },
  {
    name: "wrong-clock-judges-expiry",
    defect: "a proposer whose clock is off judges a value that expires",
    edits: [{ file: "core/agreement/proposer.js", find: "this.deps.entryAges.isClockOff", replace: "false" }],
    killedBy: [CLUSTERS, "off by an hour"],
  },
  {
    name: "no-expiry-sweep",
    defect: "a value that nobody reads stays for ever",
    edits: [
      {
        file: "core/node/lifecycle.js",
        find: "afterTrees(agreement.expirySweep),",
        replace: "",
      },
    ],
    killedBy: [CLUSTERS, "the sweep frees"],
  },
  {
    name: "redis-expires-by-its-clock",
    defect: "a Redis command hides a key that the proposer has kept",
    edits: [{ file: "server/redis/draft-time.js", find: "dueMs - 1", replace: "nowMs" }],
    killedBy: ["server/redis/draft-time.test", "whose clock is ahead"],
  },
];
