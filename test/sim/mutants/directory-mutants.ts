/** Defects of the key directory. */
import type { DirectedMutant } from "./mutant.js";

const DIRECTORY = "core/replica/listing/directory.js";
const UPKEEP = "core/replica/listing/directory-upkeep.js";
const TESTS = "core/replica/listing/directory.test";

export const DIRECTORY_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "directory-trusts-earlier-release",
    defect: "the directory stays in use after a release that does not keep it has run",
    edits: [{ file: UPKEEP, find: "this.deps.hybridClock.upgradedAtUs", replace: "0" }],
    killedBy: [TESTS, "earlier release"],
  },
  {
    name: "directory-trusts-copy",
    defect: "the directory of a copied or rebuilt store stays in use",
    edits: [{ file: UPKEEP, find: "this.deps.world.storage.identity()", replace: "0" }],
    killedBy: [TESTS, "a copy of the store"],
  },
  {
    name: "directory-used-while-built",
    defect: "a listing uses the directory before its build has ended",
    edits: [
      {
        file: UPKEEP,
        find: "!this.isLarge(bucket) && !isBeingBuilt(this.coverage, bucket)",
        replace: "!this.isLarge(bucket)",
      },
    ],
    killedBy: [TESTS, "earlier release"],
  },
  {
    name: "directory-build-skips-pending",
    defect: "a build does not wait for the rows that were committed without entries",
    edits: [{ file: UPKEEP, find: "this.hasEarlierCommits = true;", replace: "" }],
    killedBy: [TESTS, "pending while its bucket returns"],
  },
  {
    name: "directory-build-follows-damaged-key",
    defect: "a build goes on behind a damaged key",
    edits: [
      {
        file: UPKEEP,
        find: "records.findLast(({ key, value }) => isSoundRecord(key, value))",
        replace: "records.at(-1)",
      },
    ],
    killedBy: [TESTS, "leads a build"],
  },
  {
    name: "directory-unscrubbed",
    defect: "an entry that the disk has lost stays missing",
    edits: [{ file: UPKEEP, find: "lacking.some(", replace: "[].some(" }],
    killedBy: [TESTS, "the scrubber finds"],
  },
  {
    name: "directory-trusts-damaged-entry",
    defect: "the checksums of entries are not verified",
    edits: [{ file: DIRECTORY, find: "isSoundRecord(key, value)", replace: "true" }],
    killedBy: [TESTS, "damaged entry"],
  },
  {
    name: "directory-forgets-other-cells",
    defect: "an entry goes with the first of its rows that is removed",
    edits: [{ file: DIRECTORY, find: "this.hasRecords(key)", replace: "false" }],
    killedBy: [TESTS, "last of its rows"],
  },
  {
    name: "directory-forgets-pending-row",
    defect: "an entry is deleted although a new row of it is pending",
    edits: [{ file: DIRECTORY, find: "this.checking?.delete(bytesToMapKey(entry));", replace: "" }],
    killedBy: [TESTS, "last of its rows"],
  },
];
