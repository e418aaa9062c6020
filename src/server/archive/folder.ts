/**
 * Writes and deletes the files of one node's archive. All calls are synchronous, and run in a thread of their own: a hung
 * mount must not occupy the pool of threads that syncs the store.
 */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { lastCutMs } from "../../core/config/archive.js";
import { messageOf } from "../../util/text.js";
import { bytesText } from "../../util/words.js";
import { fileSystemOf } from "../storage/disk-room.js";
import { syncDirectory, syncFile } from "../storage/files.js";
import { backupNotesIn, neededSince } from "./backup-notes.js";
import { type ArchiveFile, encodeFile, type Header, pathOf, runsIn } from "./files.js";

export interface FolderOptions {
  readonly root: string;
  readonly nodeFolder: string;
  readonly dataDir: string;
  /** Only a store that has never had an archive creates `root`. If it is absent later, its volume may not be mounted. */
  readonly mayCreate: boolean;
  readonly diskReserveBytes: number;
}

export interface WriteRequest {
  readonly header: Header;
  readonly changes: Uint8Array;
  /** If this is set, the files that no time since then needs are deleted first. */
  readonly keepSinceMs?: number | undefined;
}

export interface WriteResponse {
  readonly error?: string;
  /** Whether the run cannot be continued, so that a retry is useless. */
  readonly isBreak?: boolean;
}

/** The archive leaves free at least twice the room at which a store on the same disk would warn (disk-room.ts). */
const FREE_SHARE = 1 / 5;
const FREE_BYTES = 2 * 1024 ** 3;

export class ArchiveFolder {
  private last: ArchiveFile | undefined;

  constructor(private readonly options: FolderOptions) {}

  write({ header, changes, keepSinceMs }: WriteRequest): WriteResponse {
    const { root, mayCreate } = this.options;
    try {
      if (!existsSync(root) && !(mayCreate && this.last === undefined)) return { error: "its folder is missing" };
      if (keepSinceMs !== undefined) this.prune(lastCutMs(keepSinceMs), header.run);
      if (!this.continuesRun(header)) return { error: "its last file is gone or replaced", isBreak: true };
      this.checkRoom(changes.length);
      this.put(header, encodeFile(header, changes));
      return {};
    } catch (error) {
      return { error: messageOf(error) };
    }
  }

  private continuesRun({ run, number }: Header): boolean {
    const { nodeFolder } = this.options;
    if (number === 0) return true;
    this.last ??= runsIn(nodeFolder).get(run)?.at(-1);
    return this.last?.number === number - 1 && existsSync(pathOf(nodeFolder, this.last));
  }

  private checkRoom(bytes: number): void {
    const disk = fileSystemOf(this.options.nodeFolder);
    if (disk === undefined) return;
    const keptBytes = Math.min(disk.bytes * FREE_SHARE, FREE_BYTES + 4 * this.options.diskReserveBytes);
    if (disk.freeBytes - bytes < keptBytes) throw new Error(`its disk has less than ${bytesText(keptBytes)} free`);
  }

  private put(file: ArchiveFile, bytes: Uint8Array): void {
    const { root, nodeFolder } = this.options;
    const path = pathOf(nodeFolder, file);
    if (file.number === 0) {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      for (const parent of [nodeFolder, dirname(nodeFolder), root]) syncDirectory(parent);
    }

    const draft = join(dirname(path), "unfinished");
    writeFileSync(draft, bytes, { mode: 0o600 });
    syncFile(draft);
    renameSync(draft, path);
    syncDirectory(dirname(path));
    this.last = file;
  }

  private prune(sinceMs: number, currentRun: string): void {
    const { nodeFolder, dataDir } = this.options;
    const marks = neededSince(backupNotesIn(dataDir), sinceMs).flatMap(({ mark }) => mark ?? []);
    for (const [run, files] of runsIn(nodeFolder)) {
      if (run !== currentRun && files.every(({ endMs }) => endMs < sinceMs)) {
        rmSync(join(nodeFolder, run), { recursive: true, force: true });
        continue;
      }

      const numbers = marks.flatMap((mark) => (mark.run === run ? mark.number : []));
      // The notes about an earlier run may have been lost with the node's disk.
      if (numbers.length === 0 && run !== currentRun) continue;
      const firstNeeded = Math.min(...numbers);
      for (const file of files.slice(0, -1)) {
        if (file.number < firstNeeded && file.endMs < sinceMs) rmSync(pathOf(nodeFolder, file), { force: true });
      }
    }
  }
}
