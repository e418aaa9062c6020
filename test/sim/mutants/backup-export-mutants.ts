/** Mistakes in the export of a bucket from a backup. */
import type { DirectedMutant } from "./mutant.js";

const PART = "backup/merged-backup/part.js";
const ROWS = "backup/merged-backup/merged-records.js";
const COVERAGE = "backup/merged-backup/coverage.js";
const DOUBTS = "backup/merged-backup/doubts.js";
const TESTS = "cli/export-backup.test";

export const BACKUP_EXPORT_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "export-without-accepted-states",
    defect: "an acknowledged change that is in no key's record yet is lost",
    edits: [{ file: PART, find: "[RECORDS, AGREEMENTS]", replace: "[RECORDS]" }],
    killedBy: [TESTS, "accepted states"],
  },
  {
    name: "export-commits-all-locks",
    defect: "the change of a transaction that never committed is exported",
    edits: [{ file: ROWS, find: "!this.isCommitted(slot)", replace: "false" }],
    killedBy: [TESTS, "accepted states"],
  },
  {
    name: "export-takes-old-hints",
    defect: "an old hint brings back a value whose tombstone is collected",
    edits: [{ file: PART, find: "createdAtUs < sinceMs * 1000", replace: "false" }],
    killedBy: [TESTS, "recent hints"],
  },
  {
    name: "export-trusts-rebuilding-owner",
    defect: "the backup of an empty disk covers its partitions",
    edits: [{ file: COVERAGE, find: "each.wasReady(placement, partition)", replace: "true" }],
    killedBy: [TESTS, "only by force"],
  },
  {
    name: "export-merges-former-owners",
    defect: "the old backup of a former owner brings deleted values back",
    edits: [{ file: COVERAGE, find: "takesWrites(part.node, this.topology)", replace: "true" }],
    killedBy: [TESTS, "former owner"],
  },
  {
    name: "export-trusts-old-copy",
    defect: "a restored store brings back values whose tombstones are collected",
    edits: [{ file: COVERAGE, find: "each.wasCopy(this.members)", replace: "false" }],
    killedBy: [TESTS, "ready owners decide"],
  },
  {
    name: "export-lets-one-owner-decide",
    defect: "an acknowledged write that only stale stores have is lost",
    edits: [{ file: DOUBTS, find: "group.length - quorum + 1", replace: "1" }],
    killedBy: [TESTS, "too few owners"],
  },
  {
    name: "export-writes-doubtful-records",
    defect: "a record that may have been deleted is exported before the backups are refused",
    edits: [{ file: "cli/export/from-backup.js", find: "!this.options.allowInconsistent", replace: "false" }],
    killedBy: [TESTS, "too few owners"],
  },
  {
    name: "export-ignores-damage",
    defect: "a record that no replica can supply is left out without a failure",
    edits: [{ file: ROWS, find: "sound.size > 0", replace: "true" }],
    killedBy: [TESTS, "damage of all"],
  },
  {
    name: "export-resumes-without-mark",
    defect: "cleared cells come back when an export goes on within their row",
    edits: [{ file: ROWS, find: "lattice.hasMarks && isStorageKey(from)", replace: "false" }],
    killedBy: [TESTS, "damage of all"],
  },
];
