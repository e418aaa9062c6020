/**
 * A data directory that gets a restored store.
 *
 * The new file is written beside the old store, so on the same disk, and only complete files change places: whatever
 * fails before, the old store is still there. The directory is locked until then, so that no node starts in it.
 */
import { chownSync, existsSync, mkdirSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { RestoredBackup } from "../core/membership/restored-backup.js";
import type { Write } from "../core/ports.js";
import { openErrorOf } from "../machine/storage/errors.js";
import { copyOf, removeCopy, SUFFIXES, syncDirectory, syncFile } from "../machine/storage/files.js";
import { type Connection, closeLast, connect, lockDirectory } from "../machine/storage/open.js";
import { Table } from "../machine/storage/table.js";
import { closeToOthers } from "../machine/system/private-paths.js";
import { removeRestoreNote, writeRestoreNote } from "./restore-note.js";

export class RestoredStore {
  /** Whether the directory has a store already. */
  readonly hasData: boolean;
  /** The new file. */
  readonly target: string;
  /** A warning if other users can read what is restored here. */
  readonly warning: string | undefined;
  private readonly dir: string;
  private readonly file: string;
  private readonly lock: Connection;

  /** Throws `StorageOpenError` if a node runs in this directory. */
  constructor(dir: string) {
    this.dir = resolve(dir);
    this.file = join(this.dir, "store.db");
    this.target = copyOf(this.file);
    const isNew = !existsSync(this.dir);
    try {
      this.lock = lockDirectory(this.dir);
    } catch (error) {
      throw openErrorOf(this.dir, error);
    }
    if (isNew) changeReplica(statSync(dirname(this.dir)), this.dir);
    this.warning = closeToOthers(this.dir);
    this.hasData = existsSync(this.file);
    removeCopy(this.file);
  }

  /** Whether a disk is mounted at this directory, so that it cannot be renamed. */
  get isMountPoint(): boolean {
    return statSync(this.dir).dev !== statSync(dirname(this.dir)).dev;
  }

  /** Replaces or deletes some entries in the new file. */
  put(writes: Iterable<Write>): void {
    const to = connect(this.target);
    try {
      const table = new Table(to);
      to.transaction(() => {
        for (const { key, value } of writes) table.put(key, value);
      })();
    } finally {
      closeLast(to);
    }
    syncFile(this.target);
  }

  /** Puts the new file in place. A directory that has data is renamed to `aside` first. */
  finish(aside: string, note?: RestoredBackup): void {
    const { dir, file, target } = this;
    if (this.hasData) {
      const { mode, uid, gid } = statSync(dir);
      // Windows renames no directory with an open file. For the same reason it fails if a node starts just now.
      if (process.platform === "win32") this.lock.close();
      renameSync(dir, aside);
      mkdirSync(dir, { mode });
      changeReplica({ uid, gid }, dir);
      this.leaveNote(note);
      renameSync(join(aside, "store.db.salvaged"), file);
    } else {
      // A log or a name that was left without its store does not belong to the new one.
      for (const suffix of SUFFIXES) rmSync(file + suffix, { force: true });
      changeReplica(statSync(dir), join(dir, "lock.db"));
      this.leaveNote(note);
      renameSync(target, file);
    }
    changeReplica(statSync(dir), file);
    syncDirectory(dir);
    syncDirectory(dirname(dir));
    this.lock.close();
  }

  /** The note comes before the store, so that no node starts without it. */
  private leaveNote(note: RestoredBackup | undefined): void {
    removeRestoreNote(this.dir);
    if (note !== undefined) changeReplica(statSync(this.dir), writeRestoreNote(this.dir, note));
  }

  /** Leaves the files of the directory as they were. */
  cancel(): void {
    removeCopy(this.file);
    this.lock.close();
  }
}

/** An operator may restore as root what a node reads as another user. Only root can change the replica of a file. */
function changeReplica(
  { uid, gid }: { readonly uid: number; readonly gid: number },
  ...paths: readonly string[]
): void {
  if (process.geteuid?.() === 0) for (const path of paths) chownSync(path, uid, gid);
}
