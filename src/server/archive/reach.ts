/**
 * Which times the backups and the archive reach together, as far as the names of the archive's files tell.
 */
import { join } from "node:path";
import { ARCHIVE_STEP_MS, lastCutMs, nextCutMs } from "../../core/config/archive.js";
import type { NodeId } from "../../core/ports.js";
import { type Backup, filesOf, type NodeBackup } from "../storage/backup-folder.js";
import { type Part, readPart } from "../storage/backup-parts.js";
import { type ArchiveFile, runsIn } from "./files.js";

/** The cuts from the first to the last, both included. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** One node's backup, and the files that follow it without a gap. */
export interface Replay extends Period {
  readonly node: NodeId;
  readonly backup: Backup;
  readonly part: Part;
  readonly nodeFolder: string;
  readonly files: readonly ArchiveFile[];
}

/** The replays in the order of their backups. `clusterFolder` has a folder for each node. */
export function replaysOf(dir: string, backups: readonly Backup[], clusterFolder: string): Replay[] {
  const runs = new Map<NodeId, ReturnType<typeof runsIn>>();
  const replayOf = (backup: Backup, node: NodeId, { mark, chain }: NodeBackup): Replay[] => {
    if (mark === undefined) return [];
    const nodeFolder = join(clusterFolder, node);
    if (!runs.has(node)) runs.set(node, runsIn(nodeFolder));
    const since = (runs.get(node)?.get(mark.run) ?? []).filter(({ number }) => number >= mark.number);
    const files = since.filter(({ number }, index) => number === mark.number + index);

    // The backup may have changes up to the next mark, which lies in the second file.
    const [second, last] = [files[1], files.at(-1)];
    if (second === undefined || last === undefined) return [];
    const period = { fromMs: nextCutMs(second.endMs - 1), toMs: lastCutMs(last.endMs) };
    try {
      const part = readPart(node, backup.time, filesOf(dir, node, { chain }));
      return [{ node, backup, part, nodeFolder, files, ...period }];
    } catch {
      // A backup that cannot be read reaches no time. An earlier one of the same run takes its place.
      return [];
    }
  };
  return backups.flatMap((backup) => Object.entries(backup.nodes).flatMap((entry) => replayOf(backup, ...entry)));
}

export function includes({ fromMs, toMs }: Period, atMs: number): boolean {
  return fromMs <= atMs && atMs <= toMs;
}

/** Whether every quorum of the replicas has one of these nodes, so that they have each write at QUORUM. */
export function meetsEveryQuorum(replicas: readonly NodeId[], nodes: readonly NodeId[]): boolean {
  return 2 * replicas.filter((node) => nodes.includes(node)).length >= replicas.length;
}

/** The periods that enough replicas of a bucket reach, or of all buckets, by the layouts of the backups. */
export function periodsOf(replays: readonly Replay[], bucket?: string): Period[] {
  const edges = [...new Set(replays.flatMap(({ fromMs, toMs }) => [fromMs, toMs + ARCHIVE_STEP_MS]))];
  const periods: Period[] = [];
  for (const [index, edgeMs] of edges.sort((a, b) => a - b).entries()) {
    const reaching = replays.filter((replay) => includes(replay, edgeMs));
    const nodes = [...new Set(reaching.map(({ node }) => node))];
    const { layout, record } = reaching.at(-1)?.part ?? {};
    const buckets = record?.state.buckets;
    const only = bucket === undefined ? undefined : (buckets?.get(bucket) ?? buckets?.get(""))?.placement;
    const partitions = layout?.owners.filter((_, placement) => placement === (only ?? placement)).flat();
    if (!partitions?.every((replicas) => meetsEveryQuorum(replicas, nodes))) continue;

    const continued = periods.at(-1)?.toMs === edgeMs - ARCHIVE_STEP_MS ? periods.pop() : undefined;
    periods.push({ fromMs: continued?.fromMs ?? edgeMs, toMs: (edges[index + 1] as number) - ARCHIVE_STEP_MS });
  }
  return periods;
}
