/**
 * The files that `--force` replays over a backup: those of its run, and those of the later runs of the same store.
 *
 * Each file has a mark with the identity of its store (storage/files.ts), which a restore or a new disk changes. The
 * records of another store say nothing of what the first one had, so the two are never combined.
 */
import { lastCutMs } from "../../core/config/archive.js";
import { isUniqueIdentity } from "../../machine/storage/files.js";
import { withBackup } from "../backup-entries.js";
import { filesOf, type NodeBackup } from "../backup-folder.js";
import { type ArchiveFile, identityIn, type Mark, markedIdentityOf, type Runs, readFile, startOf } from "./files.js";
import type { Replay } from "./reach.js";

/** The changes between these two instants may be missing. */
export interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A mark lies in its own file, unless its commit was late. */
const FILES_SEARCHED_MAX = 3;

/** The files until `atMs`, or undefined if the node has gone on before then with a store that may be another. */
export function filesAcrossGaps(replay: Replay, runs: Runs, atMs: number): ArchiveFile[] | undefined {
  const { node, dir, backup, nodeFolder } = replay;
  const identity = withBackup(filesOf(dir, node, backup.nodes[node] as NodeBackup), markedIdentityOf);
  const mark = replay.files[0] as Mark;
  let files = (runs.get(mark.run) ?? []).filter(({ number }) => number >= mark.number);

  for (const [run, later] of runs) {
    if (startOf(run) <= startOf(mark.run) || startOf(run) >= atMs || later.length === 0) continue;
    const origin = originOf(nodeFolder, later);
    if (identity === undefined || origin?.identity !== identity || !isUniqueIdentity(identity)) return undefined;

    // A store that has lost its last writes, as in a power loss, goes on from an earlier mark.
    const { follows } = origin;
    if (follows !== undefined) files = files.filter((file) => !isLater(file, follows));
    // The backup itself may then have changes that the store has lost.
    if (files.length < 2) return undefined;
    files = files.concat(later);
  }
  return files.filter(({ endMs }) => endMs <= atMs);
}

/** The times until `atMs` that these files do not cover. */
export function gapsIn(files: readonly ArchiveFile[], atMs: number): Gap[] {
  return files.flatMap(({ run, number, endMs }, index) => {
    const next = files[index + 1];
    if (next === undefined) return endMs < atMs ? { fromMs: endMs, toMs: atMs } : [];
    if (next.run === run && next.number === number + 1) return [];
    const toMs = next.number === 0 ? startOf(next.run) : next.endMs;
    // The last file before an orderly stop ends at the next cut, which may lie after the restart.
    return { fromMs: toMs > endMs ? endMs : lastCutMs(toMs), toMs };
  });
}

function isLater(file: Mark, mark: Mark): boolean {
  return file.run === mark.run ? file.number > mark.number : startOf(file.run) > startOf(mark.run);
}

/** Which store has written a run, and where that store stood before. */
export function originOf(nodeFolder: string, files: readonly ArchiveFile[]): Origin | undefined {
  let follows: Mark | undefined;
  for (const file of files.slice(0, FILES_SEARCHED_MAX)) {
    try {
      const { header, records } = readFile(nodeFolder, file);
      follows ??= header.follows;
      for (const record of records) {
        const identity = identityIn(record);
        if (identity !== undefined) return { identity, follows };
      }
    } catch {
      // A damaged file proves nothing, but the next one may.
    }
  }
  return undefined;
}

interface Origin {
  readonly identity: string;
  readonly follows: Mark | undefined;
}
