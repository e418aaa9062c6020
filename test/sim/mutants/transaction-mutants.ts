/** Defects of transactions: each lacks one guard. */

import type { DirectedMutant, Mutant } from "./mutant.js";

const STEPS = "core/agreement/transactions/transaction-change.js";
const FINISH = "core/agreement/transactions/transaction-finish.js";
const COORDINATOR = "core/agreement/transactions/transaction.js";
const JUDGE = "core/agreement/agreed-change.js";
const RULES = "core/agreement/agreed-rules.js";
const SINGLE = "core/agreement/agreement.js";

/** The walk over transactions (test/sim/walks/transaction-walk.ts) must kill these, unless they name a test. */
export const TRANSACTION_MUTANTS: readonly Mutant[] = [
  {
    name: "checks-are-not-locked",
    defect: "a check that is not validated gets no lock either",
    killedBy: ["core/agreement/expire-transactions.test", "only when its lock is gone"],
    edits: [
      {
        file: STEPS,
        find: "const { first, since, patienceMs } = phase;",
        replace: 'if (op === undefined) return unchanged("done"); const { first, since, patienceMs } = phase;',
      },
    ],
  },
  {
    name: "writes-pass-locks",
    defect: "a single write does not wait for a lock",
    walk: "transactions",
    edits: [{ file: JUDGE, find: 'return "locked";', replace: ";" }],
  },
  {
    name: "reads-pass-locks",
    defect: "a read answers the value below a lock",
    walk: "transactions",
    edits: [{ file: SINGLE, find: "return this.waitFor(slot);", replace: "return this.succeed(state, 0);" }],
  },
  {
    name: "no-bar",
    defect: "an attempt can commit after its locks were dropped",
    walk: "transactions",
    edits: [{ file: STEPS, find: " || isBarred(cell, attempt)", replace: "" }],
  },
  {
    name: "resolves-any-lock",
    defect: "a late step resolves the lock of another attempt",
    walk: "transactions",
    edits: [
      {
        file: STEPS,
        find: "const own = slotOf(",
        replace: 'const own = phase.kind === "resolve" ? cell.slot : slotOf(',
      },
    ],
  },
  {
    name: "clears-too-early",
    defect: "a record is cleared although a lock may be left",
    walk: "transactions",
    edits: [{ file: FINISH, find: "return end(unresolved);", replace: ";" }],
  },
  {
    name: "no-names",
    defect: "a decision does not look for the name of its call",
    walk: "transactions",
    edits: [{ file: STEPS, find: 'return { kind: "same", ...earlier };', replace: ";" }],
  },
  {
    name: "repetition-keeps-its-locks",
    defect: "a repeated call takes the commit of an earlier attempt for its own",
    walk: "transactions",
    edits: [{ file: COORDINATOR, find: " && compareStamps(end.version ?? NO_VERSION, version) === 0", replace: "" }],
  },
  {
    name: "one-round-of-reads",
    defect: "several keys are read only once",
    walk: "transactions",
    edits: [{ file: "core/agreement/transactions/read-together.js", find: "views.length <= 1", replace: "true" }],
  },
  {
    name: "upkeep-ignores-slots",
    defect: "nothing finds the slots that nobody meets",
    walk: "transactions",
    edits: [{ file: "core/replica/agreement/acceptor.js", find: "inRecord?.slot !== undefined", replace: "false" }],
  },
  {
    name: "locks-below-the-version",
    defect: "a late lock is taken although its key has a later version",
    walk: "transactions",
    edits: [
      {
        file: STEPS,
        find: "const obstacle = obstacleTo(cell, request, phase.beganMs, moment);\n    if (obstacle !== undefined)\n        return unchanged(obstacle);\n    if (equalBytes",
        replace:
          "const obstacle = obstacleTo(cell, { ...request, op: undefined }, phase.beganMs, moment);\n    if (obstacle !== undefined)\n        return unchanged(obstacle);\n    if (equalBytes",
      },
    ],
  },
];

/** Walks meet these seldom or never. */
export const DIRECTED_TRANSACTION_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "reads-pass-validated-attempts",
    defect: "a read passes the lock of a large transaction that has taken effect by its validation",
    killedBy: ["core/agreement/transactions/large-transactions.test", "has validated its checks"],
    edits: [
      {
        file: "core/agreement/transactions/lock-passing.js",
        find: '"committed" : "unknown"',
        replace: '"committed" : "open"',
      },
    ],
  },
  {
    name: "silence-means-abort",
    defect: "locks are dropped when the decision has no answer",
    killedBy: ["core/agreement/transactions/transaction-faults.test", "has accepted is completed"],
    edits: [
      {
        file: COORDINATOR,
        find: "this.giveUp(attempt, end.failure);",
        replace: "{ this.dropLocks(attempt); this.done(unknown(end.failure)); }",
      },
    ],
  },
  {
    name: "writes-drop-records",
    defect: "a single write of the first key loses the record of a commit",
    killedBy: ["core/agreement/transactions/transaction-faults.test", "deletes keep the record"],
    edits: [{ file: RULES, find: "...content, expiresAtMs,", replace: "...content, slot: undefined, expiresAtMs," }],
  },
  {
    name: "verdict-keeps-first-lock",
    defect: "a verdict leaves the lock that exempts its attempt from the bar",
    killedBy: ["core/agreement/transactions/transaction-change.test", "its own verdict"],
    edits: [{ file: STEPS, find: "...cell, slot, barredUs", replace: "...cell, barredUs" }],
  },
  {
    name: "barred-attempt-locks",
    defect: "a barred attempt gets the lock that exempts it from the bar",
    killedBy: ["core/agreement/transactions/transaction-change.test", "its own verdict"],
    edits: [{ file: STEPS, find: "equalBytes(request.storageKey, phase.first)", replace: "false" }],
  },
  {
    name: "refusal-is-not-noted",
    defect: "a call can commit after its client was told of a refusal",
    killedBy: ["core/agreement/transactions/transactions.test", "a late first attempt"],
    edits: [{ file: STEPS, find: "!phase.refuses", replace: "true" }],
  },
  {
    name: "no-age-limit",
    defect: "a call commits although its name may be forgotten",
    killedBy: ["core/agreement/transactions/transactions.test", "may be forgotten"],
    edits: [{ file: STEPS, find: "nowMs > beganMs + TRANSACTION_AGE_MS_MAX", replace: "false" }],
  },
  {
    name: "slots-are-collected",
    defect: "a tombstone with a slot counts as dead",
    killedBy: ["core/crdt/agreement/agreed.test", "keep a tombstone"],
    edits: [{ file: "core/crdt/agreement/agreed.js", find: " && state.slot === undefined", replace: "" }],
  },
  {
    name: "lost-means-aborted",
    defect: "a first key that is lost gives a verdict",
    killedBy: ["core/agreement/transactions/transaction-faults.test", "may be lost"],
    edits: [{ file: FINISH, find: "deps.lostData.covers(() => first)", replace: "false" }],
  },
  {
    name: "feeds-show-locks",
    defect: "a feed reports keys whose values have not changed",
    killedBy: ["core/agreement/transactions/transaction-faults.test", "a feed has"],
    edits: [
      { file: "core/feed/journals.js", find: "!isOnlyTransactionPhase(this.deps.storage, change)", replace: "true" },
    ],
  },
  {
    name: "stops-with-locks",
    defect: "a node stops before its transactions have freed their keys",
    killedBy: ["core/agreement/transactions/transaction-faults.test", "stops in order"],
    edits: [{ file: "core/node/drain.js", find: "transactions.isIdle", replace: "true" }],
  },
];
