/**
 * Faults of the store and of the simulator that rare seeds have found.
 * Each mutant undoes a fix, and names the test that keeps it in place.
 */
import type { DirectedMutant } from "./mutant.js";

const LOG = "core/cluster-log/cluster-log.js";
const SKEW = "core/membership/clock-skew.js";
const JOURNALS = "core/feed/journals.js";
const SIMULATION = "sim/simulation.js";

const RARE_RUNS = "sim/rare-runs.long";

export const REGRESSION_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "old-copy-merges-collected-state",
    defect: "a restored disk merges a collected state with that of a key which was created again",
    killedBy: ["core/replica/old-copies.test", "does not revive the collected state"],
    edits: [{ file: "core/repair/restored-records.js", find: "this.isOld(stored.lastStamp.timeUs)", replace: "false" }],
  },
  {
    name: "exchange-keeps-its-peer",
    defect: "a peer is busy from a comparison until its lease is over, so nodes hold one another up",
    killedBy: ["core/repair/sync.test", "do not block one another"],
    edits: [
      {
        file: "core/repair/anti-entropy.js",
        find: "this.release(peer, end);",
        replace: "this.exchange = undefined;",
      },
      {
        file: "core/repair/anti-entropy.js",
        find: "request.scope) || this.barriers > 0",
        replace: "request.scope) || this.barriers > 0 || (!same && !this.serve(from, 5000))",
      },
    ],
  },
  {
    name: "stamp-chases-its-bound",
    defect: "a stamp that has waited for its bound takes the present time, and so waits again",
    killedBy: ["core/replica/hybrid-clock.test", "the time has passed each bound"],
    edits: [
      { file: "core/replica/hybrid-clock.js", find: "aboveUs + 1, askedUs)", replace: "aboveUs + 1, this.wallUs())" },
    ],
  },
  {
    name: "founding-never-ends",
    defect: "a node that has only the first snapshot of a lost log waits for its first election",
    killedBy: ["core/cluster-log/cluster.test", "only the founding snapshot"],
    edits: [{ file: LOG, find: " && !hasHadVoters", replace: "" }],
  },
  {
    name: "leaderless-node-asks-nobody",
    defect: "a node without a leader keeps an outdated state, by which another one must found the log",
    killedBy: ["core/cluster-log/cluster.test", "the only voter gets back a disk"],
    edits: [{ file: LOG, find: "this.catchUpWithoutLeader();", replace: "" }],
  },
  {
    name: "last-member-stays-off",
    defect: "the last member waits for a peer to confirm its clock",
    killedBy: ["core/membership/clocks.test", "when it is the last member"],
    edits: [
      {
        file: SKEW,
        find: "this.refusing !== undefined && this.others.length > 0",
        replace: "this.refusing !== undefined",
      },
    ],
  },
  {
    name: "slow-answers-hide-clocks",
    defect: "a slow answer says nothing about a clock, however far that is off",
    killedBy: ["core/membership/clocks.test", "longer than a ping interval"],
    edits: [{ file: SKEW, find: " && Math.abs(measuredMs - knownMs) <= roundTripMs / 2", replace: "" }],
  },
  {
    name: "new-owners-rows-are-old",
    defect: "old owners refuse an old write that only the coming owner has got",
    killedBy: ["core/rebalance/moves.test", "that only the new owner got"],
    edits: [
      {
        file: "core/repair/restored-records.js",
        find: "readiness.isEmptied && readiness.isNewcomer(",
        replace: "false && readiness.isNewcomer(",
      },
    ],
  },
  {
    name: "journal-read-before-it-begins",
    defect: "a reader begins while writes without entries are on their way to the disk",
    killedBy: ["core/feed/feed.test", "on its way to the disks"],
    edits: [{ file: JOURNALS, find: "journal.isBeginning = true;", replace: "" }],
  },
  {
    name: "rows-before-feed-in-silence",
    defect: "a new disk ends the cursors of a feed without a warning",
    killedBy: ["core/feed/feed.test", "a new disk warns"],
    edits: [{ file: JOURNALS, find: "log.warn(RECORDS_BEFORE_FEED, { bucket: publicNameOf(bucket) })", replace: "" }],
  },
  {
    name: "acceptor-rejoins-tick-by-tick",
    defect: "an acceptor that rejoins pauses after each peer",
    killedBy: ["core/agreement/agreement-join.test", "without a pause between them"],
    edits: [
      {
        file: "core/agreement/agreement-join.js",
        find: "this.onAsked();\n        this.stepNow();",
        replace: "this.onAsked();",
      },
    ],
  },
  {
    name: "ready-peers-take-precedence",
    defect: "peers with lower ids keep a rebuilding node from leading an exchange",
    killedBy: ["core/replica/old-copies.test", "peers with lower ids"],
    edits: [
      {
        file: "core/repair/anti-entropy.js",
        find: " && !(isPeerRebuilding && readiness.rebuilding === 0)",
        replace: "",
      },
    ],
  },
  {
    name: "removed-voter-rests",
    defect: "a voter whose removal is not committed does not campaign",
    killedBy: [RARE_RUNS, "as it removed a voter"],
    edits: [
      { file: "core/cluster-log/raft.js", find: "this.isVoter || this.isChangingVoters", replace: "this.isVoter" },
    ],
  },
  {
    name: "removed-disk-runs-on",
    defect: "a simulated node runs on with a disk from before its removal",
    killedBy: [RARE_RUNS, "from before its removal"],
    edits: [{ file: SIMULATION, find: "this.faults.replaceRemovedDisk(node)", replace: "" }],
  },
  {
    name: "late-change-has-no-time",
    defect: "the simulation gives a change that is committed late only the time for anti-entropy",
    killedBy: [RARE_RUNS, "has its full time"],
    edits: [{ file: SIMULATION, find: "cluster.topology.step === step", replace: "true" }],
  },
  {
    name: "flipped-back-is-not-scrubbed",
    defect: "the simulation expects reads to correct a leaf whose rows are sound again",
    killedBy: [RARE_RUNS, "and flips back"],
    edits: [{ file: SIMULATION, find: "this.scrubWhereBitsFlippedBack();", replace: "" }],
  },
  {
    name: "agreed-key-is-not-read",
    defect: "the simulation expects the repair of a copy of an agreed key that nobody reads",
    killedBy: [RARE_RUNS, "no majority has read"],
    edits: [{ file: SIMULATION, find: "this.agreedClients?.readAll(LAST_TIMEOUT_MS);", replace: "" }],
  },
  {
    name: "mirror-keeps-expired-values",
    defect: "the checker of feeds orders a delete after a value that was collected",
    killedBy: [RARE_RUNS, "an earlier delete"],
    edits: [{ file: "sim/checkers/feed-mirror.js", find: "this.isStillStored(before)", replace: "hasValue(before)" }],
  },
  {
    name: "reader-ignores-rows-before-feed",
    defect: "the checker of feeds does not know that a new disk with early rows ends cursors",
    killedBy: [RARE_RUNS, "before it heard of the feed"],
    edits: [{ file: "sim/feed-reader.js", find: "sentence === RECORDS_BEFORE_FEED", replace: "false" }],
  },
  {
    name: "reader-ignores-early-cursors",
    defect: "the checker of feeds expects nodes to know that a cursor is a little younger than its feed",
    killedBy: [RARE_RUNS, "taken without a node"],
    edits: [{ file: "sim/checkers/feed-expiry.js", find: "doubtMs >= sinceMs", replace: "false" }],
  },
  {
    name: "checker-refuses-shared-contexts",
    defect: "the checker takes deletes of two keys with one context for a stamp that was used twice",
    killedBy: ["sim/shared-stamps.test", "deletes of two keys"],
    edits: [
      {
        file: "sim/checkers/registers.js",
        find: "!== opStart.key && !this.isLate(opStart.key, stamp)",
        replace: "!== opStart.key",
      },
    ],
  },
  {
    name: "delivery-ignores-subscribers",
    defect: "a pipeline of messages is handed to thousands of subscribers in one turn",
    killedBy: ["core/pubsub/pubsub.test", "messages to many subscribers"],
    edits: [
      { file: "core/pubsub/delivery-queue.js", find: "this.steps += subscribers *", replace: "this.steps += 0 *" },
    ],
  },
  {
    name: "batch-keeps-all-new-values",
    defect: "a batch keeps the new value of every set that it changes",
    killedBy: ["core/coordinator/batching/batch.test", "keeps no more new values"],
    edits: [{ file: "core/coordinator/batching/batch.js", find: "this.newValueBytes = bytes;", replace: "" }],
  },
];
