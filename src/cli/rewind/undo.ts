/**
 * The way back from a rewind: the present values must be saved before the first of them is overwritten.
 *
 * Names of files and times of backups only suggest an undo. It is promised after the code of the undo itself has opened
 * and read it, with the very options that are printed.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { Series } from "../../backup/archive/series.js";
import { backupAt, msOfTime } from "../../backup/backup-folder.js";
import { CommandFailure, failure } from "../exit.js";
import { commandLine, say } from "../output/terminal.js";
import { clusterFoldersOf } from "../stores/archive-folder.js";
import { instantText } from "../stores/as-of.js";
import { backupsInFolders } from "../stores/named-folders.js";
import { type PastOptions, type RewindOptions, rewindCommand } from "./options.js";
import { ARCHIVE_WAIT_MS, latestCutMs, Past, POLL_MS } from "./past.js";

const FRESH_MS = 15 * 60_000;
const NO_UNDO = "(--no-undo does without)";

export class Undo {
  /**
   * What each undo takes over from its rewind. It takes neither `--force` nor the folders of another cluster. Nor does it
   * take `--writers-stopped`, because the writers may be running again by then.
   */
  private readonly inherited: RewindOptions;
  private readonly fresh: PastOptions | undefined;

  constructor(
    /** The bucket or table that the rewind writes. */
    private readonly target: string,
    private readonly past: Past,
    private readonly status: ClusterStatus,
    options: RewindOptions,
    /** The command of the rewind itself. */
    private readonly again: string,
  ) {
    const { fromBackup, archive, source, at, asOf, until, revert, into, force, resume, writersStopped, ...others } =
      options;
    const named = { ...others, fromBackup, archive, source };
    const isOfOriginal = !this.isWrittenByCluster(named) && this.isWrittenByCluster(others);
    this.inherited = past.otherCluster(status) === undefined && !isOfOriginal ? named : others;
    const series = backupsInFolders(this.backupFolders);
    this.fresh = series && freshBackup(series, status, past.timeMs);
  }

  /** Refuses before the question if there is nothing to try. */
  requireCandidate(): void {
    if (this.status.archive === undefined && this.fresh === undefined && !this.past.times.revert) this.refuse();
  }

  /** Returns the command that undoes the rewind, or refuses the rewind. */
  async checkedCommand(): Promise<string> {
    let reason = "the archive does not cover the present; see murmur status";
    for await (const undo of this.candidates()) {
      try {
        await this.rehearse(undo);
        return rewindCommand(this.target, undo);
      } catch (error) {
        if (!(error instanceof CommandFailure)) throw error;
        // The further lines suggest other times, or --force, and neither would undo the rewind.
        reason = error.message.replace(/:?\n.*/s, "");
      }
    }
    this.refuse(reason);
  }

  /** A backup cannot undo a rewind with `--until`, because it would take back the later writes too. */
  private get backupFolders(): readonly string[] {
    return this.past.isLimited ? [] : (this.inherited.fromBackup ?? []);
  }

  private async *candidates(): AsyncGenerator<RewindOptions> {
    const { inherited, fresh } = this;
    const { asOf, until, revert } = this.past.times;
    if (revert !== undefined) {
      const [from, to] = revert.split("/");
      return yield { ...inherited, asOf: from, until: to };
    }
    for await (const cutMs of this.status.archive === undefined ? [] : this.comingCuts())
      yield { ...inherited, asOf: instantText(cutMs), revert: until && `${asOf}/${until}` };
    if (fresh === undefined) return;

    if (this.status.archive !== undefined) say("warning: the archive cannot undo the rewind, so only a backup can");
    // Without `--no-undo`, the undo would ask for yet another backup.
    yield { ...inherited, ...fresh, source: undefined, undo: false };
  }

  /** The cuts that the archive reaches within a short time, all of which have the present state. */
  private async *comingCuts(): AsyncGenerator<number> {
    const { target, inherited } = this;
    // This machine's clock may be behind those of the nodes.
    let lastMs = Math.max(Date.now(), latestCutMs(target, inherited));
    say("waiting until the archive covers the present");
    for (const deadlineMs = performance.now() + ARCHIVE_WAIT_MS; performance.now() < deadlineMs;) {
      await sleep(POLL_MS);
      const cutMs = latestCutMs(target, inherited);
      if (cutMs <= lastMs) continue;
      lastMs = cutMs;
      yield cutMs;
    }
  }

  private async rehearse(undo: RewindOptions): Promise<void> {
    const { target } = this;
    using past = await Past.open(target, undo, this.past);
    const other = past.otherCluster(this.status);
    if (other !== undefined) throw failure(other);
    if (undo.asOf !== undefined && !this.isWrittenByCluster(undo))
      throw failure(`that archive lacks the present files of ${this.status.self}, so it may be of another cluster`);
    if (past.table === undefined && this.past.table !== undefined)
      throw failure(`${target} is the name of a bucket too: name the table's own bucket with --into`);
    for await (const _ of past.isLimited ? past.mistakes(target) : past.source.pages({ prefix: undo.prefix }));
  }

  /** A restored copy of a cluster has the id of its original, so only a node's present run tells their archives apart. */
  private isWrittenByCluster(options: RewindOptions): boolean {
    const { self, archive } = this.status;
    // A node has no run during a gap of its archive.
    if (archive?.run === undefined) return true;
    const { run } = archive;
    const folders = clusterFoldersOf(backupsInFolders(options.fromBackup), options);
    return folders.some((folder) => existsSync(join(folder, self, run)));
  }

  private refuse(reason?: string): never {
    const dirs = this.backupFolders;
    const dir = dirs.length > 1 ? "FOLDER_OF_THE_HOST" : dirs[0];
    const lack = dir === undefined ? "this cluster has no archive that could" : "no fresh backup could";
    const cause =
      reason === undefined ? `${lack} undo the rewind ${NO_UNDO}` : `the undo would fail ${NO_UNDO}: ${reason}`;
    if (dir === undefined) throw failure(`nothing was changed, because ${cause}`);

    // A backup has all buckets, so it needs a common hold even if this bucket has no transactions.
    const backup = commandLine("backup", [dir], { config: this.inherited.config, together: true });
    const remedy =
      "run the first command on all hosts at the same time, with --data if the nodes have that option (under systemd, start murmur-backup.service instead), and then the second";
    throw failure(`nothing was changed, because ${cause}\n${remedy}:\n${backup}\n${this.again}`);
  }
}

/** The options that choose a backup which all running members have made a moment ago, and after the time `pastMs`. */
function freshBackup({ backups }: Series, { cluster, nodes }: ClusterStatus, pastMs: number): PastOptions | undefined {
  const sinceMs = Math.max(pastMs, Date.now() - FRESH_MS);
  const newest = nodes.filter(({ state }) => state === "up").map(({ node }) => backupAt(backups, node, undefined));
  const isFresh = newest.every((backup) => backup?.cluster === cluster && msOfTime(backup.time) > sinceMs);
  return isFresh ? { at: backups.at(-1)?.time } : undefined;
}
