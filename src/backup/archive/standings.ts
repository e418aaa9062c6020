/**
 * Finds the files of a run at which the node's layout or readiness has changed.
 *
 * A week has 60,000 files and few such changes, so a binary search reads only some headers. It misses a change that is
 * taken back later, such as a short time without readiness. The restore itself reads all, and does not rely on this.
 */
import { type ArchiveFile, type Header, readFile } from "./files.js";

/** A file, and what its header says of the node from then on. */
export type StandingChange = ArchiveFile & Pick<Header, "standing" | "replicaSets">;

/** The first of the files, and each one whose standing differs from that of the file before it. */
export function standingChangesIn(nodeFolder: string, files: readonly ArchiveFile[]): StandingChange[] {
  const read = (index: number): Probe => {
    const file = files[index] as ArchiveFile;
    try {
      const { standing, replicaSets } = readFile(nodeFolder, file).header;
      return { index, change: { ...file, standing, replicaSets } };
    } catch {
      // A replay names the damaged file, if it needs it.
      return { index, change: file };
    }
  };

  const changesBetween = (first: Probe, last: Probe): StandingChange[] => {
    if (JSON.stringify(first.change.standing) === JSON.stringify(last.change.standing)) return [];
    if (last.index === first.index + 1) return [last.change];
    const middle = read(Math.floor((first.index + last.index) / 2));
    return [...changesBetween(first, middle), ...changesBetween(middle, last)];
  };

  if (files.length === 0) return [];
  const first = read(0);
  return [first.change, ...changesBetween(first, read(files.length - 1))];
}

interface Probe {
  readonly index: number;
  readonly change: StandingChange;
}
