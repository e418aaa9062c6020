/**
 * Defects of changes of the layout and of the cluster log; cluster-log/raft-mutants.ts has those of Raft itself. Most
 * need several rare things to meet, so each names a directed test that fails with it, in place of a seed. So do most defects of clears.
 */
import { DIRECTED_CLEAR_MUTANTS } from "./clear-mutants.js";
import type { DirectedMutant } from "./mutant.js";
import { SEGMENT_MUTANTS } from "./segment-mutants.js";
import { TREE_MUTANTS } from "./tree-mutants.js";

const COPYING = "core/rebalance/copying.js";
const LEADER = "core/cluster-log/next-command.js";
const PROPOSER = "core/agreement/proposer.js";

const PEERS = "core/membership/peers.js";
const VOTERS = "core/cluster-log/voters.js";

const SECOND_TRIES = "core/cluster-log/second-tries.long";
const GUARDS = "core/cluster-log/guards.test";
const MOVES = "core/rebalance/moves.test";
const REQUESTS = "core/coordinator/moving-keys.test";

export const LAYOUT_MUTANTS: readonly DirectedMutant[] = [
  ...SEGMENT_MUTANTS,
  ...TREE_MUTANTS,
  {
    name: "writes-to-one-layout",
    defect: "while a partition moves, only the owners that are asked get its writes",
    edits: [{ file: "core/ring/ring.js", find: "isInBoth && this.isMoving(placement, partition)", replace: "false" }],
    killedBy: [REQUESTS, "a write needs a majority of the old owners and one of the new"],
  },
  {
    name: "accepts-in-one-layout",
    defect: "a change of an agreed cell is decided by the asked owners alone",
    edits: [
      { file: PROPOSER, find: "this.askAcceptors(acceptSets, ", replace: "this.askAcceptors(acceptSets.slice(0, 1), " },
    ],
    killedBy: [REQUESTS, "an agreed write needs a majority"],
  },
  {
    name: "answers-before-it-moves",
    defect: "a read answers a value that the owners of the other layout do not hold",
    edits: [
      {
        file: "core/coordinator/quorum.js",
        find: "(isEmpty || this.isHeldIn(this.otherLayoutGroups))",
        replace: "true",
      },
    ],
    killedBy: [REQUESTS, "only when the new owners hold it too"],
  },
  {
    name: "takes-old-steps",
    defect: "an owner serves the requests of any step",
    edits: [
      {
        file: "core/rpc/rpc.js",
        find: "topologyVersion !== this.topology.topologyVersion && !this.isNear",
        replace: "false && !this.isNear",
      },
    ],
    killedBy: [REQUESTS, "has missed the whole change"],
  },
  {
    name: "keeps-its-old-plan",
    defect: "a request counts the owners of an earlier step, though its frames carry the present one",
    edits: [
      {
        file: "core/coordinator/restarts.js",
        find: "this.deps.ring.topologyVersion !== this.topologyVersion",
        replace: "false",
      },
    ],
    killedBy: [REQUESTS, "a write that began before the change"],
  },
  {
    name: "asks-before-it-copies",
    defect: "reads go over to the new owners before these have copied their partitions",
    edits: [{ file: LEADER, find: 'if (phase === "copy")', replace: "if (false)" }],
    killedBy: [GUARDS, "has missed a write"],
  },
  {
    name: "copies-from-one",
    defect: "a new owner copies from one old owner, which may lack a write that a majority holds",
    edits: [
      {
        file: COPYING,
        find: "readiness.isCovered(placement, partition, syncedPeers)",
        replace: "syncedPeers.ready.size > 0",
      },
    ],
    killedBy: [GUARDS, "has missed a write"],
  },
  {
    name: "copies-from-a-majority",
    defect: "a new owner does without an old one that is out of reach, and may be the only one with a write at ONE",
    edits: [{ file: COPYING, find: "!dead?.includes(source)", replace: "this.deps.isAlive(source)" }],
    killedBy: [GUARDS, "the only owner of a write at ONE"],
  },
  {
    name: "leaves-a-reader-behind",
    defect: "writes leave an old owner out that still takes itself for asked",
    edits: [{ file: LEADER, find: 'phase === "copy" || phase === "pause"', replace: "false" }],
    killedBy: [GUARDS, "as long as it may answer at ONE"],
  },
  {
    name: "copies-early",
    defect: "a new owner copies from an old one that still takes writes which the new owners do not get",
    edits: [
      {
        file: "core/repair/sync-scope.js",
        find: "(scope?.step ?? FIRST_TOPOLOGY_VERSION) === ring.topologyVersion",
        replace: "true",
      },
    ],
    killedBy: [GUARDS, "after the copying has begun"],
  },
  {
    name: "copies-no-records",
    defect: "a new owner copies the rows of agreed cells, but not what the old owners have accepted",
    edits: [{ file: COPYING, find: "!hasAgreements() ||", replace: "true ||" }],
    killedBy: [MOVES, "a majority has accepted, and no row has"],
  },
  {
    name: "copy-is-a-vote",
    defect: "an owner says that it has accepted a state which it has only copied, under a ballot that it must refuse",
    edits: [
      { file: "core/replica/agreement/acceptor.js", find: "before.isCopy ? NO_STAMP", replace: "false ? NO_STAMP" },
    ],
    killedBy: ["core/replica/agreement/acceptor.test", "copied"],
  },
  {
    name: "copies-are-a-majority",
    defect: "a state counts as decided because a majority has copied it",
    edits: [{ file: PROPOSER, find: "(isTheirs && replicas >= majority)", replace: "replicas >= majority" }],
    killedBy: ["core/agreement/agreed-cells.test", "copied"],
  },
  {
    name: "keeps-cancelled-copies",
    defect: "what was copied for a cancelled change counts for the next",
    edits: [
      {
        file: "core/replica/readiness.js",
        find: "if (version !== before.version)",
        replace: "if (before.version === 0)",
      },
    ],
    killedBy: [MOVES, "slept through a cancel"],
  },
  {
    name: "begins-with-old-rows",
    defect: "a new owner keeps what it has of a partition from an earlier time",
    edits: [
      { file: "core/rebalance/moves.js", find: "!readiness.isEmptied && readiness.isNewcomer(", replace: "false && (" },
    ],
    killedBy: [MOVES, "slept through a cancel"],
  },
  {
    name: "leaves-without-hand-over",
    defect: "a former owner deletes rows that no present owner has",
    edits: [
      {
        file: "core/rebalance/hand-over.js",
        find: "antiEntropy.run({ peer, isCheck: false, bucket: undefined, move }, ",
        replace: "((drop) => drop(synced.push(...partitions.all)))(",
      },
    ],
    killedBy: [MOVES, "hands over what only it has"],
  },
  {
    name: "waits-for-nobody",
    defect: "the next phase begins although a majority of the owners may still be in the one before the last",
    edits: [
      { file: LEADER, find: "[...lacking(old, isHere, dead, topology), ...lacking(next, isHere)]", replace: "[]" },
    ],
    killedBy: [GUARDS, "no phase ends"],
  },
  {
    name: "begins-below-old-ballots",
    defect: "after a change, ballots may be lower than those that only former owners know",
    edits: [
      { file: LEADER, find: 'topology.phase === "pause" ? highestOldBallotUs(topology, reports) : 0', replace: "0" },
    ],
    killedBy: [GUARDS, "from a fast clock"],
  },
  {
    name: "names-no-revision",
    defect: "a decision takes effect on another state than the one that it was made for",
    edits: [{ file: "core/cluster-log/state.js", find: "decision.after !== state.revision", replace: "false" }],
    killedBy: [GUARDS, "two leaders"],
  },
  {
    name: "enters-no-disks",
    defect: "what a node has reported counts although its disk is lost",
    edits: [
      { file: LEADER, find: "voterId !== topology.stores[node]", replace: "false" },
      { file: LEADER, find: "report.voterId === stores[node]", replace: "true" },
    ],
    killedBy: [GUARDS, "another disk"],
  },
  {
    name: "speaks-before-its-disk",
    defect: "a message of Raft leaves before what it says is on disk",
    edits: [
      {
        file: "core/cluster-log/driver.js",
        find: "this.world.storage.commit(this.writes(), ",
        replace:
          "for (const message of messages.splice(0)) this.host.send({ logId, message });\nthis.world.storage.commit(this.writes(), ",
      },
    ],
    killedBy: [GUARDS, "as its vote leaves"],
  },
  {
    name: "forgets-who-has-answered",
    defect: "what a node that is added again remembers of this process is taken for the sign of a restored disk",
    edits: [
      {
        file: PEERS,
        find: "this.reach.remove(node);",
        replace: "this.reach.remove(node); this.responded.delete(node);",
      },
    ],
    killedBy: [SECOND_TRIES, "no member doubts its store"],
  },
  {
    name: "stays-in-a-lost-log",
    defect: "a node that has joined a log whose founder has lost its disk refuses all later logs",
    edits: [{ file: "core/cluster-log/cluster-log.js", find: "joinedLogId: logId }", replace: "}" }],
    killedBy: ["core/cluster-log/cluster.test", "the founder of the log loses its disk"],
  },
  {
    name: "scrubs-before-it-is-confirmed",
    defect: "a store that misses a row loses its readiness, though a peer would soon have confirmed it",
    edits: [{ file: "core/repair/scrub.js", find: "if (!this.awaitsPeer())", replace: "if (true)" }],
    killedBy: [SECOND_TRIES, "misses a row"],
  },
  {
    name: "remembers-former-members",
    defect: "a new node under a former name is taken for a member that has lost its disk",
    edits: [{ file: PEERS, find: "this.incarnations.forget(node);", replace: "" }],
    killedBy: [SECOND_TRIES, "under a former name"],
  },
  {
    name: "alone-only-at-the-start",
    defect: "the last member waits for a peer to confirm its store",
    edits: [{ file: PEERS, find: "this.wasAlone ||= others.length === 0;", replace: "" }],
    killedBy: [SECOND_TRIES, "a lone survivor"],
  },
  {
    name: "depends-on-newcomers",
    defect: "new nodes become most of the voters while the change can still be cancelled",
    edits: [{ file: VOTERS, find: "&& !mayLeaveByCancel(node)", replace: "" }],
    killedBy: [SECOND_TRIES, "all new nodes have died"],
  },
  {
    name: "depends-on-the-dead",
    defect: "the last report of a member that is removed as dead counts toward the majority of the next voters",
    edits: [{ file: VOTERS, find: "!topology.dead?.includes(node) &&", replace: "" }],
    killedBy: ["core/cluster-log/cluster.test", "a report that a dead voter gave"],
  },
  {
    name: "waits-for-the-given-up",
    defect: "a change waits for old owners that were given up, though the new ones have all rows",
    edits: [{ file: LEADER, find: "nodes.delete(node);", replace: ";" }],
    killedBy: [SECOND_TRIES, "when they are given up"],
  },
  {
    name: "loses-ballots-with-the-dead",
    defect: "when most old owners are given up, ballots may begin below one that a new owner has accepted",
    edits: [{ file: LEADER, find: "givenUp.length > 0", replace: "false" }],
    killedBy: [GUARDS, "above those of every new owner"],
  },
  ...DIRECTED_CLEAR_MUTANTS,
];
