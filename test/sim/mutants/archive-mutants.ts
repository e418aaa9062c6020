/** Mistakes in the archive, and in the restore to a point in time. */
import type { DirectedMutant } from "./mutant.js";

const TESTS = "backup/archive/archive.test";

export const ARCHIVE_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "archive-records-failed-commits",
    defect: "a write that the disk has refused is restored",
    edits: [
      {
        file: "machine/storage/storage.js",
        find: "const done = error === undefined",
        replace: "this.onDurable?.(this.groups[0].entries.writes); const done = error === undefined",
      },
    ],
    killedBy: [TESTS, "equal the disk"],
  },
  {
    name: "archive-skips-removals",
    defect: "a removed record comes back",
    edits: [
      {
        file: "backup/archive/recorder.js",
        find: "BACKED_UP_SPACES.includes(write.key[0])",
        replace: "write.value && BACKED_UP_SPACES.includes(write.key[0])",
      },
    ],
    killedBy: [TESTS, "equal the disk"],
  },
  {
    name: "archive-ignores-break",
    defect: "a run goes on although another process has changed the store",
    edits: [{ file: "backup/archive/stop-note.js", find: "store === fingerprintOf(dataDir)", replace: "true" }],
    killedBy: [TESTS, "outlasts a stop"],
  },
  {
    name: "archive-skips-missing-file",
    defect: "the changes of a deleted file are missing in silence",
    edits: [{ file: "backup/archive/files.js", find: "number === mark.number + index", replace: "true" }],
    killedBy: [TESTS, "deleted file"],
  },
  {
    name: "archive-accepts-minority",
    defect: "one replica of three counts as enough",
    edits: [
      {
        file: "cli/stores/point-in-time.js",
        find: "lackingReplicas(replicas, present, readyNodes)",
        replace: "readyNodes.length > 0 ? [] : replicas",
      },
    ],
    killedBy: [TESTS, "a minority"],
  },
  {
    name: "archive-prunes-by-age",
    defect: "files go that lead from the last backup to a time within keep",
    edits: [{ file: "backup/archive/folder.js", find: "file.number < firstNeeded", replace: "true" }],
    killedBy: [TESTS, "within keep"],
  },
  {
    name: "archive-skips-hold",
    defect: "a cut has half a transaction",
    edits: [{ file: "core/agreement/transactions/backup-hold.js", find: "!this.hasArchive", replace: "true" }],
    killedBy: ["core/agreement/transactions/backup-hold.test", "whole at a cut"],
  },
];
