/** Defects in the choice of a proposer, and around locks that are in no record: each lacks one guard. */

import type { DirectedMutant } from "./mutant.js";

const CHOICE = "core/agreement/last-proposers.js";
const PROPOSER = "core/agreement/proposer.js";
const ACCEPTOR = "core/replica/agreement/acceptor.js";
const FOLLOWING = "core/agreement/transactions/last-proposers.test";
const LOCKS = "core/agreement/transactions/accepted-locks.test";

export const PROPOSER_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "follows-dead-proposer",
    defect: "requests go only to the last proposer, even if that is down",
    killedBy: [FOLLOWING, "has died"],
    edits: [
      {
        file: CHOICE,
        find: "const chosen = this.choose(storageKey, replicas[0], purpose);",
        replace: "const chosen = this.choose(storageKey, replicas[0], purpose); if (chosen) return [chosen];",
      },
    ],
  },
  {
    name: "follows-lower-ballot",
    defect: "a late message makes its sender the last proposer",
    killedBy: [FOLLOWING, "lower ballot"],
    edits: [{ file: CHOICE, find: "compareStamps(ballot, last.ballot) < 0", replace: "false" }],
  },
  {
    name: "reads-go-to-first-replica",
    defect: "a read takes the ballot from the last proposer",
    killedBy: [FOLLOWING, "leaves it its ballot"],
    edits: [
      {
        file: "core/agreement/forwarded-proposal.js",
        find: "candidatesFor(deps, place, order);",
        replace:
          "order.wanted === READING ? place.replicas.map(({ node }) => node) : candidatesFor(deps, place, order);",
      },
    ],
  },
  {
    name: "writes-follow-for-ever",
    defect: "single writes of a busy key never return to its first replica",
    killedBy: [FOLLOWING, "takes it back"],
    edits: [{ file: CHOICE, find: 'purpose !== "transaction" && ', replace: "false && " }],
  },
  {
    name: "keeper-takes-nothing-over",
    defect: "the keeper forwards the steps of contended keys",
    killedBy: [FOLLOWING, "the keeper coordinates"],
    edits: [{ file: CHOICE, find: "!clusterVersion.has(13)", replace: "true" }],
  },
  {
    name: "near-write-takes-over",
    defect: "a single write outbids one without an idempotency key in a healthy datacenter",
    killedBy: [FOLLOWING, "beside a put with one"],
    edits: [{ file: CHOICE, find: 'purpose === "write" ? undefined : self', replace: "self" }],
  },
  {
    name: "outbid-writes-lack-ids",
    defect: "a takeover leaves the outcome of a single write unknown",
    killedBy: [FOLLOWING, "a takeover in its round"],
    edits: [{ file: "core/agreement/agreement.js", find: "if (this.needsId(purpose))", replace: "if (false)" }],
  },
  {
    name: "proposer-never-gives-way",
    defect: "a coordinator is outbid until its deadline",
    killedBy: [FOLLOWING, "gives way"],
    edits: [{ file: PROPOSER, find: "if (this.shouldGiveWay)", replace: "if (false)" }],
  },
  {
    name: "upkeep-deletes-accepted-lock",
    defect: "upkeep deletes a lock that is in no row",
    killedBy: [LOCKS, "upkeep still resolves"],
    edits: [
      {
        file: ACCEPTOR,
        find: "const decided = stampOf(inRecord);",
        replace: "const decided = stampOf(accepted?.slot ? accepted : inRecord);",
      },
    ],
  },
  {
    name: "collects-under-accepted-lock",
    defect: "a tombstone is collected although a lock lies on it",
    killedBy: [LOCKS, "may not be collected"],
    edits: [{ file: ACCEPTOR, find: ' && this.recordOf(storageKey, "latest") === undefined', replace: "" }],
  },
  {
    name: "move-drops-accepted-lock",
    defect: "new replicas do not copy a lock that is in no row",
    killedBy: [LOCKS, "wholly new replicas"],
    edits: [
      {
        file: ACCEPTOR,
        find: "compareStamps(stampOf(accepted), stampOf(ours.accepted)) <= 0",
        replace: "accepted?.slot || compareStamps(stampOf(accepted), stampOf(ours.accepted)) <= 0",
      },
    ],
  },
  {
    name: "record-stays-out-of-rows",
    defect: "the value of a first key is not merged with its record",
    killedBy: [LOCKS, "gets into rows"],
    edits: [
      { file: PROPOSER, find: "(hasSameValue &&", replace: "(" },
      { file: PROPOSER, find: "next.expiresAtMs === before?.expiresAtMs &&", replace: "" },
      { file: PROPOSER, find: 'next.slot?.kind === "lock" &&', replace: "next.slot !== undefined &&" },
    ],
  },
  {
    name: "value-under-lock-stays-out-of-rows",
    defect: "a value is not merged if the next lock shares its round",
    killedBy: [LOCKS, "shares its round"],
    edits: [{ file: PROPOSER, find: "!isOnlyLock ||", replace: 'next.slot?.kind !== "lock" ||' }],
  },
  {
    name: "missed-lock-stays-out-of-rows",
    defect: "a replica that was down never gets a lock",
    killedBy: [LOCKS, "its disk is full"],
    edits: [{ file: PROPOSER, find: " || isMissed()", replace: "" }],
  },
];
