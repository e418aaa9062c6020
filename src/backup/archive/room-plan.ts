/**
 * Estimates how much more room a node's archive will take at the peak of its cycle. The formula is that of
 * docs/point-in-time.md, with the sizes that the folder shows.
 */
import { basename, dirname, join } from "node:path";
import type { ArchiveRoom } from "../../api/reports/reports.js";
import { fileSystemOf } from "../../machine/storage/disk-room.js";
import { FILES_PER_LEVEL, isBackupName, UNFINISHED } from "../backup-folder.js";
import { backupNotesIn } from "./backup-notes.js";
import { DAY_MS } from "./copy-rules.js";
import { namesIn, type Runs } from "./files.js";
import { archivedBytes, reserveOf, sizeOf } from "./room.js";
import { backupsFolderOf, type OwnBackups } from "./series.js";

export interface ArchiveUsage {
  readonly keepDays: number;
  /** The size of the files of the last day, and of the day before it. */
  readonly dayBytes: readonly [last: number, before: number];
  /** The time from the first file to the last, and its longest part without a backup. */
  readonly spanDays: number;
  readonly daysWithoutBackup: number;
  /** Undefined if the node does not back itself up. */
  readonly copies: CopiesUsage | undefined;
}

interface CopiesUsage {
  readonly usedBytes: number;
  readonly fullBytes: number;
  readonly incrementBytes: readonly number[];
}

interface PlanOptions {
  readonly nodeFolder: string;
  readonly dataDir: string;
  readonly keepMs: number;
  readonly diskReserveBytes: number;
  readonly ignoresOwnBackups?: boolean;
}

export function growthOf({ keepDays, dayBytes, spanDays, daysWithoutBackup, copies }: ArchiveUsage): number {
  // A single busy day, such as that of an import, is not taken for the rule.
  const usualDayBytes = Math.min(...dayBytes);
  // A file goes when the backup after it is older than `keep`.
  const comingDays = Math.max(0, keepDays + Math.max(1, daysWithoutBackup) - spanDays);
  const ofCopies = copies === undefined ? 0 : peakOf(copies, keepDays, usualDayBytes) - copies.usedBytes;
  // A copy begins only if it leaves room for the files of one more day.
  return Math.ceil(comingDays * usualDayBytes + dayBytes[0] + Math.max(0, ofCopies));
}

/** Two whole series are kept until just after the third has begun. */
function peakOf({ fullBytes, incrementBytes }: CopiesUsage, keepDays: number, dayBytes: number): number {
  const sorted = incrementBytes.toSorted((a, b) => a - b);
  const median = sorted.length < 2 ? dayBytes : (sorted[Math.floor((sorted.length - 1) / 2)] as number);
  let seriesBytes = fullBytes;
  // Each eighth increment has the changes of eight days, and so on: see `nextChain`.
  for (let days = 1; days <= keepDays; days *= FILES_PER_LEVEL + 1)
    seriesBytes += Math.floor(keepDays / days) * Math.min(fullBytes, days * median);
  return 2 * seriesBytes + fullBytes;
}

/** Undefined if the volume does not tell its size. */
export function planRoom(options: PlanOptions, runs: Runs, own: OwnBackups): ArchiveRoom | undefined {
  const { nodeFolder, diskReserveBytes } = options;
  const growthBytes = growthOf(usageOf(options, runs, own));
  const disk = fileSystemOf(nodeFolder);
  if (disk === undefined) return undefined;
  const reserveBytes = reserveOf(disk.bytes, diskReserveBytes);
  return { freeBytes: disk.freeBytes, reserveBytes, growthBytes, folders: namesIn(dirname(nodeFolder)).sort() };
}

function usageOf(options: PlanOptions, runs: Runs, own: OwnBackups): ArchiveUsage {
  const { nodeFolder, dataDir, keepMs, ignoresOwnBackups } = options;
  const files = [...runs.values()].flat();
  const firstMs = files[0]?.endMs ?? 0;
  // The days count back from the last file, because a full volume has none of today.
  const lastMs = files.at(-1)?.endMs ?? 0;
  const dayUntil = (endMs: number) => archivedBytes(nodeFolder, runs, endMs - DAY_MS, endMs);

  const backupsMs = ignoresOwnBackups
    ? backupNotesIn(dataDir).map(({ endedMs }) => endedMs)
    : own.bases().map(({ atMs }) => atMs);
  const timesMs = [firstMs, ...backupsMs.filter((atMs) => atMs > firstMs && atMs < lastMs), lastMs];
  return {
    keepDays: keepMs / DAY_MS,
    dayBytes: [dayUntil(lastMs), dayUntil(lastMs - DAY_MS)],
    spanDays: (lastMs - firstMs) / DAY_MS,
    daysWithoutBackup: Math.max(...timesMs.map((atMs, index) => atMs - (timesMs[index - 1] ?? atMs))) / DAY_MS,
    copies: ignoresOwnBackups ? undefined : copiesOf(options, own),
  };
}

function copiesOf({ nodeFolder, dataDir }: PlanOptions, own: OwnBackups): CopiesUsage {
  const backups = own.ofLastCluster();
  const sizes = backups.map(({ bytes }) => bytes);
  const folder = backupsFolderOf(nodeFolder);
  const drafts = namesIn(folder)
    .filter(isBackupName)
    .map((name) => sizeOf(join(folder, name, UNFINISHED, `${basename(nodeFolder)}.db`)));
  const lastFull = backups.findLastIndex(({ chain }) => chain.length === 1);
  return {
    usedBytes: [...sizes, ...drafts].reduce((sum, bytes) => sum + bytes, 0),
    // Values of a few KiB take more room in a backup than in the store.
    fullBytes: Math.max(sizeOf(join(dataDir, "store.db")), ...sizes.slice(lastFull)),
    incrementBytes: backups.flatMap(({ chain, bytes }) => (chain.at(-1)?.level === 1 ? bytes : [])),
  };
}
