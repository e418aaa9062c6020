/**
 * The backups that a node makes of itself: `<folder>/<cluster>/<node>/backups/<series>/`.
 *
 * A *series* is an ordinary folder of backups (backup/backup-folder.ts): a full one, and the increments that follow it.
 * It is named by the time of its first backup. All that is decided here is judged by what the folder has now.
 */
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ARCHIVE_STEP_MS } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import { errorCode } from "../../machine/storage/errors.js";
import {
  type Backup,
  BackupError,
  filesOf,
  isBackupName,
  msOfTime,
  type NodeBackup,
  readManifest,
  UNFINISHED,
} from "../backup-folder.js";
import { type ArchiveFile, exists, filesSince, type Mark, namesIn, type Runs } from "./files.js";

export interface Series {
  /** Where several folders are read as one, this is no path, and each backup has the paths of its files. */
  readonly dir: string;
  /** The oldest comes first. */
  readonly backups: readonly Backup[];
  /** The folders that are named like backups, but have no manifest. */
  readonly incomplete?: readonly string[];
}

/** A series of which all backups were made by the node itself, for one cluster. */
interface OwnSeries {
  readonly dir: string;
  readonly clusterId: string;
  readonly backups: readonly OwnBackup[];
}

interface OwnBackup extends NodeBackup {
  readonly time: string;
  readonly atMs: number;
  /** Whether all files of its chain are there. */
  readonly isWhole: boolean;
}

/** A backup on which the archive can build. */
export interface Base {
  readonly mark: Mark;
  readonly atMs: number;
}

/** What a node knows of its own backups. */
export interface OwnBackupsReport {
  /** The newest backup from which the files of the present run lead on. */
  readonly base: { readonly atMs: number; readonly run: string; readonly clusterId: string } | undefined;
  /** The room that all series take. */
  readonly bytes: number;
}

/** By this time after a backup, the archive has the next mark, and can build on the backup. */
export const USABLE_AFTER_MS: number = 3 * ARCHIVE_STEP_MS;

export function backupsFolderOf(nodeFolder: string): string {
  return join(nodeFolder, "backups");
}

function seriesFoldersIn(nodeFolder: string): string[] {
  const folder = backupsFolderOf(nodeFolder);
  const names = namesIn(folder).filter(isBackupName).sort();
  return names.map((name) => join(folder, name));
}

/** The oldest series comes first. A backup whose manifest is damaged is left out, and `onUnreadable` is told why. */
export function seriesIn(nodeFolder: string, onUnreadable: (reason: string) => void): Series[] {
  return seriesFoldersIn(nodeFolder).map((dir) => {
    const backups: Backup[] = [];
    const incomplete: string[] = [];
    for (const name of namesIn(dir).filter(isBackupName).sort()) {
      try {
        backups.push(readManifest(join(dir, name)));
      } catch (error) {
        if (!(error instanceof BackupError)) throw error;
        const code = errorCode(error.cause);
        // An error of the volume says nothing about the backup, which may be needed.
        if (!["", "ENOENT"].includes(code)) throw error.cause;
        if (code === "ENOENT") incomplete.push(join(dir, name));
        else onUnreadable(error.message);
      }
    }
    return { dir, backups, incomplete };
  });
}

/** Removes what interrupted copies have left. No copy of this node may be running. */
export function removeUnfinished(nodeFolder: string): void {
  for (const dir of seriesFoldersIn(nodeFolder)) tidy(dir);
}

/** The folder itself goes when it has no backup, unless somebody else has put a file there. */
function tidy(dir: string): void {
  rmSync(join(dir, UNFINISHED), { recursive: true, force: true });
  if (namesIn(dir).every((name) => name === "lock.db")) rmSync(dir, { recursive: true, force: true });
}

/** The series that one node has made, as they are in the folder at this moment. */
export class OwnBackups {
  private series: OwnSeries[];

  constructor(
    nodeFolder: string,
    private readonly node: NodeId,
  ) {
    const all = seriesIn(nodeFolder, () => {}).flatMap((series) => ownSeriesOf(series, node) ?? []);
    // A new cluster may change its first log, and so its id, within a run. The later id holds for the whole run.
    const ids = new Map(
      all.flatMap(({ backups, clusterId }) => backups.map(({ mark }) => [mark?.run, clusterId] as const)),
    );
    this.series = all.map((series) => ({ ...series, clusterId: ids.get(series.backups.at(-1)?.mark?.run) as string }));
  }

  /** The series to which the next backup is added, with the files on which it builds. Undefined if a new one is due. */
  continuedSince(sinceMs: number, clusterId: string): { dir: string; files: string[] } | undefined {
    const last = this.series.findLast((series) => series.clusterId === clusterId);
    const isYoung = (last?.backups[0]?.atMs ?? 0) > sinceMs;
    if (!isYoung || !last?.backups.at(-1)?.isWhole) return undefined;
    // No backup is added to a folder in which another one cannot be read.
    if (namesIn(last.dir).filter(isBackupName).length !== last.backups.length) return undefined;
    return { dir: last.dir, files: [...filesOf(last.dir, this.node, last.backups.at(-1) as OwnBackup)] };
  }

  report(run: string | undefined, runs: Runs): OwnBackupsReport {
    const all = this.series.flatMap(({ clusterId, backups }) => backups.map((backup) => ({ ...backup, clusterId })));
    const lastFile = run === undefined ? undefined : runs.get(run)?.at(-1);
    // The file that has the mark of a fresh backup is not written yet.
    const leadsOn = (mark: Mark) => mark.number > (lastFile?.number ?? -1) || lastFileOf(mark, runs) === lastFile;
    const base = all.findLast(
      ({ mark, isWhole }) => isWhole && mark !== undefined && mark.run === run && leadsOn(mark),
    );
    return {
      base: base && { atMs: base.atMs, run: run as string, clusterId: base.clusterId },
      bytes: all.reduce((sum, { bytes }) => sum + bytes, 0),
    };
  }

  /** The backups of the cluster that has begun the newest series, the oldest first. */
  ofLastCluster(): OwnBackup[] {
    const last = this.series.at(-1);
    return this.series.flatMap(({ clusterId, backups }) => (clusterId === last?.clusterId ? backups : []));
  }

  /** The backups that are whole, the oldest first. */
  bases(): Base[] {
    const all = this.series.flatMap(({ backups }) => backups);
    return all.flatMap(({ mark, atMs, isWhole }) => (isWhole && mark !== undefined ? { mark, atMs } : []));
  }

  /** The runs on which the series build that are not known to be of the same cluster as the `present` run. */
  runsOfOtherClusters(present: string): Set<string> {
    const runsOf = ({ backups }: OwnSeries) => backups.flatMap(({ mark }) => mark?.run ?? []);
    const clusterId = this.series.findLast((series) => runsOf(series).includes(present))?.clusterId;
    const runs = this.series.filter((series) => series.clusterId !== clusterId).flatMap(runsOf);
    return new Set(runs.filter((run) => run !== present));
  }

  /** Deletes each series whose place a later one takes for all times since `sinceMs`. */
  prune(sinceMs: number, runs: Runs): void {
    const replaced = this.series.filter((earlier, index) =>
      this.series.slice(index + 1).some((later) => takesPlaceOf(later, earlier, sinceMs, runs)),
    );
    for (const { dir, backups } of replaced) {
      // The newest backup goes first, so that an interruption leaves a series that is whole.
      for (const { time } of backups.toReversed()) {
        rmSync(join(dir, UNFINISHED), { recursive: true, force: true });
        renameSync(join(dir, time), join(dir, UNFINISHED));
      }
      tidy(dir);
    }
    this.series = this.series.filter((series) => !replaced.includes(series));
  }
}

/** Returns undefined if a backup in the folder was not made by this node. */
function ownSeriesOf({ dir, backups }: Series, node: NodeId): OwnSeries | undefined {
  const clusterId = backups[0]?.own?.clusterId;
  const isOwn = (backup: Backup) => backup.own?.clusterId === clusterId && backup.nodes[node] !== undefined;
  if (clusterId === undefined || !backups.every(isOwn)) return undefined;

  const ownBackupOf = ({ time, nodes }: Backup): OwnBackup => {
    const backup = nodes[node] as NodeBackup;
    return { ...backup, time, atMs: msOfTime(time), isWhole: filesOf(dir, node, backup).every(exists) };
  };
  return { dir, clusterId, backups: backups.map(ownBackupOf) };
}

/** Whether `later` is complete, began before `sinceMs`, and reaches each time since then that `earlier` reaches. */
function takesPlaceOf(later: OwnSeries, earlier: OwnSeries, sinceMs: number, runs: Runs): boolean {
  const bases = later.backups.filter(({ atMs }) => atMs + USABLE_AFTER_MS <= sinceMs);
  const isComplete = later.backups.every(({ isWhole }) => isWhole) && bases.some(({ damaged }) => damaged === 0);
  if (later.clusterId !== earlier.clusterId || !isComplete) return false;

  const reached = new Set(bases.map(({ mark }) => mark && lastFileOf(mark, runs)));
  return earlier.backups.every(({ mark }) => {
    const last = mark && lastFileOf(mark, runs);
    return last === undefined || last.endMs < sinceMs || reached.has(last);
  });
}

/** The last file to which the archive leads from a mark without a gap. */
function lastFileOf(mark: Mark, runs: Runs): ArchiveFile | undefined {
  return filesSince(mark, runs).at(-1);
}
