/**
 * Notices that the path of an open file no longer leads to it. Reads and writes of such a file go on without an error,
 * but the next process would not find it.
 */
import { fstatSync, statSync } from "node:fs";
import { basename } from "node:path";
import { errorCode } from "./errors.js";

type Place = "same" | "other" | "none" | "unknown";

export interface MissingFile {
  readonly name: string;
  /** Whether another file lies at its path, as when a volume was mounted over the directory. */
  readonly isReplaced: boolean;
}

export class FilePlaces {
  private readonly files: readonly { path: string; descriptor: number; hasInodes: boolean }[];

  /** Takes the descriptors of files that have just been opened, by their paths. */
  constructor(descriptors: Readonly<Record<string, number>>) {
    // Some shared folders give a path and its descriptor different inodes. There only a missing file can be noticed.
    this.files = Object.entries(descriptors).map(([path, descriptor]) => ({
      path,
      descriptor,
      hasInodes: placeOf(path, descriptor) === "same",
    }));
  }

  /** The first file that was deleted, moved or replaced. */
  missing(): MissingFile | undefined {
    for (const { path, descriptor, hasInodes } of this.files) {
      const place = placeOf(path, descriptor);
      const isReplaced = place === "other" && hasInodes;
      if (isReplaced || place === "none") return { name: basename(path), isReplaced };
    }
    return undefined;
  }
}

function placeOf(path: string, descriptor: number): Place {
  try {
    const named = statSync(path, { bigint: true });
    const open = fstatSync(descriptor, { bigint: true });
    return named.ino === open.ino && named.dev === open.dev ? "same" : "other";
  } catch (error) {
    // A folder that this user may not read any more, or a failing device, says nothing about the file.
    return /^(ENOENT|ENOTDIR|ESTALE)$/.test(errorCode(error)) ? "none" : "unknown";
  }
}
