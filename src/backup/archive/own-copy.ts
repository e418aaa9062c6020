/**
 * Makes one backup of a node into the node's archive, if there is room for it.
 *
 * It takes no hold on transactions, so its backups serve only as bases of the archive, whose cuts keep transactions whole.
 */
import { join } from "node:path";
import type { NodeId } from "../../core/ports.js";
import { lockDirectory } from "../../machine/storage/open.js";
import { isSoundFile } from "../backup-entries.js";
import { type BackedUpFile, NewBackup, timeOfMs } from "../backup-folder.js";
import { backupFormatOf, readPart } from "../backup-parts.js";
import { type JobResult, Snapshots } from "../backup-threads.js";
import { DAY_MS } from "./copy-rules.js";
import { runsIn } from "./files.js";
import { archivedBytes, checkRoom, sizeOf } from "./room.js";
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

interface Copied {
  /** The file of an earlier backup that was found corrupt, so that this copy has begun a new series. */
  readonly corruptFile?: string | undefined;
}

/** A copy that is `refused` has not opened the store, so another attempt costs little. */
export type CopyOutcome =
  ({ readonly kind: "copied" } & Copied) | { readonly kind: "refused" | "failed"; readonly reason: string };

export type CopyMessage = CopyOutcome | { readonly kind: "progress" };

const WATCH_EVERY_MS = 500;
/** The volume may go away at any moment, and nothing must then be written beneath its mount point. */
const ON_VOLUME = { needsParent: true };

/**
 * `onProgress` is first called when the checks have passed. After a failure the thread may still be copying, so the
 * process must end then.
 */
export async function backUp(order: CopyOrder, onProgress: () => void = () => {}): Promise<Copied> {
  const { node, nodeFolder, dataDir, diskReserveBytes, nowMs } = order;
  const folder = backupsFolderOf(nodeFolder);
  // The copy of a node that was killed may not have ended yet.
  const lock = lockDirectory(folder, ON_VOLUME);

  try {
    removeUnfinished(nodeFolder);
    const runs = runsIn(nodeFolder);
    const own = new OwnBackups(nodeFolder, node);
    const continued = own.continuedSince(nowMs - order.keepMs, order.clusterId);
    const dayBytes = archivedBytes(nodeFolder, runs, nowMs - DAY_MS);
    const storeBytes = sizeOf(join(dataDir, "store.db")) + sizeOf(join(dataDir, "store.db-wal"));
    // An increment has about what was archived since the last backup. If it has more, the watch below guards the room.
    const changedBytes =
      continued === undefined ? storeBytes : archivedBytes(nodeFolder, runs, own.bases().at(-1)?.atMs ?? 0);
    checkRoom(nodeFolder, Math.min(storeBytes, changedBytes) + dayBytes, diskReserveBytes);

    onProgress();
    const corruptFile = firstCorruptFile(continued?.files ?? [], onProgress);
    if (corruptFile !== undefined) checkRoom(nodeFolder, storeBytes + dayBytes, diskReserveBytes);
    const series = (corruptFile === undefined && continued?.dir) || join(folder, timeOfMs(nowMs));

    let lastSteps = 0;
    await copy(order, series, (steps) => {
      if (steps !== lastSteps) onProgress();
      lastSteps = steps;
      // Other nodes may fill the same volume meanwhile.
      checkRoom(nodeFolder, dayBytes, diskReserveBytes);
    });
    return { corruptFile };
  } finally {
    removeUnfinished(nodeFolder);
    lock.close();
  }
}

/** An increment compares only digests, so it would never replace a value that has become corrupt in an earlier file. */
function firstCorruptFile(files: readonly string[], onProgress: () => void): string | undefined {
  let reportedMs = performance.now();
  const onStep = () => {
    if (performance.now() - reportedMs < WATCH_EVERY_MS) return;
    reportedMs = performance.now();
    onProgress();
  };
  return files.find((file) => !isSoundFile(file, onStep));
}

/** `watch` is called now and then with the number of steps so far, and ends the copy by throwing. */
async function copy(order: CopyOrder, series: string, watch: (steps: number) => void): Promise<void> {
  const { cluster, clusterId, node, nowMs } = order;
  const fresh = new NewBackup(series, cluster, nowMs, ON_VOLUME);
  const { chain, earlier, target } = fresh.plan(node);

  const snapshots = await Snapshots.prepare([join(order.dataDir, "store.db")]);
  await snapshots.open();
  const copied = snapshots.copy([{ files: earlier, target }]);
  const [result] = (await watched(copied, () => watch(snapshots.steps))) as [JobResult];
  if ("error" in result) throw new Error(result.error);
  if (result.mark === undefined) throw new Error("its store was rebuilt meanwhile");

  const { rows, written, gone, damaged, gaps, bytes, incarnation, mark } = result;
  fresh.add(node, { rows, written, gone, damaged: damaged + gaps, bytes, chain, incarnation, mark });
  const format = backupFormatOf([readPart(node, fresh.time, [...earlier, target])]);
  fresh.finish(format, undefined, order.file, [order.root], { clusterId });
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
