/**
 * Makes temporary backups of the time that `--as-of` names, or refuses if they might lack a write at QUORUM.
 *
 * A node whose archive does not reach that time is left out. Its last state may have values that were deleted since, or
 * even be from a history that a restore has given up. So are both histories of a node with a fork.
 */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ArchiveFile } from "../../backup/archive/files.js";
import { type Folded, type FoldFailure, fold } from "../../backup/archive/fold.js";
import { filesAcrossGaps, gapsIn } from "../../backup/archive/gaps.js";
import {
  clusterIdsOf,
  includes,
  lackingReplicas,
  type Reach,
  type Replay,
  type RestorablePeriod,
  replaysOfCluster,
} from "../../backup/archive/reach.js";
import type { Series } from "../../backup/archive/series.js";
import { type Backup, msOfTime } from "../../backup/backup-folder.js";
import { bucketInBackup } from "../../backup/merged-backup/bucket.js";
import { Coverage } from "../../backup/merged-backup/coverage.js";
import { OpenPart } from "../../backup/merged-backup/part.js";
import { CUT_SKEW_MS_MAX, lastCutMs } from "../../core/config/archive.js";
import { kindOfStoredType } from "../../core/replica/buckets/stored-buckets.js";
import { errorCode } from "../../machine/storage/errors.js";
import { messageOf } from "../../util/text.js";
import { failure, onStopSignals, usage } from "../exit.js";
import { grouped, ProgressLine, say } from "../output/terminal.js";
import { clusterFoldersOf, nodesElsewhere, reachIn } from "./archive-folder.js";
import { type AsOfOptions, cutNamed, instantText } from "./as-of.js";
import { withRemedy } from "./backup.js";
import { restoredMembers } from "./backup-fit.js";
import { type InconsistentOptions, refuseInconsistent } from "./inconsistent.js";
import { forksText, latestCutMs, otherTimesText, periodsTable, WITHOUT_ARCHIVE, whyNotReached } from "./time-advice.js";

interface PointOptions extends AsOfOptions {
  /** The only bucket that will be read. */
  readonly bucket?: string;
  readonly force?: boolean | undefined;
  /** The nodes that a restore writes. Other datacenters may restore theirs from folders that are not here. */
  readonly restored?: readonly string[];
}

interface TransactionRisk {
  readonly reason: string;
  /** Without a remedy the risk is only a warning: it is remote, or `--force` has accepted it. */
  readonly remedy?: string;
}

const SKEW_WARNING_MS = 1000;

/**
 * Returns undefined without `--as-of`. The caller closes the result. `named` is a folder of `murmur backup`, which is used
 * beside the nodes' own backups.
 */
export async function openPointInTime(
  named: Series | undefined,
  options: PointOptions,
): Promise<PointInTime | undefined> {
  if (options.asOf === undefined) {
    if (options.archive !== undefined) throw usage("--archive goes with --as-of TIME");
    if (options.source !== undefined) throw usage("--source goes with --as-of TIME");
    return undefined;
  }
  const wanted = cutNamed(options.asOf);
  const reach = reachOf(named, options);
  if (options.restored !== undefined) leaveToOtherDatacenters(reach, wanted, options);
  const atMs = wanted === "latest" ? latestCutMs(reach, options) : wanted;
  if (!options.isQuiet) say(`going back to ${instantText(atMs)}`);
  const time = named?.backups.at(-1)?.time;
  if (wanted === "latest" && time !== undefined && msOfTime(time) > atMs)
    say(`warning: the backup ${time} is later; ${WITHOUT_ARCHIVE}`);

  let point: PointInTime | undefined;
  try {
    point = new PointInTime(reach, atMs, replaysAt(reach, atMs, named, options.bucket), options);
    await point.open();
    return point;
  } catch (error) {
    point?.close();
    if (errorCode(error) === "") throw error;
    throw failure(`the archive cannot be folded in ${tmpdir()} (${messageOf(error)}): TMPDIR names another folder`);
  }
}

function reachOf(named: Series | undefined, options: PointOptions): Reach {
  if (named?.backups.length === 0)
    throw failure(`${named.dir} has no backup: name the folder of murmur backup, or none for the nodes' own backups`);
  const folders = withRemedy(options.archive?.join(", ") ?? "", () => clusterFoldersOf(named, options));
  if (folders.length === 0) {
    const lack =
      named === undefined ? "the cluster file names no archive" : `the backups in ${named.dir} name no archive`;
    throw failure(`${lack}: name it with --archive, or see docs/point-in-time.md; ${WITHOUT_ARCHIVE}`);
  }
  const absent = folders.filter((folder) => !existsSync(folder));
  const lack = `there is no archive in ${absent.join(" and ")}`;
  // The folder of another datacenter need not be mounted here, but one that was named must be.
  if (absent.length > (options.archive === undefined ? folders.length - 1 : 0))
    throw failure(`${lack}: if it has moved, name it with --archive; --source names another cluster`);
  if (absent.length > 0 && !options.isQuiet) say(lack);
  return withRemedy(folders.join(", "), () => reachIn(folders, named, options));
}

/**
 * Each datacenter that is restored by itself needs half of its own replicas of a partition. Together they then have half
 * of all, but only if all go back to the same time.
 */
function leaveToOtherDatacenters(reach: Reach, wanted: number | "latest", options: PointOptions): void {
  reach.elsewhere = nodesElsewhere(reach, options, options.restored);
  if (reach.elsewhere.length === 0) return;
  const lack = `the archives of ${reach.elsewhere.join(", ")} are not here`;
  if (wanted === "latest")
    throw failure(`--as-of latest is refused, because ${lack}: name a time that murmur backup --list shows everywhere`);
  say(`${lack}: restore these nodes to the same time in their own datacenter`);
}

/** The replays of the cluster that wrote the archive at that time. Clusters of one name may have shared the folder. */
function replaysAt(reach: Reach, atMs: number, named: Series | undefined, bucket: string | undefined): Replay[] {
  const isDoubtful = reach.forksAt(atMs).length > 0;
  if (isDoubtful && !reach.periods(bucket).some((period) => includes(period, atMs)))
    throw refusalOfForks(reach, atMs, reach.periods(bucket));

  const reaching = reach.replays.filter((replay) => includes(replay, atMs));
  const ids = clusterIdsOf(reaching);
  const namedIds = clusterIdsOf(reaching.filter(({ dir }) => dir === named?.dir));
  if (ids.length > 1 && namedIds.length !== 1) {
    const sentence = `several clusters of this name have written into ${reach.clusterFolder} at that time`;
    const remedy = `choose one with --source ${reach.clusterName}/ID, and give each an archive of its own`;
    throw failure(`${sentence}: ${remedy}\n${periodsTable(reach.periods(bucket))}`);
  }

  const lastEarlier = reach.replays.findLast(({ fromMs, clusterId }) => fromMs <= atMs && clusterId !== undefined);
  const clusterId = namedIds[0] ?? ids[0] ?? lastEarlier?.clusterId;
  return clusterId === undefined ? [...reach.replays] : replaysOfCluster(reach.replays, clusterId);
}

function refusalOfForks(
  reach: Reach,
  atMs: number,
  periods: readonly RestorablePeriod[],
  reasons: readonly string[] = [],
): Error {
  return failure(
    [`at ${instantText(atMs)} ${forksText(reach.forks)}`, ...reasons, otherTimesText(periods, atMs)].join("\n"),
  );
}

export class PointInTime {
  /** Why the backups may have half a transaction, or undefined if they cannot. */
  transactionRisk: TransactionRisk | undefined;
  readonly folded: Map<string, Folded> = new Map();
  private readonly failures = new Map<string, string>();
  private readonly damaged = new Set<ArchiveFile>();
  private readonly temporary = mkdtempSync(join(tmpdir(), "murmur-as-of-"));

  constructor(
    private readonly reach: Reach,
    readonly atMs: number,
    private readonly replays: readonly Replay[],
    private readonly options: PointOptions,
  ) {
    process.on("exit", this.close);
  }

  get clusterFolder(): string {
    return this.reach.clusterFolder;
  }

  /** Whether other datacenters are restored by themselves, from archives that are not here. */
  get isOfSomeDatacenters(): boolean {
    return this.reach.elsewhere.length > 0;
  }

  get nodeFolders(): string[] {
    return [...this.reach.nodeFolders.values()];
  }

  /** One backup for each node that is used, the oldest first. */
  get backups(): Backup[] {
    return [...this.folded.values()].map(({ backup }) => backup).toReversed();
  }

  readonly close = (): void => {
    process.off("exit", this.close);
    rmSync(this.temporary, { recursive: true, force: true });
  };

  async open(): Promise<void> {
    const { folded, reach } = this;
    const nodes = [...new Set([...reach.runs.keys(), ...reach.broken.map(({ node }) => node)])];
    for (const node of nodes) if (!this.isDoubted(node)) await this.foldNode(node);
    const { lacking } = folded.size === 0 ? { lacking: nodes } : this.inspect();
    const isForced = lacking.length > 0 || folded.size === 0;
    if (isForced) await this.refuseUnlessForced(lacking);

    const { members, hasTransactions } = this.inspect();
    for (const node of folded.keys()) if (!members.includes(node)) folded.delete(node);
    const absent = members.filter((node) => !folded.has(node) && !reach.elsewhere.includes(node));
    for (const node of absent) say(`warning: the archive of ${node} is left out: ${this.reasonFor(node)}`);

    const skewsMs = [...folded.values()].map(({ skewMs }) => skewMs);
    const skewMs = Math.round(Math.max(...skewsMs.map((each) => each ?? 0)));
    const skew = `the clocks differed by ${grouped(skewMs)} ms at that time`;
    if (skewMs > SKEW_WARNING_MS) say(`warning: ${skew}, so the result may be earlier or later by as much`);

    if (!hasTransactions) return;
    if (isForced) this.transactionRisk = { reason: "the archives of too few replicas reach that time" };
    else if (members.length > 1) this.transactionRisk = this.riskAtCut(absent, skewMs >= CUT_SKEW_MS_MAX && skew);
  }

  /** Refuses or warns if `subject`, such as "the export", may have half a transaction. */
  checkTransactions(subject: string, options: InconsistentOptions): void {
    const { reason, remedy } = this.transactionRisk ?? {};
    if (reason === undefined) return;
    const sentence = `${subject} may have half a transaction: ${reason}`;
    if (remedy === undefined) say(`warning: ${sentence}`);
    else refuseInconsistent([sentence], () => remedy, options);
  }

  /** A node that writes an archive holds its transactions at the cuts, even if its run has no backup. */
  private riskAtCut(absent: readonly string[], skew: string | false): TransactionRisk | undefined {
    const { reach, atMs } = this;
    if (skew) return { reason: skew, remedy: "choose a time at which the clocks were closer, and check NTP" };

    const silent = absent.filter((node) => !reach.hasFileAt(node, atMs));
    const strangers = silent.filter((node) => !reach.hasFileUpTo(node, atMs)).join(", ");
    if (strangers !== "") {
      const remedy = `choose a later time, or copy the archives of all hosts into ${this.clusterFolder}`;
      return { reason: `${strangers} had written no archive up to that time`, remedy };
    }

    // Both of these are usual while a member is down, and the archive is needed most at such times.
    if (silent.length > 0)
      return { reason: `${silent.join(", ")} wrote no archive then, which is harmless for a node that was down` };
    const haveCompared = this.folded.values().every(({ skewMs }) => skewMs !== null);
    return haveCompared ? undefined : { reason: "the members had not all compared their clocks" };
  }

  /** Tries the node's backups, the newest first. */
  private async foldNode(node: string): Promise<void> {
    for (const replay of this.replays.filter((each) => each.node === node && includes(each, this.atMs)).toReversed()) {
      const result = await this.fold(replay);
      if ("backup" in result || "damaged" in result) return;
    }
  }

  /** Replays all that the node's store has archived since its last backup, and says which times are missing. */
  private async forceNode(node: string): Promise<void> {
    const { atMs, reach, damaged } = this;
    const replay = this.replays.findLast((each) => each.node === node && each.fromMs <= atMs);
    if (replay === undefined) return;
    const all = filesAcrossGaps(replay, reach.runs.get(node) ?? new Map(), atMs);
    if (all === undefined) {
      const cause = "its later files are not proved to be of the same store, as after a restore or with a new disk";
      return void this.failures.set(node, `${this.reasonFor(node)}, and ${cause}`);
    }

    let files: ArchiveFile[];
    let result: Folded | FoldFailure;
    do {
      files = all.filter((file) => !damaged.has(file));
      result = await this.fold({ ...replay, files });
    } while ("damaged" in result);
    if (!("backup" in result)) return;

    const gaps = gapsIn(files, atMs).map(({ fromMs, toMs }) => `from ${instantText(fromMs)} to ${instantText(toMs)}`);
    if (gaps.length > 0)
      say(`warning: the changes of ${node} ${gaps.join(" and ")} may be missing, and deletes among them may be undone`);
  }

  private async fold(replay: Replay): Promise<Folded | FoldFailure> {
    const { node } = replay;
    const increment = join(this.temporary, `${node}.db`);
    const progress = { share: 0, text: `reading the archive of ${node}`, isStopped: false };
    using _line = new ProgressLine(() => progress);
    using _signals = onStopSignals(() => {
      progress.isStopped = true;
    });
    const onProgress = async (share: number) => {
      progress.share = share;
      await nextTurn();
      if (progress.isStopped) throw failure("stopped before the end");
    };

    rmSync(increment, { force: true });
    const result = await fold(replay, { atMs: this.atMs, increment, bucket: this.options.bucket, onProgress });
    if ("backup" in result) this.folded.set(node, result);
    else this.failures.set(node, result.reason);
    if ("damaged" in result) this.damaged.add(result.damaged);
    return result;
  }

  /** `lacking` are the missing replicas of the partitions that have too few, by the layout of the very time. */
  private inspect(): { members: string[]; lacking: string[]; hasTransactions: boolean } {
    const { bucket } = this.options;
    const present = [...this.folded.keys()];
    using opened = new DisposableStack();
    const parts = Array.from(this.folded, ([node, { backup }]) =>
      opened.adopt(new OpenPart(this.clusterFolder, node, backup), (part) => part.close()),
    );
    const coverage = withRemedy(this.clusterFolder, () => new Coverage(parts));
    const noted = parts.flatMap(({ buckets }) => buckets);
    const only = bucket === undefined ? undefined : bucketInBackup(bucket, coverage, noted);
    // The outcome of a transaction may lie in any other agreed bucket.
    const related = noted.filter(({ type }) => only?.kind.isAgreed && kindOfStoredType(type).isAgreed);
    const placements = only && new Set([only, ...related].map(({ placement }) => placement));

    const lacking = new Set<string>();
    for (const placement of placements ?? coverage.layout.owners.keys()) {
      for (let partition = 0; partition < coverage.partitions; partition++) {
        const { replicas: all, ready } = coverage.of(placement, partition);
        const replicas = all.filter((node) => !this.reach.elsewhere.includes(node));
        const readyNodes = ready.map(({ part }) => part.node);
        for (const node of lackingReplicas(replicas, present, readyNodes)) lacking.add(node);
      }
    }
    const hasTransactions = parts.some(({ part }) => part.hasHadTransactions);
    return { members: restoredMembers(parts.map(({ part }) => part)), lacking: [...lacking].sort(), hasTransactions };
  }

  private async refuseUnlessForced(lacking: readonly string[]): Promise<void> {
    const { atMs, options, reach } = this;
    const reasons = () => lacking.map((node) => `${node}: ${this.reasonFor(node)}`);
    if (reach.forksAt(atMs).length > 0) throw refusalOfForks(reach, atMs, this.undamagedPeriods(), reasons());

    const sentence = () =>
      `the archive does not reach ${instantText(atMs)}: ${reasons().join("; ") || `${this.clusterFolder} has no files`}`;
    if (options.force) {
      const warning = `warning: ${sentence()}`;
      for (const node of lacking) await this.forceNode(node);
      if (this.folded.size > 0) return say(warning);
    }

    const canBeForced = !options.force && this.replays.some(({ fromMs }) => fromMs <= atMs);
    const force = canBeForced ? "\n--force takes what is there, and says which seconds may be missing" : "";
    throw failure(`${sentence()}\n${otherTimesText(this.undamagedPeriods(), atMs)}${force}`);
  }

  private undamagedPeriods(): RestorablePeriod[] {
    const undamaged = this.reach.replays.map((replay) => this.untilDamage(replay));
    return this.reach.periods(this.options.bucket, undamaged);
  }

  private untilDamage(replay: Replay): Replay {
    const damaged = replay.files.find((file) => this.damaged.has(file));
    return damaged === undefined ? replay : { ...replay, toMs: lastCutMs(damaged.endMs - 1) };
  }

  private reasonFor(node: string): string {
    if (this.isDoubted(node)) return "it has two histories, whose folders murmur backup --list names";
    return this.failures.get(node) ?? whyNotReached(this.reach, this.replays, node, this.atMs);
  }

  private isDoubted(node: string): boolean {
    return this.reach.hasFork(node) && this.reach.forksAt(this.atMs).length > 0;
  }
}
