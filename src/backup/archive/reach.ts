/**
 * Which times the backups and the archive reach together, as far as the names of the archive's files and a few of their
 * headers tell.
 */

import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { clusterIdOf } from "../../core/cluster-log/founding.js";
import { ARCHIVE_STEP_MS, lastCutMs, nextCutMs } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import { messageOf } from "../../util/text.js";
import { type Backup, filesOf, type NodeBackup } from "../backup-folder.js";
import { type Part, readPart } from "../backup-parts.js";
import { type ArchiveFile, filesSince, type Mark, namesIn, type ReplicaSets, type Runs, runsIn } from "./files.js";
import { type Fork, forksIn } from "./histories.js";
import { type Series, seriesIn } from "./series.js";
import { type StandingChange, standingChangesIn } from "./standings.js";

/** `latest` may leave out so much of the later files: the nodes of a cluster that is lost do not all end at once. */
export const LEFT_OUT_MS_MAX: number = 6 * ARCHIVE_STEP_MS;

/** The cuts from the first to the last, both included. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface RestorablePeriod extends Period {
  /** It is undefined if the backups are from before the cluster had its log. */
  readonly clusterId: string | undefined;
}

/** One node's backup, and the files that follow it without a gap. */
export interface Replay extends Period {
  readonly node: NodeId;
  /** The folder of the backup. */
  readonly dir: string;
  readonly backup: Backup;
  readonly part: Part;
  readonly clusterId: string | undefined;
  readonly nodeFolder: string;
  readonly files: readonly ArchiveFile[];
  /** These are of the whole run. */
  readonly standings: readonly StandingChange[];
}

/** A backup that cannot be used, and a sentence that says why. */
export interface BrokenBackup {
  readonly node: NodeId;
  readonly reason: string;
  /** Whether the node has no later backup in the same place. */
  readonly isNewest: boolean;
}

/** What the backups and the archive of a cluster have. `replays` and `runs` lack the later history of each fork. */
export class Reach {
  /** In the order of their backups. */
  readonly replays: readonly Replay[];
  readonly broken: BrokenBackup[] = [];
  /** The backups that the nodes have made of themselves. */
  readonly ownSeries: readonly Series[];
  readonly runs: ReadonlyMap<NodeId, Runs>;
  readonly forks: readonly Fork[];
  /** The cluster of each run in the folder, if a backup tells it. */
  readonly clusterIds: ReadonlyMap<string, string>;
  readonly nodeFolders: ReadonlyMap<NodeId, string>;
  /** The nodes of datacenters that restore from folders of their own. They do not count among the replicas here. */
  elsewhere: readonly NodeId[] = [];
  private readonly allRuns: ReadonlyMap<NodeId, Runs>;
  private readonly standings = new Map<string, StandingChange[]>();

  /**
   * `clusterFolders` have a folder for each node. `named` is a folder of `murmur backup`. With `onlyId`, other clusters of
   * the same name are left out.
   */
  constructor(
    private readonly clusterFolders: readonly string[],
    named?: Series,
    onlyId?: string,
  ) {
    this.nodeFolders = nodeFoldersIn(clusterFolders);
    const nodes = [...this.nodeFolders.keys()].sort();
    this.allRuns = new Map(nodes.map((node) => [node, runsIn(this.folderOf(node))]));
    this.ownSeries = nodes.flatMap((node) =>
      seriesIn(this.folderOf(node), (reason) => this.broken.push({ node, reason, isNewest: false })),
    );

    const places = [this.ownSeries, named === undefined ? [] : [named]];
    this.broken.push(...places.flatMap(incompleteBackupsIn));
    const replays = places.flat().flatMap(({ dir, backups }) => backups.flatMap((each) => this.replaysOf(dir, each)));
    replays.sort((a, b) => a.backup.time.localeCompare(b.backup.time));
    // A new cluster may change its first log, and so its id, within a run. The later id holds for the whole run.
    const runOf = ({ files }: Replay) => (files[0] as Mark).run;
    this.clusterIds = new Map(replays.flatMap((each) => (each.clusterId ? [[runOf(each), each.clusterId]] : [])));
    const identified = replays.map((replay) => ({ ...replay, clusterId: this.clusterIds.get(runOf(replay)) }));

    const isWanted = (run: string) => onlyId === undefined || (this.clusterIds.get(run) ?? onlyId) === onlyId;
    this.forks = [...this.runsWhere(isWanted)].flatMap(([node, runs]) => {
      const own = identified.filter((replay) => replay.node === node);
      return forksIn(this.folderOf(node), runs, own, named?.dir);
    });
    const isUsed = (run: string) => isWanted(run) && !this.forks.some(({ later }) => later.runs.includes(run));
    this.runs = this.runsWhere(isUsed);
    this.replays = identified.filter((replay) => isUsed(runOf(replay)));
  }

  /** The folders of the cluster, as messages name them. */
  get clusterFolder(): string {
    return this.clusterFolders.join(" and ");
  }

  get clusterName(): string {
    return basename(this.clusterFolders[0] ?? "");
  }

  folderOf(node: NodeId): string {
    return this.nodeFolders.get(node) as string;
  }

  /** The periods in which a bucket can be restored, or all buckets. The one that ends first comes first. */
  periods(bucket?: string, replays: readonly Replay[] = this.replays): RestorablePeriod[] {
    const wanted = { bucket, elsewhere: this.elsewhere };
    let periods = periodsOf(replays, wanted);
    for (const { later } of this.forks) periods = periods.flatMap((period) => without(period, later));
    if (this.forks.length > 0) {
      const ofOthers = periodsOf(
        replays.filter(({ node }) => !this.hasFork(node)),
        wanted,
      );
      const covered = this.forks.flatMap(({ later }) => ofOthers.flatMap((period) => within(period, later)));
      periods = joined([...periods, ...covered]);
    }
    return periods.sort((a, b) => a.toMs - b.toMs);
  }

  /** The forks that make a time doubtful. Only the nodes without any fork can then be used. */
  forksAt(atMs: number): Fork[] {
    return this.forks.filter(({ later }) => includes(later, atMs));
  }

  hasFork(node: NodeId): boolean {
    return this.forks.some(({ nodeFolder }) => basename(nodeFolder) === node);
  }

  /** The forks that go on after the last restorable time, but for those that the other nodes cover nearly to their end. */
  forksBeyond(lastMs: number): Fork[] {
    return this.forks.filter(({ later }) => later.toMs > lastMs + (includes(later, lastMs) ? LEFT_OUT_MS_MAX : 0));
  }

  /** Whether a node has written a file for this cut, in any of its histories. */
  hasFileAt(node: NodeId, atMs: number): boolean {
    return this.filesOf(node).some(({ endMs }) => endMs === atMs);
  }

  /** Whether a node has written a file for this cut, or an earlier file. */
  hasFileUpTo(node: NodeId, atMs: number): boolean {
    return this.filesOf(node).some(({ endMs }) => endMs <= atMs);
  }

  private filesOf(node: NodeId): ArchiveFile[] {
    const runs = (this.hasFork(node) ? this.allRuns : this.runs).get(node);
    return [...(runs?.values() ?? [])].flat();
  }

  /** The last cut that any file of a node reaches, or 0. */
  lastFileMs(node: NodeId): number {
    return lastCutIn([this.runs.get(node) ?? new Map()]);
  }

  /** The same for all nodes. */
  get lastFileOfAllMs(): number {
    return lastCutIn(this.runs.values());
  }

  /** The same for the whole folder, with the runs that are left out. */
  get endMs(): number {
    return lastCutIn(this.allRuns.values());
  }

  endOfClusterMs(clusterId: string): number {
    return lastCutIn(this.runsWhere((run) => this.clusterIds.get(run) === clusterId).values());
  }

  private runsWhere(isKept: (run: string) => boolean): Map<NodeId, Runs> {
    return new Map([...this.allRuns].map(([node, runs]) => [node, new Map([...runs].filter(([run]) => isKept(run)))]));
  }

  private replaysOf(dir: string, backup: Backup): Replay[] {
    return Object.entries(backup.nodes).flatMap(([node, stored]) => {
      const runs = this.allRuns.get(node);
      const files = stored.mark === undefined || runs === undefined ? [] : filesSince(stored.mark, runs);
      // The backup may have changes up to the next mark, which lies in the second file.
      const [second, last] = [files[1], files.at(-1)];
      if (second === undefined || last === undefined || missingFileOf(dir, node, stored) !== undefined) return [];

      const part = this.partOf(node, backup.time, filesOf(dir, node, stored));
      if (part === undefined) return [];
      const clusterId = part.record && clusterIdOf(part.record.state);
      const nodeFolder = this.folderOf(node);
      const period = { fromMs: firstCutWith(second), toMs: lastCutMs(last.endMs) };
      return {
        node,
        dir,
        backup,
        part,
        clusterId,
        nodeFolder,
        files,
        standings: this.standingsOf(node, last),
        ...period,
      };
    });
  }

  /** A backup that cannot be read reaches no time. An earlier one of the same run takes its place. */
  private partOf(node: NodeId, time: string, files: readonly string[]): Part | undefined {
    try {
      return readPart(node, time, files);
    } catch (error) {
      this.broken.push({
        node,
        reason: `the backup ${time} of ${node} is damaged: ${messageOf(error)}`,
        isNewest: false,
      });
      return undefined;
    }
  }

  private standingsOf(node: NodeId, { run }: Mark): StandingChange[] {
    const name = `${node}/${run}`;
    const changes =
      this.standings.get(name) ?? standingChangesIn(this.folderOf(node), this.allRuns.get(node)?.get(run) ?? []);
    this.standings.set(name, changes);
    return changes;
  }
}

/** A node that has been given another folder is in several. That with its latest file counts. */
function nodeFoldersIn(clusterFolders: readonly string[]): Map<NodeId, string> {
  const endOf = (nodeFolder: string) => lastCutIn([runsIn(nodeFolder)]);
  const found = new Map<NodeId, string>();
  for (const clusterFolder of clusterFolders) {
    for (const node of namesIn(clusterFolder)) {
      const [known, folder] = [found.get(node), join(clusterFolder, node)];
      if (known === undefined || endOf(folder) > endOf(known)) found.set(node, folder);
    }
  }
  return found;
}

function lastCutIn(runsOfNodes: Iterable<Runs>): number {
  const lastFiles = [...runsOfNodes].flatMap((runs) => [...runs.values()].flatMap((files) => files.slice(-1)));
  return Math.max(0, ...lastFiles.map(({ endMs }) => lastCutMs(endMs)));
}

/** What is left of a period before and after another one. */
function without(period: RestorablePeriod, other: Period): RestorablePeriod[] {
  const before = { ...period, toMs: Math.min(period.toMs, other.fromMs - ARCHIVE_STEP_MS) };
  const after = { ...period, fromMs: Math.max(period.fromMs, other.toMs + ARCHIVE_STEP_MS) };
  return [before, after].filter(({ fromMs, toMs }) => fromMs <= toMs);
}

/** What a period has in common with another one. */
function within(period: RestorablePeriod, other: Period): RestorablePeriod[] {
  const fromMs = Math.max(period.fromMs, other.fromMs);
  const toMs = Math.min(period.toMs, other.toMs);
  return fromMs <= toMs ? [{ ...period, fromMs, toMs }] : [];
}

/** Joins the periods of a cluster that overlap, or have no cut between them. */
function joined(periods: readonly RestorablePeriod[]): RestorablePeriod[] {
  const result: RestorablePeriod[] = [];
  for (const period of periods.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const index = result.findLastIndex(({ clusterId }) => clusterId === period.clusterId);
    const last = result[index];
    if (last === undefined || last.toMs + ARCHIVE_STEP_MS < period.fromMs) result.push(period);
    else result[index] = { ...last, toMs: Math.max(last.toMs, period.toMs) };
  }
  return result;
}

/** Names each missing file once, with the newest backup that needs it. */
export function incompleteBackupsIn(series: readonly Series[]): BrokenBackup[] {
  const all = series.flatMap(({ dir, backups }) =>
    backups.flatMap(({ time, nodes }) => Object.entries(nodes).map(([node, stored]) => ({ dir, time, node, stored }))),
  );
  const newest = new Map(all.map((each) => [each.node, each]));
  const byFile = new Map<string, BrokenBackup>();
  for (const each of all) {
    const { dir, time, node, stored } = each;
    const file = missingFileOf(dir, node, stored);
    const reason = `the backup ${time} of ${node} needs ${file}, which is missing`;
    if (file !== undefined) byFile.set(file, { node, reason, isNewest: newest.get(node) === each });
  }
  return [...byFile.values()];
}

function missingFileOf(dir: string, node: NodeId, stored: NodeBackup): string | undefined {
  return filesOf(dir, node, stored).find((file) => !existsSync(file));
}

/** The first cut for which a file is replayed. */
function firstCutWith({ endMs }: ArchiveFile): number {
  return nextCutMs(endMs - 1);
}

export function includes({ fromMs, toMs }: Period, atMs: number): boolean {
  return fromMs <= atMs && atMs <= toMs;
}

export function clusterIdsOf(found: readonly { readonly clusterId: string | undefined }[]): string[] {
  return [...new Set(found.flatMap(({ clusterId }) => clusterId ?? []))];
}

/** The replays that may be of this cluster. */
export function replaysOfCluster(replays: readonly Replay[], clusterId: string | undefined): Replay[] {
  return replays.filter((replay) => (replay.clusterId ?? clusterId) === clusterId);
}

/**
 * The replicas of a partition without which a write at QUORUM may be missing. There are none if every quorum has a node
 * that is `ready`. If no replica is absent, the result has all that the cluster itself had.
 */
export function lackingReplicas(
  replicas: readonly NodeId[],
  present: readonly NodeId[],
  ready: readonly NodeId[],
): NodeId[] {
  const meetsEveryQuorum = 2 * replicas.filter((node) => ready.includes(node)).length >= replicas.length;
  return meetsEveryQuorum ? [] : replicas.filter((node) => !present.includes(node));
}

/** One bucket or all, and the nodes that do not count. */
interface Wanted {
  readonly bucket: string | undefined;
  readonly elsewhere: readonly NodeId[];
}

/** The periods that enough replicas reach. */
function periodsOf(replays: readonly Replay[], wanted: Wanted): RestorablePeriod[] {
  const ids = clusterIdsOf(replays);
  return (ids.length === 0 ? [undefined] : ids).flatMap((clusterId) =>
    periodsOfCluster(replaysOfCluster(replays, clusterId), wanted).map((period) => ({ ...period, clusterId })),
  );
}

function periodsOfCluster(replays: readonly Replay[], wanted: Wanted): Period[] {
  const edgesOf = ({ fromMs, toMs, standings }: Replay) => [
    fromMs,
    toMs + ARCHIVE_STEP_MS,
    ...standings.map(firstCutWith),
  ];
  const edges = [...new Set(replays.flatMap(edgesOf))].sort((a, b) => a - b);
  const periods: Period[] = [];
  for (const [index, edgeMs] of edges.entries()) {
    if (!isRestorable(replays, edgeMs, wanted)) continue;
    const continued = periods.at(-1)?.toMs === edgeMs - ARCHIVE_STEP_MS ? periods.pop() : undefined;
    periods.push({ fromMs: continued?.fromMs ?? edgeMs, toMs: (edges[index + 1] as number) - ARCHIVE_STEP_MS });
  }
  return periods;
}

function isRestorable(replays: readonly Replay[], atMs: number, { bucket, elsewhere }: Wanted): boolean {
  const reaching = replays.filter((replay) => includes(replay, atMs));
  const present = reaching.map(({ node }) => node);
  const ready = reaching.flatMap((replay) =>
    changesUntil(replay, atMs).at(-1)?.standing?.isReady === false ? [] : replay.node,
  );

  const layouts = reaching.flatMap((replay) => layoutAt(replay, atMs) ?? []);
  const layout = layouts.sort((a, b) => a.version - b.version || a.owners.length - b.owners.length).at(-1);
  const partitions = layout?.owners.filter((_, placement) => mayHave(placement, bucket, reaching.at(-1)?.part)).flat();
  const here = partitions?.map((replicas) => replicas.filter((node) => !elsewhere.includes(node)));
  return here?.every((replicas) => lackingReplicas(replicas, present, ready).length === 0) ?? false;
}

/** A bucket that the backup does not know has the default placement, or one that was added since. */
function mayHave(placement: number, bucket: string | undefined, part: Part | undefined): boolean {
  const buckets = part?.record?.state.buckets;
  if (bucket === undefined || buckets === undefined) return true;
  const known = buckets.get(bucket);
  if (known !== undefined) return placement === known.placement;
  return placement === buckets.get("")?.placement || placement >= (part?.layout?.owners.length ?? 0);
}

function changesUntil({ standings }: Replay, atMs: number): StandingChange[] {
  return standings.filter(({ endMs }) => endMs <= atMs);
}

/** The layout of the backup, unless a file since then has a later one. */
export function layoutAt(replay: Replay, atMs: number): ReplicaSets | undefined {
  const firstNumber = replay.files[0]?.number ?? 0;
  const change = changesUntil(replay, atMs).findLast(({ number, replicaSets }) => replicaSets && number >= firstNumber);
  return change?.replicaSets ?? replay.part.layout;
}
