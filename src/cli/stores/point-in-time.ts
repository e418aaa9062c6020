/**
 * Makes temporary backups of the time that `--as-of` names, or refuses if they might lack a write at QUORUM.
 *
 * A node whose archive does not reach that time is left out. Its last state may have values that were deleted since, or
 * even be from a history that a restore has given up.
 */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { CUT_SKEW_MS_MAX, lastCutMs } from "../../core/config/archive.js";
import { kindOfStoredType } from "../../core/replica/stored-buckets.js";
import { runsIn } from "../../server/archive/files.js";
import { type Folded, fold } from "../../server/archive/fold.js";
import { includes, meetsEveryQuorum, periodsOf, type Replay, replaysOf } from "../../server/archive/reach.js";
import { type Backup, msOfTime } from "../../server/storage/backup-folder.js";
import { errorCode } from "../../server/storage/errors.js";
import { bucketInBackup } from "../../server/storage/merged-backup/bucket.js";
import { Coverage } from "../../server/storage/merged-backup/coverage.js";
import { OpenPart } from "../../server/storage/merged-backup/part.js";
import { messageOf } from "../../util/text.js";
import { failure, onStopSignals, usage } from "../exit.js";
import { grouped, ProgressLine, say } from "../output/terminal.js";
import { type AsOfOptions, clusterFolderOf, cutNamed, instantText } from "./as-of.js";
import { withRemedy } from "./backup.js";
import { nodesIn, restoredMembers } from "./backup-fit.js";

interface PointOptions extends AsOfOptions {
  /** The only bucket that will be read. */
  readonly bucket?: string;
  readonly force?: boolean;
}

const SKEW_WARNING_MS = 1000;
const WITHOUT_ARCHIVE = "without --as-of the command takes a backup alone";

/** Returns undefined without `--as-of`. The caller closes the result. */
export async function openPointInTime(
  dir: string,
  backups: readonly Backup[],
  options: PointOptions,
): Promise<PointInTime | undefined> {
  if (options.asOf === undefined) {
    if (options.archive !== undefined) throw usage("--archive goes with --as-of TIME");
    return undefined;
  }
  const named = cutNamed(options.asOf);
  const folder = clusterFolderOf(backups, options.archive);
  if (folder === undefined)
    throw failure(`the backups in ${dir} name no archive: see docs/point-in-time.md; ${WITHOUT_ARCHIVE}`);
  if (!existsSync(folder)) throw failure(`there is no archive in ${folder}: if it has moved, name it with --archive`);

  const replays = withRemedy(folder, () => replaysOf(dir, backups, folder));
  const atMs = named === "latest" ? periodsOf(replays, options.bucket).at(-1)?.toMs : named;
  if (atMs === undefined) throw failure(`the archive does not reach any time after a backup yet; ${WITHOUT_ARCHIVE}`);
  say(`going back to ${instantText(atMs)}`);
  const { time } = backups.at(-1) as Backup;
  if (named === "latest" && msOfTime(time) > atMs) say(`warning: the backup ${time} is later; ${WITHOUT_ARCHIVE}`);

  let point: PointInTime | undefined;
  try {
    point = new PointInTime(dir, folder, atMs, replays, options);
    await point.open(nodesIn(backups));
    return point;
  } catch (error) {
    point?.close();
    if (errorCode(error) === "") throw error;
    throw failure(`the archive cannot be folded in ${tmpdir()} (${messageOf(error)}): TMPDIR names another folder`);
  }
}

export class PointInTime {
  /** Why the backups may have half a transaction, or undefined if they cannot. */
  transactionRisk: string | undefined;
  private readonly folded = new Map<string, Folded>();
  private readonly failures = new Map<string, string>();
  private readonly temporary = mkdtempSync(join(tmpdir(), "murmur-as-of-"));

  constructor(
    private readonly dir: string,
    readonly clusterFolder: string,
    readonly atMs: number,
    private replays: readonly Replay[],
    private readonly options: PointOptions,
  ) {
    process.on("exit", this.close);
  }

  /** One backup for each node that is used, the oldest first. */
  get backups(): Backup[] {
    return [...this.folded.values()].map(({ backup }) => backup).toReversed();
  }

  readonly close = (): void => {
    process.off("exit", this.close);
    rmSync(this.temporary, { recursive: true, force: true });
  };

  async open(nodes: readonly string[]): Promise<void> {
    const { atMs, folded } = this;
    for (const node of nodes) await this.foldNode(node, atMs);
    const { members, lacking, hasTransactions } =
      folded.size === 0 ? { members: nodes, lacking: nodes, hasTransactions: true } : this.inspect();
    for (const node of folded.keys()) if (!members.includes(node)) folded.delete(node);

    if (lacking.length > 0) await this.refuseUnlessForced(lacking);
    const absent = members.filter((node) => !folded.has(node));
    for (const node of absent) say(`warning: the archive of ${node} is left out: ${this.reasonFor(node)}`);

    const skewsMs = [...folded.values()].map(({ skewMs }) => skewMs);
    const skewMs = Math.round(Math.max(...skewsMs.map((each) => each ?? 0)));
    const skew = `the clocks differed by ${grouped(skewMs)} ms at that time`;
    if (skewMs > SKEW_WARNING_MS) say(`warning: ${skew}, so the result may be earlier or later by as much`);

    if (!hasTransactions || members.length === 1) return;
    const unheld = absent.filter((node) => !this.wasArchiving(node)).join(", ");
    if (lacking.length > 0) this.transactionRisk = "the archives of too few replicas reach that time";
    else if (skewMs >= CUT_SKEW_MS_MAX) this.transactionRisk = skew;
    else if (unheld !== "")
      this.transactionRisk = `${unheld} wrote no archive then, which is harmless for a node that was down`;
    else if (skewsMs.includes(null)) this.transactionRisk = "the members had not all compared their clocks";
  }

  /** Tries the node's backups, the newest first. */
  private async foldNode(node: string, atMs: number): Promise<void> {
    const { dir, options } = this;
    const increment = join(this.temporary, `${node}.db`);
    const progress = { share: 0, text: `reading the archive of ${node}`, isStopped: false };
    const line = new ProgressLine(() => progress);
    const offSignals = onStopSignals(() => {
      progress.isStopped = true;
    });
    const onProgress = async (share: number) => {
      progress.share = share;
      await nextTurn();
      if (progress.isStopped) throw failure("stopped before the end");
    };

    try {
      for (const replay of this.replays.filter((each) => each.node === node && includes(each, atMs)).toReversed()) {
        rmSync(increment, { force: true });
        const result = await fold(replay, { dir, atMs, increment, bucket: options.bucket, onProgress });
        if ("backup" in result) return void this.folded.set(node, result);
        const { reason, damaged } = result;
        this.failures.set(node, reason);
        if (damaged === undefined) continue;
        const toMs = lastCutMs(damaged.endMs - 1);
        this.replays = this.replays.map((each) => (each.files.includes(damaged) ? { ...each, toMs } : each));
        return;
      }
    } finally {
      line.end();
      offSignals();
    }
  }

  /** `lacking` are the missing replicas of the partitions that have too few, by the layout of the very time. */
  private inspect(): { members: string[]; lacking: string[]; hasTransactions: boolean } {
    const { bucket } = this.options;
    const parts: OpenPart[] = [];
    try {
      for (const [node, { backup }] of this.folded) parts.push(new OpenPart(this.dir, node, backup));
      const coverage = withRemedy(this.dir, () => new Coverage(parts));
      const noted = parts.flatMap(({ buckets }) => buckets);
      const only = bucket === undefined ? undefined : bucketInBackup(bucket, coverage, noted);
      // The outcome of a transaction may lie in any other agreed bucket.
      const related = noted.filter(({ type }) => only?.kind.isAgreed && kindOfStoredType(type).isAgreed);
      const placements = only && new Set([only, ...related].map(({ placement }) => placement));

      const lacking = new Set<string>();
      for (const placement of placements ?? coverage.layout.owners.keys()) {
        for (let partition = 0; partition < coverage.partitions; partition++) {
          const { replicas, ready } = coverage.of(placement, partition);
          const readyNodes = ready.map(({ part }) => part.node);
          if (meetsEveryQuorum(replicas, readyNodes)) continue;
          // If no replica is missing, the result has all that the cluster itself had.
          for (const node of replicas) if (!this.folded.has(node)) lacking.add(node);
        }
      }
      const hasTransactions = parts.some(({ part }) => part.abilities.includes("transactions"));
      return { members: restoredMembers(parts.map(({ part }) => part)), lacking: [...lacking].sort(), hasTransactions };
    } finally {
      for (const part of parts) part.close();
    }
  }

  /** With `--force`, the lacking nodes take part as they were at their last cut. */
  private async refuseUnlessForced(lacking: readonly string[]): Promise<void> {
    const { atMs, options } = this;
    const reasons = lacking.map((node) => `${node}: ${this.reasonFor(node)}`).join("; ");
    const sentence = `the archive does not reach ${instantText(atMs)}: ${reasons}`;
    if (options.force) {
      for (const node of lacking) await this.foldNode(node, this.lastReachedMs(node));
      if (this.folded.size > 0) return say(`warning: ${sentence}`);
    }

    const [nearestMs] = periodsOf(this.replays, options.bucket)
      .filter((period) => !includes(period, atMs))
      .flatMap(({ fromMs, toMs }) => [fromMs, toMs])
      .sort((a, b) => Math.abs(a - atMs) - Math.abs(b - atMs));
    if (nearestMs === undefined) throw failure(`${sentence}\nno other time is known to work: ${WITHOUT_ARCHIVE}`);
    throw failure(`${sentence}\nthe nearest time that works is --as-of ${instantText(nearestMs)}`);
  }

  /** The node's last cut before the wanted one, or 0. */
  private lastReachedMs(node: string): number {
    return Math.max(0, ...this.replays.map((each) => (each.node === node && each.toMs < this.atMs ? each.toMs : 0)));
  }

  private reasonFor(node: string): string {
    const lastMs = this.lastReachedMs(node);
    const reason =
      lastMs === 0 ? "no files lead from a backup to that time" : `its files break off at ${instantText(lastMs)}`;
    return this.failures.get(node) ?? reason;
  }

  /** A node that writes an archive holds its transactions at the cuts, even if its run has no backup. */
  private wasArchiving(node: string): boolean {
    return [...runsIn(join(this.clusterFolder, node)).values()].flat().some(({ endMs }) => endMs === this.atMs);
  }
}
