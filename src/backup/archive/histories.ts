/**
 * Finds the times for which a node's folder has two histories, as when a restored copy has run beside its original.
 *
 * Such a copy has the name, the id and the members of the original. But a node has only one store at a time, so two runs
 * that overlap and were written by different stores cannot both be its past. A run spans its orderly stops.
 */
import { ARCHIVE_STEP_MS, lastCutMs, nextCutMs } from "../../core/config/archive.js";
import { type ArchiveFile, type Runs, readFile, startOf } from "./files.js";
import { originOf } from "./gaps.js";
import type { Period, Replay } from "./reach.js";

/** All that one store has written into a node's folder. */
export interface History extends Period {
  readonly runs: readonly string[];
  /** For each run, the time in which it has certainly existed. */
  readonly spans: readonly Period[];
  readonly clusterId: string | undefined;
  /** Where the store has a usable backup: in the folder that the user has named, only in the archive, or nowhere. */
  readonly backups: "named" | "own" | "none";
}

/** All times of the `later` history are doubtful, also those after the end of the other: a copy may outlive its original. */
export interface Fork {
  readonly nodeFolder: string;
  readonly earlier: History;
  readonly later: History;
}

type Relation = "one after the other" | "other clusters" | "one is named" | "fork";

/** A node can write so many files before it has compared its clock with the others. A wrong clock then ends the run. */
const UNCHECKED_FILES_MAX = 2;

export function relationOf(first: History, second: History): Relation {
  if (!first.spans.some((span) => second.spans.some((other) => overlap(span, other)))) return "one after the other";
  const haveIds = first.clusterId !== undefined && second.clusterId !== undefined;
  if (haveIds && first.clusterId !== second.clusterId) return "other clusters";
  const backups = [first.backups, second.backups];
  return backups.includes("named") && backups.includes("none") ? "one is named" : "fork";
}

/** `replays` are those of this node, and `namedDir` is the folder of `murmur backup` that the user has named. */
export function forksIn(nodeFolder: string, runs: Runs, replays: readonly Replay[], namedDir?: string): Fork[] {
  // The names of the files show that most folders need no closer look.
  const written = [...runs.values()].filter((files) => files.length > 0);
  if (!mayOverlap(written)) return [];

  const byStore = Map.groupBy(written, (files) => originOf(nodeFolder, files)?.identity ?? runOf(files));
  const histories = [...byStore.values()].map((each) => historyOf(nodeFolder, each, replays, namedDir));
  return histories.flatMap((later, index) => {
    const earlier = histories.slice(0, index).find((each) => relationOf(each, later) === "fork");
    return earlier === undefined ? [] : { nodeFolder, earlier, later };
  });
}

/** The last file before an orderly stop ends at the next cut, so a successor may begin up to one step before that. */
function overlap(first: Period, second: Period): boolean {
  return Math.min(first.toMs, second.toMs) - Math.max(first.fromMs, second.fromMs) > ARCHIVE_STEP_MS;
}

function mayOverlap(written: readonly (readonly ArchiveFile[])[]): boolean {
  let endMs = 0;
  for (const files of written) {
    if (endMs - startOf(runOf(files)) > ARCHIVE_STEP_MS) return true;
    endMs = Math.max(endMs, endOf(files));
  }
  return false;
}

function historyOf(
  nodeFolder: string,
  written: readonly (readonly ArchiveFile[])[],
  replays: readonly Replay[],
  namedDir: string | undefined,
): History {
  const runs = written.map(runOf);
  const own = replays.filter(({ files }) => runs.includes(runOf(files)));
  const place = own.some(({ dir }) => dir === namedDir) ? "named" : "own";
  return {
    fromMs: nextCutMs(startOf(runs[0] as string)),
    toMs: lastCutMs(Math.max(...written.map(endOf))),
    runs,
    spans: written.flatMap((files) => certainSpanOf(nodeFolder, files) ?? []),
    clusterId: own.at(-1)?.clusterId,
    backups: own.length === 0 ? "none" : place,
  };
}

/** The span of a run, without what a wrong clock may have added at its ends. */
function certainSpanOf(nodeFolder: string, files: readonly ArchiveFile[]): Period | undefined {
  const first = firstTimelyFile(nodeFolder, files);
  const last = firstTimelyFile(nodeFolder, files.toReversed());
  if (first === undefined || last === undefined) return undefined;
  const startMs = Math.max(startOf(first.run), first.endMs - (first.number + 1) * ARCHIVE_STEP_MS);
  return { fromMs: startMs + first.skewMs, toMs: last.endMs - last.skewMs };
}

/** The first of these files whose time can be believed, and by how much it may be off. */
function firstTimelyFile(
  nodeFolder: string,
  files: readonly ArchiveFile[],
): (ArchiveFile & { readonly skewMs: number }) | undefined {
  for (const file of files.slice(0, UNCHECKED_FILES_MAX)) {
    try {
      const { skewMs } = readFile(nodeFolder, file).header;
      if (skewMs !== null && skewMs < ARCHIVE_STEP_MS) return { ...file, skewMs };
    } catch {
      // A damaged file proves nothing, but the next one may.
    }
  }
  // No file knows its skew while a member is away.
  const file = files[UNCHECKED_FILES_MAX];
  return file && { ...file, skewMs: 0 };
}

function runOf(files: readonly ArchiveFile[]): string {
  return (files[0] as ArchiveFile).run;
}

function endOf(files: readonly ArchiveFile[]): number {
  return (files.at(-1) as ArchiveFile).endMs;
}
