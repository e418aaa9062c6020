/** Each step of the redo log, left out. */
import type { DirectedMutant, Edit } from "./mutant.js";

const TESTS = "machine/storage/redo/redo-log.test";

function editIn(file: string): (find: string, replace: string) => Edit {
  return (find, replace) => ({ file: `machine/storage/${file}.js`, find, replace });
}

const engine = editIn("engine");
const transaction = editIn("redo/open-transaction");
const log = editIn("redo/redo-log");
const leftLog = editIn("redo/left-log");

function mutant(name: string, defect: string, edit: Edit, words: string, tests = TESTS): DirectedMutant {
  return { name: `redo-${name}`, defect, edits: [edit], killedBy: [tests, words] };
}

export const REDO_MUTANTS: readonly DirectedMutant[] = [
  mutant(
    "append-unsynced",
    "a group is acknowledged before the redo log is synced",
    engine('else if (this.durability === "os")', "else if (true)"),
    "is synced before it is acknowledged",
  ),
  mutant(
    "header-unsynced",
    "the store gets its mark before the header of its redo log is synced",
    log("fdatasyncSync(file);", ""),
    "is synced before it is acknowledged",
  ),
  mutant(
    "mark-unsynced",
    "the redo log takes groups before the store's mark is synced",
    transaction("fdatasyncSync(this.files.walFile);", ";"),
    "is synced before it is acknowledged",
  ),
  mutant(
    "no-mark",
    "a store that needs its redo log has no mark",
    editIn("redo/position")("setRedoMark(this.connection, true);", ""),
    "a start replays it",
  ),
  mutant("no-replay", "a start ignores the redo log", transaction("this.takeLeftLog();", ";"), "a start replays it"),
  mutant(
    "synced-group-logged",
    "a group with mustSync goes into the redo log, which is not synced under durability os",
    engine("!mustSync && !writes.some(skipsLog)", "!writes.some(skipsLog)"),
    "with mustSync syncs",
  ),
  mutant(
    "skipping-group-overtakes",
    "a group that skips the redo log does not wait for SQLite's commit of the earlier ones",
    engine("const earlierError = transaction.commitUnlessFailing();", "const earlierError = undefined;"),
    "is not read before its sync",
  ),
  mutant(
    "skipping-group-read-early",
    "a group that skips the redo log is read before its sync",
    engine('this.syncing === "wal" ?', "false ?"),
    "is not read before its sync",
  ),
  mutant(
    "skipping-group-unnumbered",
    "a group that skips the redo log leaves no gap in it",
    transaction("if (redo === undefined)\n            return this.commitAlone", "if (true)\n return this.commitAlone"),
    "has lost an earlier one",
  ),
  mutant(
    "commit-never-due",
    "SQLite's transaction stays open while the node is idle",
    transaction("this.pace.onStaged(writes);\n            this.commitInTime();", "this.pace.onStaged(writes);"),
    "within a second",
  ),
  mutant(
    "commit-unbounded",
    "SQLite's transaction takes any number of rows",
    transaction("this.pace.isDue || !fits", "!fits"),
    "has many rows",
  ),
  mutant(
    "hold-falls-behind",
    "store.db lacks the writes that are acknowledged during a hold",
    editIn("storage")("if (this.isFileWanted?.())", "if (false)"),
    "while a hold wants",
  ),
  mutant(
    "turn-uncommitted",
    "the redo log leaves a half whose groups SQLite has not committed",
    transaction("this.pace.isDue || !fits", "this.pace.isDue"),
    "is not written over before",
  ),
  mutant(
    "turn-unsynced",
    "a half of the redo log is written over before the WAL is synced",
    log("if (!this.isOtherHalfFree)", "if (false)"),
    "is not written over before",
  ),
  mutant(
    "room-uncounted",
    "the reserve of the disk does not count the redo log and the open pages",
    engine("this.transaction.growthBytes()", "0"),
    "counts toward the room",
  ),
  mutant(
    "mark-stays",
    "an orderly stop leaves the mark",
    transaction("let error = this.endLog();", "let error = this.commit();"),
    "is gone after an orderly stop",
  ),
  mutant(
    "upgrade-ignores-log",
    "upgrade-store does not fold the redo log",
    editIn("upgrade")("if (isLogFolded)", "if (false)"),
    "is folded by upgrade-store",
  ),
  mutant(
    "checksum-ignored",
    "a torn record of the redo log is replayed",
    editIn("redo/records")("crc32(file.subarray(at, end)) === wordAt(file, end)", "true"),
    "loses only a torn end",
  ),
  mutant(
    "fault-keeps-identity",
    "a store whose redo log is missing or damaged does not count as a copy",
    transaction("renewIdentity(file);", ""),
    "makes the store a copy",
  ),
  mutant(
    "gap-unnoticed",
    "damage within the redo log is taken for its end",
    leftLog("hasGap && !mayHaveHoles", "false"),
    "makes the store a copy",
  ),
  mutant(
    "holes-always-excused",
    "damage in an unsynced redo log is put down to a power cut that has not happened",
    leftLog(" && unsyncedInBoot !== bootId", ""),
    "may have holes only",
  ),
  mutant(
    "position-unchecked",
    "a damaged position lets a replay put old values over new ones",
    editIn("redo/position")("crc32(row.subarray(0, CHECKSUM_OFFSET)) !== wordAt(row, CHECKSUM_OFFSET)", "false"),
    "position is damaged",
  ),
  mutant(
    "rebuild-drops-log",
    "a rebuild leaves out the writes that SQLite could not commit",
    editIn("rebuild")("copy.apply(write);", ";"),
    "a rebuild takes it over",
  ),
  mutant(
    "failed-group-stays",
    "a group that has failed stays in the redo log",
    transaction("this.redo?.withdraw();", ""),
    "its own group never returns",
  ),
  mutant(
    "failed-commit-shows",
    "reads see the rollback of a commit that has failed",
    transaction("return this.behind ?? this.table;", "return this.table;"),
    "is hidden from reads",
  ),
  mutant(
    "rollback-unnoticed",
    "a read that rolls the transaction back loses its groups",
    transaction("this.isOpen && !this.files.writer.inTransaction", "false"),
    "during a read loses nothing",
  ),
  mutant(
    "prefetch-shows-rollback",
    "values that are read together show a transaction that was rolled back meanwhile",
    engine("this.transaction.entries === this.written ? values", "true ? values"),
    "while it reads several keys",
  ),
  mutant(
    "tools-ignore-log",
    "backups and inspections read store.db without its redo log",
    editIn("redo/snapshot")("if (!hasRedoMark(reader))", "if (true)"),
    "see the writes that are only in the log",
  ),
  mutant(
    "not-renewed",
    "the copy after a failed sync leaves out the redo log",
    editIn("renew")('renew(file, "-redo", log) + ', ""),
    "is copied into new files before it is read",
    "machine/storage/storage-renew.test",
  ),
];
