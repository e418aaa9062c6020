/** The drop of a bucket, each time without one of its guards. */
import type { DirectedMutant } from "./mutant.js";

const COMMANDS = "core/cluster-log/drop.js";
const PROPOSER = "core/agreement/proposer.js";
const CLOSED = "core/agreement/transactions/closed-buckets.js";
const STEP = "core/agreement/transactions/transaction-phase.js";

function mutant(
  name: string,
  defect: string,
  [file, find, replace]: readonly [string, string, string],
  words: string,
): DirectedMutant {
  return {
    name: `drop-${name}`,
    defect,
    edits: [{ file, find, replace }],
    killedBy: ["core/cluster-log/drop.test", words],
  };
}

export const DROP_MUTANTS: readonly DirectedMutant[] = [
  mutant(
    "in-one-step",
    "an agreed bucket is forgotten at once",
    [COMMANDS, "if (isAgreed)", "if (false)"],
    "before its step resolve",
  ),
  mutant(
    "after-a-majority",
    "the reports of a majority are enough to forget a bucket",
    [COMMANDS, "finishers.length === reports.length", "finishers.length * 2 > reports.length"],
    "all members have reported",
  ),
  mutant(
    "only-at-coordinators",
    "proposers commit in a closed bucket",
    [PROPOSER, "if (this.endsAtDrop())", "if (false)"],
    "no commit after the drop",
  ),
  mutant(
    "one-step-further",
    "acceptors take the step from before the drop",
    [COMMANDS, "step + 2", "step + 1"],
    "acceptors refuse",
  ),
  mutant(
    "reports-with-records",
    "a member reports although a row has the record of a commit",
    [CLOSED, 'decided?.slot?.kind === "record" ||', ""],
    "before its step resolve",
  ),
  mutant(
    "reports-with-accepted",
    "a member reports although it has accepted more than its row has",
    [CLOSED, "|| isAbove(ballot, decided?.stamp)", ""],
    "only accepted",
  ),
  mutant(
    "settles-each-second",
    "each replica begins another attempt on a cell every second",
    [CLOSED, "clock.nowMs() < cell.dueMs", "false"],
    "one attempt at a time",
  ),
  mutant(
    "keeps-locks",
    "a lock whose first key is forgotten stays",
    [STEP, "return isAboutLock ?", "return false ?"],
    "before its step decide",
  ),
  mutant(
    "keeps-records",
    "a resolve into a forgotten bucket fails",
    [STEP, 'if (phase.kind !== "verdict")', "if (false)"],
    "one of its locks",
  ),
  mutant(
    "fences-by-ballots",
    "new fencing tokens exceed only the old ballots",
    ["core/replica/agreement/acceptor.js", "later(accepted.version, accepted.slot?.attempt ?? NO_STAMP)", "NO_STAMP"],
    "token of a put",
  ),
  mutant(
    "fences-no-transactions",
    "transactions take versions below those of the dropped bucket",
    ["core/agreement/transactions/transaction.js", "aheadUs, droppedUs)", "aheadUs)"],
    "token of a transaction",
  ),
  mutant(
    "writes-before-the-fence",
    "the next generation begins before the last fencing token is known",
    ["core/node/buckets.js", "!awaitsFence(drops, name)", "true"],
    "token of a put",
  ),
  mutant(
    "repeats-calls",
    "a call whose name was dropped commits again",
    ["core/agreement/transactions/transactions.js", "if (mayHaveCommitted &&", "if (false &&"],
    "count twice",
  ),
  mutant(
    "takes-late-writes",
    "a write that was sent before a drop is made in the next generation",
    ["core/node/buckets.js", "return isLate ?", "return false ?"],
    "sent before a drop",
  ),
  mutant(
    "repeats-first-attempts",
    "a first attempt that its retry has overtaken commits again after a drop",
    ["core/agreement/transactions/transactions.js", "if (mayHaveCommitted &&", "if (mayHaveCommitted && !isFirst &&"],
    "comes after its retry",
  ),
  mutant(
    "acknowledges-old-writes",
    "a write into a dropped generation succeeds",
    ["core/node/client-requests.js", "topology.drops === drops ?", "true ?"],
    "hears of the drop late",
  ),
  mutant(
    "serves-at-the-start",
    "a node that has missed a drop answers before it has fetched the state",
    ["core/node/early-requests.js", "this.ring.topologyVersion + 1 >= this.topologyVersionOfPeers", "true"],
    "no old row returns",
  ),
  mutant(
    "purges-new-rows",
    "a node that is behind takes a later generation for dropped",
    ["core/ring/generations.js", "began <= topologyVersion &&", ""],
    "disposable names",
  ),
];
