/** The files of a store: their size, and whether the operating system has them in its page cache. */
import { spawnSync } from "node:child_process";
import { closeSync, fdatasyncSync, fstatSync, openSync, readdirSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Closable } from "../shared/closing.js";

/** Only the dd of GNU can drop single files from the cache. That needs no root, and leaves other programs alone. */
export function canEvict(): boolean {
  return drop(import.meta.filename);
}

export function evict(folders: readonly string[]): void {
  eachFile(folders, (file, path) => {
    // Pages that are not written yet would stay.
    fdatasyncSync(file);
    drop(path);
  });
}

/** Evicts the files every second, so that a store is as cold as one that is far larger than the memory. */
export function keepEvicting(folders: readonly string[]): Closable {
  const timer = setInterval(() => evict(folders), 1000);
  return { close: async () => clearInterval(timer) };
}

/**
 * Reads the files from their ends. Read forwards, Linux caches a file in large pieces, and a checkpoint then dirties a
 * whole piece for each page. A running node has read its pages one by one.
 */
export function warm(folders: readonly string[]): void {
  const part = Buffer.allocUnsafe(2 ** 18);
  eachFile(folders, (file) => {
    for (let index = Math.floor(fstatSync(file).size / part.length); index >= 0; index--)
      readSync(file, part, 0, part.length, index * part.length);
  });
}

export function bytesIn(folder: string): number {
  return filesIn(folder).reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
}

function drop(path: string): boolean {
  return spawnSync("dd", [`if=${path}`, "iflag=nocache", "count=0"], { stdio: "ignore" }).status === 0;
}

function eachFile(folders: readonly string[], use: (file: number, path: string) => void): void {
  for (const path of folders.flatMap(filesIn)) {
    try {
      const file = openSync(path, "r");
      use(file, path);
      closeSync(file);
    } catch (error) {
      // Cassandra deletes files that it has merged.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
}

function filesIn(folder: string): string[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      return entry.isDirectory() ? filesIn(path) : entry.isFile() ? path : [];
    });
  } catch (error) {
    // A node makes its folder when it starts, and a backup renames its own at its end.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}
