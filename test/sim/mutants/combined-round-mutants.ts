/** Defects of the combined round of Paxos, and of the patience between distant replicas: each lacks one guard. */

import type { DirectedMutant } from "./mutant.js";

const PROPOSER = "core/agreement/proposer.js";
const ACCEPTOR = "core/replica/agreement/acceptor.js";
const FORWARDING = "core/agreement/forwarded-proposal.js";
const ROUND = "core/agreement/combined-round.test";
const ROUND_TRIPS = "core/agreement/round-trips.test";
const RULES = "core/replica/agreement/acceptor.test";
const DISTANCE = "core/agreement/transactions/distance.test";

export const COMBINED_ROUND_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "combined-round-of-five",
    defect: "two of five replicas count as a majority of promises",
    killedBy: [ROUND_TRIPS, "with five replicas"],
    edits: [{ file: PROPOSER, find: "quorumOf(prepareSet.length) === 2", replace: "true" }],
  },
  {
    name: "combined-round-in-move",
    defect: "a round is combined while its partition moves",
    killedBy: [ROUND_TRIPS, "while its partition moves"],
    edits: [{ file: PROPOSER, find: "isHalfOfMajority = acceptSets.length === 1", replace: "isHalfOfMajority = true" }],
  },
  {
    name: "base-before-version-13",
    defect: "a member of the previous release gets a field that it does not know",
    killedBy: [ROUND_TRIPS, "previous release"],
    edits: [{ file: PROPOSER, find: "isHalfOfMajority && clusterVersion.has(13)", replace: "isHalfOfMajority" }],
  },
  {
    name: "own-promise-at-hung-disk",
    defect: "a proposer waits for the promise of its own hung disk",
    killedBy: [ROUND, "own disk hangs"],
    edits: [{ file: PROPOSER, find: " && !replicaLag.lags(self)", replace: "" }],
  },
  {
    name: "base-without-own-promise",
    defect: "a proposer goes on although its own replica has not promised",
    killedBy: [ROUND, "its own replica refuses"],
    edits: [
      {
        file: PROPOSER,
        find: 'response?.status !== "ok")\n            return this.tryAgain();',
        replace: "response === undefined)\n            return this.tryAgain();",
      },
    ],
  },
  {
    name: "own-state-refuses",
    defect: "a condition fails on the state of one replica",
    killedBy: [ROUND, "by its own state"],
    edits: [
      {
        file: PROPOSER,
        find: "state === current)\n            return this.tryAgain();",
        replace: "state === current)\n            return this.finish(responses);",
      },
    ],
  },
  {
    name: "base-is-ignored",
    defect: "a replica votes for a proposal that was made from a stale state",
    killedBy: [ROUND, "does not replace a decided one"],
    edits: [{ file: ACCEPTOR, find: " || compareStamps(present, base) > 0", replace: "" }],
  },
  {
    name: "batch-drops-bases",
    defect: "proposals that share a message lose their bases",
    killedBy: [ROUND, "keeps its base"],
    edits: [{ file: "core/agreement/round-batching.js", find: "bases: basesOf(items)", replace: "bases: undefined" }],
  },
  {
    name: "base-below-collected-tombstone",
    defect: "a late proposal brings back a value whose tombstone was collected",
    killedBy: [RULES, "may have been collected"],
    edits: [{ file: ACCEPTOR, find: "mayHaveCollected || ", replace: "" }],
  },
  {
    name: "unready-replica-promises",
    defect: "a replica that has not copied yet votes with a base",
    killedBy: [RULES, "before it has copied"],
    edits: [
      {
        file: ACCEPTOR,
        find: 'base === undefined ? "countsForWrites" : "isOwnAndReady"',
        replace: '"countsForWrites"',
      },
    ],
  },
  {
    name: "base-across-read-phase",
    defect: "a vote with a base is served across the phase in which reads move",
    killedBy: [ROUND, "reads go over"],
    edits: [{ file: "core/rpc/rpc.js", find: 'request.bases !== undefined ? "prepare"', replace: 'false ? "prepare"' }],
  },
  {
    name: "record-is-a-vote",
    defect: "a record counts as a vote under its ballot",
    killedBy: [RULES, "is no vote"],
    edits: [
      {
        file: ACCEPTOR,
        find: "compareStamps(voted, ballot) === 0",
        replace: "compareStamps(voted, ballot) === 0 || compareStamps(decided, ballot) === 0",
      },
    ],
  },
  {
    name: "proposer-votes-first",
    defect: "a proposer votes before a majority has promised",
    killedBy: [ROUND, "dies in its round"],
    edits: [
      {
        file: PROPOSER,
        find: "for (const node of others)",
        replace: "ask(self, () => {});\n        for (const node of others)",
      },
    ],
  },
  {
    name: "proposer-never-votes",
    defect: "a combined round needs both other replicas",
    killedBy: [ROUND, "makes the majority"],
    edits: [{ file: PROPOSER, find: "ask(self, (own) => onReply(self, own));", replace: "" }],
  },
  {
    name: "own-vote-in-later-topology",
    defect: "a proposer votes after the topology of its round has passed",
    killedBy: [ROUND, "later topology version"],
    edits: [{ file: PROPOSER, find: "else if (ring.topologyVersion !== topologyVersion)", replace: "else if (false)" }],
  },
  {
    name: "refused-round-counts-as-sent",
    defect: "a write that all others have refused has an unknown outcome",
    killedBy: [ROUND, "reported as not applied"],
    edits: [{ file: PROPOSER, find: "++finalRefusals === others.length", replace: "false" }],
  },
  {
    name: "one-refusal-is-enough",
    defect: "a write counts as not applied while a replica is silent",
    killedBy: [ROUND, "reported as not applied"],
    edits: [{ file: PROPOSER, find: "++finalRefusals === others.length", replace: "true" }],
  },
  {
    name: "stored-vote-is-refused",
    defect: "a vote that may be stored counts as a final refusal",
    killedBy: [RULES, "is in doubt"],
    edits: [{ file: ACCEPTOR, find: 'response === OK ? OK : failed("in-doubt")', replace: "response" }],
  },
  {
    name: "base-is-handled-twice",
    defect: "a second copy of a refused accept may be stored",
    killedBy: [ROUND, "only the first copy"],
    edits: [{ file: "core/rpc/at-most-once.js", find: ' || message.kind === "accept"', replace: "" }],
  },
  {
    name: "late-refusal-unsends",
    defect: "a late refusal takes back the note of a later round",
    killedBy: [ROUND, "a late refusal"],
    edits: [{ file: PROPOSER, find: "this.sent.length > count", replace: "false" }],
  },
  {
    name: "far-write-lacks-id",
    defect: "a write that races for an idle key does not learn its outcome",
    killedBy: [ROUND, "at 200 ms"],
    edits: [
      {
        file: "core/agreement/agreement.js",
        find: 'if (purpose === "far-write")\n            return true;',
        replace: 'if (purpose === "far-write")\n            return false;',
      },
    ],
  },
  {
    name: "far-first-replica-starves",
    defect: "a far proposer is outbid by a busy one until its deadline",
    killedBy: [ROUND, "a far first replica"],
    edits: [{ file: PROPOSER, find: "rival !== undefined && ", replace: "false && " }],
  },
  {
    name: "repeated-refusal-is-unknown",
    defect: "a write whose proposer has given way cannot be refused",
    killedBy: [ROUND, "a far first replica"],
    edits: [{ file: FORWARDING, find: "!this.hasOverlap", replace: "!this.isRepeated" }],
  },
  {
    name: "distance-counts-as-age",
    defect: "a living attempt between distant replicas is aborted",
    killedBy: [DISTANCE, "far apart"],
    edits: [{ file: "core/agreement/replica-distance.js", find: "quorumOf(prepareSet.length)", replace: "1" }],
  },
  {
    name: "patience-follows-farthest-replica",
    defect: "the locks of a dead coordinator block for longer because of a replica that it did not wait for",
    killedBy: [DISTANCE, "does not prolong"],
    edits: [
      { file: "core/agreement/replica-distance.js", find: ".slice(0, quorumOf(prepareSet.length))", replace: "" },
    ],
  },
  {
    name: "far-coordinator-is-taken-for-dead",
    defect: "an attempt from another region is aborted",
    killedBy: [DISTANCE, "far from all replicas"],
    edits: [{ file: "core/agreement/transactions/transaction-attempt.js", find: " + travelMs", replace: "" }],
  },
  {
    name: "first-round-is-given-up",
    defect: "a node's first proposal does not wait for distant replicas",
    killedBy: [DISTANCE, "gives no round up"],
    edits: [{ file: "core/agreement/response-times.js", find: "this.roundTripMsTo(node)", replace: "0" }],
  },
  {
    name: "repeated-commit-locks-first",
    defect: "a repeated commit locks its keys before it asks for its outcome",
    killedBy: [DISTANCE, "a repeated commit"],
    edits: [
      {
        file: "core/agreement/transactions/queued-transaction.js",
        find: "!this.seemsRepeated",
        replace: "true",
      },
    ],
  },
];
