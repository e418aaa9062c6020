/**
 * The folder of backups.
 *
 *     <dir>/2026-12-20T13-57-29Z/backup.json   what is in it, see `Backup`
 *     <dir>/2026-12-20T13-57-29Z/n1.db         the changed records of a node, see backup-entries.ts
 *     <dir>/unfinished/                        the backup that is being written
 *     <dir>/lock.db                            locked meanwhile
 *
 * A backup gets its name when all of it is on disk, and is never changed afterwards. So an interrupted one harms no
 * other, and a folder can be copied elsewhere by any program.
 */

import {
  existsSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BucketConfig, ClusterConfig } from "../core/config/cluster.js";
import type { StoppedPeriod } from "../core/membership/restored-backup.js";
import { errorCode } from "../machine/storage/errors.js";
import { syncDirectory, syncFile } from "../machine/storage/files.js";
import { FIRST_FORMAT, NEWEST_FORMAT, USUAL_FORMAT } from "../machine/storage/format.js";
import { type Connection, lockDirectory } from "../machine/storage/open.js";
import { PRIVATE_DIRECTORY } from "../machine/system/private-paths.js";
import type { Mark } from "./archive/files.js";

/** One file in a node's chain: the time of its backup, and its level (see `nextChain`). */
export interface ChainLink {
  readonly time: string;
  readonly level: number;
}

export interface NodeBackup {
  /** The number of records that the node had at this time. */
  readonly rows: number;
  /** The number of records in this backup; the others are in earlier ones. */
  readonly written: number;
  readonly gone: number;
  readonly damaged: number;
  readonly bytes: number;
  /** The backups that give the node's records together, the oldest first. The last one is this backup. */
  readonly chain: readonly ChainLink[];
  /** Backups of releases up to 0.4.0 lack this. */
  readonly incarnation?: BackedUpIncarnation | undefined;
  /** It is null if the node was running. Backups of releases up to 0.11.0, and a node's own backups, lack this. */
  readonly stopped?: StoppedPeriod | null | undefined;
  /** The backup's place in the node's archive. */
  readonly mark?: Mark | undefined;
  /** The paths of the chain's files, and perhaps of a temporary one that follows (archive/fold.ts). No manifest has this. */
  readonly files?: readonly string[];
}

/** What tells whether a store was an old copy. The record of its clock has it, and that is in no backup file. */
export interface BackedUpIncarnation {
  /** The store's record of its ready partitions is void, because it is from another incarnation or from other files. */
  readonly isCopy: boolean;
  /** The bound of the store's stamps. If a peer remembers a higher one, the store was set back. */
  readonly boundUs: number;
}

/** What an export needs of the cluster file. The cluster log does not follow the edits of that file. */
export interface BackedUpFile {
  /** The limit `writeAgeMsMax`, under the name that backups have on disk. */
  readonly carrierAgeMaxMs: number;
  readonly defaults: BucketConfig;
  /** The declared buckets, each with the keys that its entry has. */
  readonly buckets: readonly {
    readonly name: string;
    readonly settings: BucketConfig;
    readonly keys: readonly string[];
  }[];
}

export function backedUpFile({ limits, defaults, buckets, writtenKeys }: ClusterConfig): BackedUpFile {
  return {
    carrierAgeMaxMs: limits.writeAgeMsMax,
    defaults,
    buckets: [...buckets].map(([name, settings]) => ({ name, settings, keys: writtenKeys?.get(name) ?? [] })),
  };
}

/** The hold on transactions within which a backup opened its snapshots. Backups with the same id fit together. */
export type HoldRecord =
  | {
      readonly id: string;
      /** The nodes that are not known to have opened their snapshots within it. Releases up to 0.12.0 do not note them. */
      readonly without?: readonly string[];
    }
  | { readonly id: null; readonly reason: string };

/** The content of backup.json. */
export interface Backup {
  /** The highest format of its stores (format.ts), so that the releases which refuse those refuse the backup too. */
  readonly format: number;
  /**
   * When the backup began, in UTC. This is the name of its folder. All writes that were acknowledged before are in the
   * backup.
   */
  readonly time: string;
  readonly cluster: string;
  readonly nodes: Readonly<Record<string, NodeBackup>>;
  /** Backups of earlier releases have none. */
  readonly hold?: HoldRecord | undefined;
  /** Backups of releases up to 0.4.0 lack this. */
  readonly file?: BackedUpFile | undefined;
  /** The folder of the archive, if the cluster had one. */
  readonly archive?: string | undefined;
  /** In place of that, the folders of an archive that has several. */
  readonly archives?: readonly string[] | undefined;
  /** Only the backups that a node has made of itself have this: see archive/series.ts. */
  readonly own?: { readonly clusterId: string } | undefined;
}

export const UNFINISHED = "unfinished";
const MANIFEST = "backup.json";
const NAME = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ$/;
/** How many files of each level a chain may have. */
export const FILES_PER_LEVEL = 7;

export function isBackupName(name: string): boolean {
  return NAME.test(name);
}

/** All backups in the folder, the oldest first. */
export function backupsIn(dir: string): Backup[] {
  const names = existsSync(dir) ? readdirSync(dir).filter(isBackupName) : [];
  return names.sort().map((name) => readManifest(join(dir, name)));
}

/** Throws a `BackupError`, whose cause is the error of the file system if there was one. */
export function readManifest(folder: string): Backup {
  const path = join(folder, MANIFEST);
  try {
    const backup = JSON.parse(readFileSync(path, "utf8")) as Backup;
    if (backup.format >= FIRST_FORMAT && backup.format <= NEWEST_FORMAT) return backup;
  } catch (error) {
    throw new BackupError(`${path} cannot be read (${(error as Error).message}): move its folder away`, {
      cause: error,
    });
  }
  throw new BackupError(`${path} was written by a newer version of MurmurDB: use that one`);
}

/** A backup or restore has failed. The message is a sentence for the operator, with a remedy. */
export class BackupError extends Error {
  override readonly name = "BackupError";
}

/** The files of a node that a backup consists of, the oldest first. */
export function filesOf(
  dir: string,
  node: string,
  { chain, files }: Pick<NodeBackup, "chain" | "files">,
): readonly string[] {
  return files ?? chain.map(({ time }) => join(dir, time, `${node}.db`));
}

/**
 * The chain of the next backup, made from that of the last one. It has the full backup (level 0) and the increments
 * since.
 *
 * A restore reads the whole chain, so it must not grow with each backup. After seven increments of level 1, the next
 * one has all changes of the seven and its own. It gets level 2 and takes their place:
 *
 *     levels of the chain   0 1 1 1 1 1 1 1
 *     next backup           0 2
 *     the one after it      0 2 1
 *
 * Seven increments of level 2 are replaced by one of level 3, and so on, as digits carry in a sum. So a thousand
 * backups are a chain of thirty files at most, and no other full backup is ever needed.
 */
function nextChain(last: readonly ChainLink[], time: string): ChainLink[] {
  if (last.length === 0) return [{ time, level: 0 }];
  let level = 1;
  let base = last;
  while (base.filter((link) => link.level === level).length === FILES_PER_LEVEL) {
    const full = level;
    base = base.filter((link) => link.level !== full);
    level++;
  }
  return [...base, { time, level }];
}

/** A backup that is being written. */
export class NewBackup {
  readonly time: string;
  /** The backups that were in the folder before, the oldest first. */
  readonly earlier: readonly Backup[];
  private readonly folder: string;
  private readonly nodes: Record<string, NodeBackup> = {};
  private readonly lock: Connection;

  /** Begins a backup, or returns undefined if another one is being written into this folder. */
  static ifFree(dir: string, cluster: string, nowMs: number): NewBackup | undefined {
    try {
      return new NewBackup(dir, cluster, nowMs);
    } catch (error) {
      if (errorCode(error).startsWith("SQLITE_BUSY")) return undefined;
      throw error;
    }
  }

  /** Throws SQLITE_BUSY if another backup is being written into this folder. */
  constructor(
    private readonly dir: string,
    private readonly cluster: string,
    nowMs: number,
    options?: Parameters<typeof lockDirectory>[1],
  ) {
    this.lock = lockDirectory(dir, options);
    this.earlier = backupsIn(dir);
    this.time = nameAfter(this.earlier.at(-1)?.time, nowMs);
    this.folder = join(dir, UNFINISHED);
    const other = this.earlier.find((backup) => backup.cluster !== cluster);
    if (other !== undefined) {
      this.lock.close();
      throw new BackupError(
        `${dir} has backups of the cluster ${other.cluster}, not of ${cluster}: name another folder`,
      );
    }
    rmSync(this.folder, { recursive: true, force: true });
    mkdirSync(this.folder, { mode: PRIVATE_DIRECTORY });
  }

  /**
   * Returns the chain of a node's backup, the earlier files in it, and the file to write. If an earlier file is
   * missing, a full backup is planned.
   */
  plan(node: string): {
    readonly chain: readonly ChainLink[];
    readonly earlier: readonly string[];
    readonly target: string;
  } {
    const last = this.earlier.findLast((backup) => backup.nodes[node] !== undefined)?.nodes[node]?.chain ?? [];
    const isWhole = filesOf(this.dir, node, { chain: last }).every((file) => existsSync(file));
    const chain = nextChain(isWhole ? last : [], this.time);
    const earlier = filesOf(this.dir, node, { chain: chain.slice(0, -1) });
    return { chain, earlier, target: join(this.folder, `${node}.db`) };
  }

  add(node: string, backup: NodeBackup): void {
    this.nodes[node] = backup;
  }

  /** Puts the backup in place. A backup without any node is removed. */
  finish(
    format: number = USUAL_FORMAT,
    hold?: HoldRecord,
    file?: BackedUpFile,
    roots: readonly string[] = [],
    own?: Backup["own"],
  ): Backup {
    const { dir, folder, time, cluster, nodes } = this;
    const ofArchive = roots.length > 1 ? { archives: roots } : { archive: roots[0] };
    const backup: Backup = { format, time, cluster, nodes, hold, file, ...ofArchive, own };
    if (Object.keys(nodes).length === 0) {
      rmSync(folder, { recursive: true });
    } else {
      const manifest = join(folder, MANIFEST);
      writeFileSync(manifest, `${JSON.stringify(backup, undefined, 2)}\n`);
      giveToOwnerOf(dir, folder, [MANIFEST, ...Object.keys(nodes).map((node) => `${node}.db`)]);
      syncFile(manifest);
      syncDirectory(folder);
      renameSync(folder, join(dir, time));
      syncDirectory(dir);
    }
    this.lock.close();
    return backup;
  }
}

/**
 * Each backup reads the earlier ones. So a private one that root has made by hand would end those of the nodes' user.
 * The files are named and not listed, because that user can replace `folder` by a link to any other directory.
 */
function giveToOwnerOf(dir: string, folder: string, names: readonly string[]): void {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = statSync(dir);
  try {
    for (const name of [...names, "."]) lchownSync(join(folder, name), uid, gid);
  } catch {
    // A network volume may deny root this right, and the backup is good all the same.
  }
}

/** The name of a new backup. It is later than the last one, even in the same second or after a clock was set back. */
function nameAfter(last: string | undefined, nowMs: number): string {
  const lastMs = last === undefined ? 0 : msOfTime(last);
  return timeOfMs(Math.max(nowMs, lastMs + 1000));
}

export function timeOfMs(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+/, "").replaceAll(":", "-");
}

/** The time of a backup in milliseconds since 1970. */
export function msOfTime(time: string): number {
  return Date.parse(time.replace(/T(\d\d)-(\d\d)-/, "T$1:$2:"));
}

/** The newest backup of a node up to `at`. */
export function backupAt(backups: readonly Backup[], node: string, at: string | undefined): Backup | undefined {
  return backups.findLast((backup) => backup.nodes[node] !== undefined && isUpTo(backup, at));
}

/**
 * Whether a backup is not later than `at`, which is a time or its beginning: `2026-12-20` includes all backups of that
 * day. Undefined includes all backups.
 */
export function isUpTo({ time }: Backup, at: string | undefined): boolean {
  return at === undefined || time.slice(0, at.length) <= at;
}
