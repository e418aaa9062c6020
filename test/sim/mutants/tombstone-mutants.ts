/** Defects of hinted handoff and of tombstone collection. */

import type { Script } from "../../../src/sim/script/script.js";
import { collectsWithinSeconds } from "../../../src/sim/script/short-limits.js";
import type { Mutant } from "./mutant.js";

const TALLY = "core/coordinator/quorum.js";
const CARRIERS = "core/replica/entry-age.js";
const COLLECTION = "core/repair/collection/tombstone-collection.js";
const VOTES = "core/repair/collection/votes.js";
const SCHEDULE = "core/repair/collection/schedule.js";
const STRIP = "core/repair/collection/strip.js";
const HISTORY = "core/cluster-log/layout-history.js";
const VOTES_TEST = "core/repair/collection-votes.test";
const STEADY_TEST = "core/repair/steady-load.long";
const SCHEDULE_TEST = "core/repair/collection-schedule.test";
const LEFTOVERS_TEST = "core/repair/collection-leftovers.test";
const DELIVER = "core/repair/hint-delivery.js";

const forgets = ({ shape }: Script) => collectsWithinSeconds(shape);

export const HINT_MUTANTS: readonly Mutant[] = [
  {
    name: "vote-keeps-its-bound",
    defect: "a snapshot of a replica that is lost just before it collects brings the deleted value back",
    killedBy: ["core/replica/old-copies.test", "just as the others collect it"],
    edits: [{ file: "core/replica/tombstones.js", find: "agreed.includes(true)", replace: "false" }],
  },
  {
    name: "bound-follows-only-own-stamps",
    defect: "a snapshot of a node that has stamped no write since counts as a current replica",
    killedBy: ["core/replica/old-copies.test", "has stamped none of the writes"],
    edits: [{ file: "core/replica/hybrid-clock.js", find: "this.catchUp();", replace: ";" }],
  },
  {
    name: "hints-count-toward-quorum",
    defect: "a hint counts like an owner's acknowledgement, at every level",
    killedBy: ["core/coordinator/quorum-tally.test", "a hint never counts toward"],
    edits: [
      {
        file: TALLY,
        find: "if (isKept)\n            this.isHinted = true;",
        replace:
          "if (isKept)\n            this.hintsKept = (this.hintsKept ?? 0) + 1;\n        this.isHinted ||= isKept;",
      },
      {
        file: TALLY,
        find: "isMetBy(this.groups, this.acknowledged)",
        replace:
          "this.groups.every((group) => countAmong(group, this.acknowledged) + (this.hintsKept ?? 0) >= group.needed)",
      },
    ],
  },
  {
    name: "hint-given-up-at-once",
    defect: "a hint is dropped when its owner cannot take it now",
    killedBy: ["core/repair/hints.test", "the disk of its owner stays full"],
    edits: [
      {
        file: DELIVER,
        find: "const isRefused =",
        replace: 'const isRefused = (status !== "ok" && status !== "superseded") ||',
      },
    ],
  },
];

export const REAPER_MUTANTS: readonly Mutant[] = [
  {
    name: "reaped-after-one-vote",
    defect: "a tombstone is collected after one vote of its owners, and not two",
    needs: forgets,
    killedBy: ["core/replica/tombstones.test", "only when no older entry can be on its way"],
    edits: [{ file: VOTES, find: "if (isSecond) {", replace: "if (true) {" }],
  },
  {
    name: "old-carriers-are-taken",
    defect: "an entry is accepted at any age",
    needs: forgets,
    killedBy: ["core/replica/entry-age.test", "on its way for too long"],
    edits: [
      { file: CARRIERS, find: "return ageMs <= limits.writeAgeMsMax &&", replace: "return ageMs <= Infinity &&" },
    ],
  },
  {
    name: "reaped-without-all-owners",
    defect: "a tombstone is collected although some of its owners are down",
    needs: forgets,
    edits: [
      { file: COLLECTION, find: "replicas.every(isAlive)", replace: "replicas.some(isAlive)" },
      { file: "core/repair/tombstone-poll.js", find: "?.voters.get(node)", replace: "?.voters.get(node) ?? 0n" },
      {
        file: "core/repair/tombstone-poll.js",
        find: "candidate.replicas.every((replica)",
        replace: "candidate.replicas.some((replica)",
      },
    ],
    killedBy: ["core/replica/tombstones.test", "while one owner is down"],
  },
  {
    name: "second-vote-too-soon",
    defect: "the second vote comes while older entries can still be accepted",
    killedBy: [VOTES_TEST, "waits in running time"],
    edits: [{ file: VOTES, find: "atMs + 1 + entriesGoneAfterMs(limits)", replace: "atMs + limits.writeAgeMsMax / 2" }],
  },
  {
    name: "stored-vote-ignores-new-limits",
    defect: "a stored vote waits as long as the limits of its day said",
    killedBy: [VOTES_TEST, "raised between the votes"],
    edits: [{ file: VOTES, find: "if (askedAtMs < secondVoteMs(first, limits))", replace: "if (false)" }],
  },
  {
    name: "vote-kept-over-lost-disk",
    defect: "a first vote holds although an owner has lost its disk since",
    killedBy: [VOTES_TEST, "has lost its disk"],
    edits: [{ file: VOTES, find: "first.voters === voters && ", replace: "" }],
  },
  {
    name: "vote-kept-over-cancelled-change",
    defect: "a first vote holds although a change of the layout was begun and cancelled since",
    killedBy: [VOTES_TEST, "cancelled change"],
    edits: [{ file: VOTES, find: " && layoutHistory.isUnchangedSince(first.moment)", replace: "" }],
  },
  {
    name: "vote-kept-beyond-history",
    defect: "a first vote holds although the history no longer reaches back to it",
    killedBy: [VOTES_TEST, "history cannot tell"],
    edits: [{ file: HISTORY, find: "return reachesBack && ", replace: "return " }],
  },
  {
    name: "vote-kept-over-new-log",
    defect: "a first vote holds under another cluster log",
    killedBy: [VOTES_TEST, "history cannot tell"],
    edits: [{ file: HISTORY, find: "if (logId !== presentId)", replace: "if (false)" }],
  },
  {
    name: "votes-lost-at-restart",
    defect: "a restart forgets all first votes",
    killedBy: [VOTES_TEST, "more often than the wait"],
    edits: [{ file: "core/repair/collection/progress.js", find: "if (bytes !== undefined)", replace: "if (false)" }],
  },
  {
    name: "stripped-by-uncompared-clock",
    defect: "a node strips values before it has compared its clock",
    killedBy: [LEFTOVERS_TEST, "a sole replica"],
    edits: [
      { file: COLLECTION, find: "if (!this.deps.isClockCompared())", replace: "if (false)" },
      { file: STRIP, find: "deps.isClockTrustedSince(written.timeUs)", replace: "true" },
    ],
  },
  {
    name: "stripped-by-lone-clock",
    defect: "a node without peers strips values although its clock may have been set",
    killedBy: [VOTES_TEST, "a lone node"],
    edits: [{ file: STRIP, find: "deps.isClockTrustedSince(written.timeUs)", replace: "true" }],
  },
  {
    name: "pending-write-loses-entry",
    defect: "an entry of the schedule is deleted although a pending write shares it",
    killedBy: [LEFTOVERS_TEST, "commit was pending"],
    edits: [{ file: VOTES, find: "isShared(entry)", replace: "false" }],
  },
  {
    name: "schedule-trusted-after-old-release",
    defect: "the schedule is kept although an earlier release has written rows since",
    killedBy: [SCHEDULE_TEST, "an earlier release"],
    edits: [{ file: SCHEDULE, find: "hybridClock.upgradedAtUs", replace: "0" }],
  },
  {
    name: "schedule-kept-over-new-layout",
    defect: "a node does not search the partitions that it has come to lead",
    killedBy: [SCHEDULE_TEST, "come to lead"],
    edits: [{ file: SCHEDULE, find: "layout.version", replace: "0" }],
  },
  {
    name: "collection-at-fixed-pace",
    defect: "collection does not speed up when it falls behind",
    killedBy: [STEADY_TEST, "far apart"],
    edits: [{ file: COLLECTION, find: "PACE_MAX = 64", replace: "PACE_MAX = 1" }],
  },
  {
    name: "stripped-without-all-owners",
    defect: "a value is stripped although an owner does not find it expired",
    killedBy: [VOTES_TEST, "every owner finds"],
    edits: [{ file: VOTES, find: "strip(this.deps, agreed,", replace: "strip(this.deps, candidates," }],
  },
  {
    name: "stripped-with-client-stamps",
    defect: "values are stripped where clients choose the stamps",
    killedBy: [VOTES_TEST, "clientStamps"],
    edits: [{ file: STRIP, find: "deps.hasClientStamps(bucket)", replace: "false" }],
  },
];
