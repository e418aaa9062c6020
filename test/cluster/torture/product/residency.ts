/**
 * Checks that the keys and values of regional buckets are in no file of a node in another datacenter.
 *
 * It knows no format, and searches the bytes of the data directories, the archive and the backups. So it also finds what
 * was deleted but is not yet overwritten, such as a delivered hint. The keys have a mark, and the values their numbers.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { TorturedCluster } from "../cluster.js";
import type { Member } from "../member.js";
import { HOME } from "./regions.js";

/** It is long enough that no hash has it by chance. */
export const MARK = "onlyathome";
const KEY_OR_VALUE = new RegExp(`${MARK}\\w*|\\{"id":(\\d+),"tag"`, "g");

export class Residency {
  private readonly values = new Set<number>();

  constructor(private readonly cluster: TorturedCluster) {}

  /** Notes the number of a document that must stay at home. */
  noteValue(id: number): void {
    this.values.add(id);
  }

  /**
   * Names a key or a value that has left its datacenter. No backup may run meanwhile, because a process that closes a
   * file loses the locks that SQLite holds on it.
   */
  leak(): string | undefined {
    return this.findAt(({ datacenter }) => datacenter !== HOME);
  }

  /** Whether the search finds anything where it must. */
  isVisibleAtHome(): boolean {
    return this.findAt(({ datacenter }) => datacenter === HOME) !== undefined;
  }

  private findAt(isSearched: (member: Member) => boolean): string | undefined {
    const { folder, members } = this.cluster;
    const copies = filesBelow(folder);
    for (const { id, datacenter, dataDir } of members.values().filter(isSearched)) {
      const isOwn = (file: string) => new RegExp(`\\b${id}\\b`).test(relative(folder, file));
      for (const file of [...filesBelow(dataDir), ...copies.filter(isOwn)]) {
        const found = this.findIn(file);
        if (found !== undefined) return `${id} in ${datacenter} has ${found} in ${file}`;
      }
    }
    return undefined;
  }

  private findIn(file: string): string | undefined {
    const text = unlessGone(() => readFileSync(file, "latin1")) ?? "";
    return text.matchAll(KEY_OR_VALUE).find(([, id]) => id === undefined || this.values.has(Number(id)))?.[0];
  }
}

function filesBelow(folder: string): string[] {
  return (unlessGone(() => readdirSync(folder, { withFileTypes: true })) ?? []).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? filesBelow(path) : entry.isFile() ? [path] : [];
  });
}

/** The nodes go on deleting and renaming files, and a spare has none. */
function unlessGone<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
