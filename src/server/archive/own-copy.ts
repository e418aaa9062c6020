/**
 * Makes one backup of a node into the node's archive, if there is room for it.
 *
 * It takes no hold on transactions, so its backups serve only as bases of the archive, whose cuts keep transactions whole.
 */
import { existsSync, mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { NodeId } from "../../core/ports.js";
import { type BackedUpFile, NewBackup, timeOfMs } from "../storage/backup-folder.js";
import { backupFormatOf, readPart } from "../storage/backup-parts.js";
import { type JobResult, Snapshots } from "../storage/backup-threads.js";
import { fileSystemOf } from "../storage/disk-room.js";
import { lockDirectory } from "../storage/open.js";
import { pathOf, runsIn } from "./files.js";
import { checkRoom } from "./room.js";
import { backupsFolderOf, OwnBackups, removeUnfinished } from "./series.js";

export interface CopyOrder {
  readonly cluster: string;
  readonly clusterId: string;
  readonly node: NodeId;
  readonly dataDir: string;
  readonly root: string;
  readonly nodeFolder: string;
  readonly keepMs: number;
  readonly diskReserveBytes: number;
  readonly file: BackedUpFile;
  /** The node's wall clock. */
  readonly nowMs: number;
}

const DAY_MS = 86_400_000;
const WATCH_EVERY_MS = 500;

/** After a failure the thread may still be copying, so the process must end then. */
export async function backUp(order: CopyOrder): Promise<void> {
  const { nodeFolder, dataDir, diskReserveBytes } = order;
  const folder = backupsFolderOf(nodeFolder);
  // This fails if the node's folder is missing, so that nothing is written beneath a mount point.
  if (!existsSync(folder)) mkdirSync(folder, { mode: 0o700 });
  // The copy of a node that was killed may not have ended yet.
  const lock = lockDirectory(folder);

  try {
    removeUnfinished(nodeFolder);
    const dayBytes = archivedBytesSince(order.nowMs - DAY_MS, nodeFolder);
    // An increment can be as large as a full backup.
    const storeBytes = sizeOf(join(dataDir, "store.db")) + sizeOf(join(dataDir, "store.db-wal"));
    checkRoom(nodeFolder, storeBytes + dayBytes, diskReserveBytes);
    checkRoomOfStore(order);

    await copy(order, () => {
      // Other nodes may fill the same volume meanwhile.
      checkRoom(nodeFolder, dayBytes, diskReserveBytes);
      checkRoomOfStore(order);
    });
  } finally {
    removeUnfinished(nodeFolder);
    lock.close();
  }
}

/** `watch` is called now and then, and ends the copy by throwing. */
async function copy(order: CopyOrder, watch: () => void): Promise<void> {
  const { cluster, clusterId, node, nodeFolder, nowMs } = order;
  const continued = new OwnBackups(nodeFolder, node).continuedSince(nowMs - order.keepMs, clusterId);
  const fresh = new NewBackup(continued ?? join(backupsFolderOf(nodeFolder), timeOfMs(nowMs)), cluster, nowMs);
  const { chain, earlier, target } = fresh.plan(node);

  const snapshots = await Snapshots.prepare([join(order.dataDir, "store.db")]);
  await snapshots.open();
  const [result] = (await watched(snapshots.copy([{ files: earlier, target }]), watch)) as [JobResult];
  if ("error" in result) throw new Error(result.error);
  if (result.mark === undefined) throw new Error("its store was rebuilt meanwhile");

  const { rows, written, gone, damaged, gaps, bytes, incarnation, mark } = result;
  fresh.add(node, { rows, written, gone, damaged: damaged + gaps, bytes, chain, incarnation, mark });
  const format = backupFormatOf([readPart(node, fresh.time, [...earlier, target])]);
  fresh.finish(format, undefined, order.file, order.root, { clusterId });
}

function watched<Result>(work: Promise<Result>, watch: () => void): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setInterval(() => {
      try {
        watch();
      } catch (error) {
        reject(error);
      }
    }, WATCH_EVERY_MS);
    work.then(resolve, reject).finally(() => clearInterval(timer));
  });
}

/** The store's write-ahead log grows while the snapshot is open, and must not take the room that the node needs. */
function checkRoomOfStore({ dataDir, diskReserveBytes }: CopyOrder): void {
  const disk = fileSystemOf(dataDir);
  if (disk !== undefined && disk.freeBytes < Math.min(disk.bytes / 10, 4 * diskReserveBytes))
    throw new Error("the disk of its store is nearly full");
}

function archivedBytesSince(sinceMs: number, nodeFolder: string): number {
  const files = [...runsIn(nodeFolder).values()].flat().filter(({ endMs }) => endMs > sinceMs);
  return files.reduce((sum, file) => sum + sizeOf(pathOf(nodeFolder, file)), 0);
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
