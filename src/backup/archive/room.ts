/**
 * The room that the archive and a node's own backups leave free on their disk, which may also be that of a store.
 */
import { statSync } from "node:fs";
import { fileSystemOf } from "../../machine/storage/disk-room.js";
import { bytesText } from "../../util/words.js";
import { pathOf, type Runs } from "./files.js";

/** The archive leaves free at least twice the room at which a store on the same disk would warn (disk-room.ts). */
const FREE_SHARE = 1 / 5;
const FREE_BYTES = 2 * 1024 ** 3;
/** An archive has 8,640 files a day, which can use up the inodes of a disk long before its bytes. */
const FREE_INODES = 1000;
/** The size of more files than this is estimated from a sample, because each costs a round trip on a remote volume. */
const FILES_MEASURED = 256;

/** The bytes that must stay free on a disk of this size. */
export function reserveOf(diskBytes: number, diskReserveBytes: number): number {
  return Math.min(Math.ceil(diskBytes * FREE_SHARE), FREE_BYTES + 4 * diskReserveBytes);
}

/** Throws unless the disk of the folder has room for `bytes`, beside what must stay free. */
export function checkRoom(folder: string, bytes: number, diskReserveBytes: number): void {
  const disk = fileSystemOf(folder);
  if (disk === undefined) return;
  const neededBytes = bytes + reserveOf(disk.bytes, diskReserveBytes);
  if (disk.freeBytes < neededBytes) throw new Error(`its disk has less than ${bytesText(neededBytes)} free`);
  if (disk.freeInodes < Math.min(disk.inodes * FREE_SHARE, FREE_INODES))
    throw new Error("its disk has few free inodes");
}

/** About the size of the files that end after `fromMs`, and not after `toMs`. */
export function archivedBytes(nodeFolder: string, runs: Runs, fromMs: number, toMs = Number.POSITIVE_INFINITY): number {
  const files = [...runs.values()].flat().filter(({ endMs }) => endMs > fromMs && endMs <= toMs);
  const stride = Math.ceil(files.length / FILES_MEASURED);
  // A choice by number keeps the sample, and so the estimate, steady from one minute to the next.
  const sample = files.filter(({ number }) => number % stride === 0);
  const bytes = sample.reduce((sum, file) => sum + sizeOf(pathOf(nodeFolder, file)), 0);
  return Math.round((bytes * files.length) / Math.max(1, sample.length));
}

export function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
