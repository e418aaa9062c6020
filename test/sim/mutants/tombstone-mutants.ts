/** Defects of hinted handoff and of tombstone collection. */

import type { Script } from "../../../src/sim/script/script.js";
import { collectsWithinSeconds } from "../../../src/sim/script/short-limits.js";
import type { Mutant } from "./mutant.js";

const TALLY = "core/coordinator/quorum.js";
const CARRIERS = "core/replica/entry-age.js";
const REAPING = "core/repair/tombstone-collection.js";
const DELIVER = "core/repair/hint-delivery.js";

const forgets = ({ shape }: Script) => collectsWithinSeconds(shape);

export const HINT_MUTANTS: readonly Mutant[] = [
  {
    name: "hints-count-toward-quorum",
    defect: "a hint counts like an owner's acknowledgement, at every level",
    killedBy: ["core/coordinator/tally.test", "a hint never counts toward"],
    edits: [
      {
        file: TALLY,
        find: "if (isKept)\n            this.isHinted = true;",
        replace:
          "if (isKept)\n            this.hintsKept = (this.hintsKept ?? 0) + 1;\n        this.isHinted ||= isKept;",
      },
      {
        file: TALLY,
        find: "this.count(group, this.acknowledged) >= group.needed",
        replace: "this.count(group, this.acknowledged) + (this.hintsKept ?? 0) >= group.needed",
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
        find: 'const isRefused = status === "refused" ||',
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
    edits: [
      {
        file: REAPING,
        find: "this.firstRound.note(candidate, nowMs, voters);\n            onDone();",
        replace:
          "this.firstRound.note(candidate, nowMs, voters);\n            const lives = new Map(agreed.flatMap(({ voters }) => [...voters]));\n            this.collect(agreed.map(({ candidate }) => candidate), lives, onDone);",
      },
    ],
  },
  {
    name: "old-carriers-are-taken",
    defect: "an entry is accepted at any age",
    needs: forgets,
    killedBy: ["core/replica/entry-age.test", "on its way for too long"],
    edits: [
      { file: CARRIERS, find: "return ageMs <= limits.carrierAgeMaxMs &&", replace: "return ageMs <= Infinity &&" },
    ],
  },
  {
    name: "reaped-without-all-owners",
    defect: "a tombstone is collected although some of its owners are down",
    needs: forgets,
    edits: [
      { file: REAPING, find: "if (owners.every(isAlive))", replace: "if (owners.some(isAlive))" },
      { file: REAPING, find: "candidate.owners.every((owner)", replace: "candidate.owners.some((owner)" },
    ],
  },
];
