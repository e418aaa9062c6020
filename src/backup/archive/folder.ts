/**
 * Writes and deletes the files of one node's archive. All calls are synchronous, and run in a thread of their own: a hung
 * mount must not occupy the pool of threads that syncs the store.
 *
 * If the node's folder is absent, the path may be an empty mount point. So the node creates its folder only beside the
 * marker of the archive's root (root.ts), and the changes wait until one of the two is there.
 */

import { existsSync, lstatSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { ArchiveRoom } from "../../api/reports/reports.js";
import { FOLDER_MISSING, lastCutMs } from "../../core/config/archive.js";
import { errorCode } from "../../machine/storage/errors.js";
import { realDirectory, syncDirectory, syncFile } from "../../machine/storage/files.js";
import { messageOf } from "../../util/text.js";
import { backupNotesIn, neededSince } from "./backup-notes.js";
import { type ArchiveFile, encodeFile, exists, type Header, pathOf, runsIn } from "./files.js";
import { checkRoom } from "./room.js";
import { planRoom } from "./room-plan.js";
import { hasMarker } from "./root.js";
import { type Base, OwnBackups, type OwnBackupsReport, removeUnfinished, USABLE_AFTER_MS } from "./series.js";

export interface FolderOptions {
  readonly root: string;
  readonly nodeFolder: string;
  readonly dataDir: string;
  readonly diskReserveBytes: number;
  /** Whether the node has been told not to back itself up. The series that it has made before then keep no files. */
  readonly ignoresOwnBackups?: boolean;
}

/** A request without a header writes no file. */
export interface WriteRequest {
  readonly header?: Header;
  readonly changes?: Uint8Array;
  /** If this is set, the files and backups that no time since then needs are deleted first. */
  readonly keepSinceMs?: number | undefined;
  /** If this is set, the response tells of the node's own backups, the base that they give this run, and the room. */
  readonly inspect?: Inspection | undefined;
}

interface Inspection {
  readonly run: string | undefined;
  /** Whether this is the first since the node's start, or since the end of a copy. */
  readonly isFirst: boolean;
  readonly keepMs: number;
}

export interface WriteResponse {
  readonly error?: string;
  /** Whether the run cannot be continued, so that a retry is useless. */
  readonly isBreak?: boolean;
  readonly ownBackups?: OwnBackupsReport;
  readonly room?: ArchiveRoom | undefined;
  /** Where the archive lies, if the symbolic link that led to it has been removed. */
  readonly realPlace?: Place;
}

type Place = Pick<FolderOptions, "root" | "nodeFolder">;

export class ArchiveFolder {
  private last: ArchiveFile | undefined;
  /** The paths without symbolic links, when the folder was last found under its given name. */
  private realPlace: Place | undefined;
  private options: FolderOptions;

  constructor(private readonly given: FolderOptions) {
    this.options = given;
  }

  /** A link that points elsewhere is followed, as to a new volume. Only one that is gone is done without. */
  write(request: WriteRequest): WriteResponse {
    const { given, realPlace } = this;
    const isLinkGone = realPlace !== undefined && isAbsent(given.root) && existsSync(realPlace.nodeFolder);
    this.options = isLinkGone ? { ...given, ...realPlace } : given;
    const response = this.writeInPlace(request);
    if (isLinkGone) return { ...response, realPlace };

    if (response.error === undefined)
      this.realPlace = { root: realDirectory(given.root), nodeFolder: realDirectory(given.nodeFolder) };
    return response;
  }

  private writeInPlace(request: WriteRequest): WriteResponse {
    const { header, changes = new Uint8Array(), keepSinceMs, inspect } = request;
    const { nodeFolder, diskReserveBytes } = this.options;
    let found: WriteResponse = {};
    try {
      this.openFolder();
      if (inspect !== undefined) found = this.inspect(inspect);
      if (header !== undefined) {
        if (!this.continuesRun(header)) return { error: "its last file is gone or replaced", isBreak: true };
        if (keepSinceMs !== undefined) this.prune(lastCutMs(keepSinceMs), header.run);
        checkRoom(nodeFolder, changes.length, diskReserveBytes);
        this.put(header, encodeFile(header, changes));
      }
      return found;
    } catch (error) {
      return { ...found, error: messageOf(error) };
    }
  }

  /** Throws unless the node's folder is there, or may be created. */
  private openFolder(): void {
    const { root, nodeFolder } = this.options;
    if (exists(nodeFolder)) return;
    if (!hasMarker(root)) throw new Error(FOLDER_MISSING);

    // A recursive call would create the root too, if the volume has gone away just now.
    for (const folder of [dirname(nodeFolder), nodeFolder]) {
      try {
        mkdirSync(folder, { mode: 0o700 });
      } catch (error) {
        if (errorCode(error) !== "EEXIST") throw error;
      }
      syncDirectory(dirname(folder));
    }
  }

  private inspect({ run, isFirst, keepMs }: Inspection): WriteResponse {
    const { nodeFolder } = this.options;
    // The node starts no copy before it has this response.
    if (isFirst) removeUnfinished(nodeFolder);
    const own = new OwnBackups(nodeFolder, basename(nodeFolder));
    const runs = runsIn(nodeFolder);
    return { ownBackups: own.report(run, runs), room: planRoom({ ...this.options, keepMs }, runs, own) };
  }

  private continuesRun({ run, number }: Header): boolean {
    const { nodeFolder } = this.options;
    if (number === 0) return true;
    this.last ??= runsIn(nodeFolder).get(run)?.at(-1);
    if (this.last?.number === number - 1 && exists(pathOf(nodeFolder, this.last))) return true;
    // The volume may have gone away just now.
    this.openFolder();
    return false;
  }

  private put(file: ArchiveFile, bytes: Uint8Array): void {
    const { nodeFolder } = this.options;
    const path = pathOf(nodeFolder, file);
    if (file.number === 0) {
      if (!exists(dirname(path))) mkdirSync(dirname(path), { mode: 0o700 });
      syncDirectory(nodeFolder);
    }

    const draft = join(dirname(path), "unfinished");
    writeFileSync(draft, bytes, { mode: 0o600 });
    syncFile(draft);
    renameSync(draft, path);
    syncDirectory(dirname(path));
    this.last = file;
  }

  private prune(sinceMs: number, currentRun: string): void {
    const { nodeFolder, dataDir, ignoresOwnBackups } = this.options;
    const runs = runsIn(nodeFolder);
    const own = ignoresOwnBackups ? undefined : new OwnBackups(nodeFolder, basename(nodeFolder));
    own?.prune(sinceMs, runs);

    const notes = neededSince(backupNotesIn(dataDir), sinceMs);
    const noted = notes.flatMap(({ mark, endedMs }) => (mark === undefined ? [] : { mark, atMs: endedMs }));
    const ownBases = own?.bases() ?? [];
    // The notes may have been lost, and a backup that this node knows nothing of may need any file.
    if (noted.length + ownBases.length === 0) return;

    // After a start with empty data folders, the earlier cluster's files may be all that is left of it.
    const spared = own?.runsOfOtherClusters(currentRun);
    for (const [run, files] of runs) {
      if (spared?.has(run)) continue;
      if (run !== currentRun && files.every(({ endMs }) => endMs < sinceMs)) {
        rmSync(join(nodeFolder, run), { recursive: true, force: true });
        continue;
      }

      // The notes about an earlier run may have been lost with the node's disk.
      const hasAllNotes = run === currentRun && noted.length > 0;
      const firstNeeded = firstNeededIn(run, ownBases, noted, sinceMs, hasAllNotes);
      for (const file of files.slice(0, -1)) {
        if (file.number < firstNeeded && file.endMs < sinceMs) rmSync(pathOf(nodeFolder, file), { force: true });
      }
    }
  }
}

/** Whether nothing has this name, not even a link that leads nowhere. */
function isAbsent(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

/** The number of the first file of a run that the times since `sinceMs` may need. */
function firstNeededIn(
  run: string,
  own: readonly Base[],
  noted: readonly Base[],
  sinceMs: number,
  hasAllNotes: boolean,
): number {
  const isOfRun = ({ mark }: Base) => mark.run === run;
  const isEarlier = (base: Base) => isOfRun(base) && base.atMs + USABLE_AFTER_MS <= sinceMs;
  // The commands always find the node's own backup, so a single `murmur backup` of long ago need not keep any file.
  const ownBase = own.findLast(isEarlier);
  if (ownBase !== undefined) return ownBase.mark.number;
  if (noted.some(isEarlier)) return Math.min(...noted.filter(isOfRun).map(({ mark }) => mark.number));

  const hasNoBackup = hasAllNotes && !noted.some(isOfRun) && !own.some(isOfRun);
  return hasNoBackup ? Number.POSITIVE_INFINITY : 0;
}
