/**
 * The room that the archive and a node's own backups leave free on their disk, which may also be that of a store.
 */
import { bytesText } from "../../util/words.js";
import { fileSystemOf } from "../storage/disk-room.js";

/** The archive leaves free at least twice the room at which a store on the same disk would warn (disk-room.ts). */
const FREE_SHARE = 1 / 5;
const FREE_BYTES = 2 * 1024 ** 3;
/** An archive has 8,640 files a day, which can use up the inodes of a disk long before its bytes. */
const FREE_INODES = 1000;

/** Throws unless the disk of the folder has room for `bytes`, beside what must stay free. */
export function checkRoom(folder: string, bytes: number, diskReserveBytes: number): void {
  const disk = fileSystemOf(folder);
  if (disk === undefined) return;
  const neededBytes = bytes + Math.min(disk.bytes * FREE_SHARE, FREE_BYTES + 4 * diskReserveBytes);
  if (disk.freeBytes < neededBytes) throw new Error(`its disk has less than ${bytesText(neededBytes)} free`);
  if (disk.freeInodes < Math.min(disk.inodes * FREE_SHARE, FREE_INODES))
    throw new Error("its disk has few free inodes");
}
