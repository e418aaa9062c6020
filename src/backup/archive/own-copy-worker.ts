/**
 * The worker thread that carries out the order of a node's own backup: see self-backup-process.ts.
 */
import { parentPort, workerData } from "node:worker_threads";
import { messageOf } from "../../util/text.js";
import { lowerPriority } from "../backup-threads.js";
import { backUp, type CopyMessage } from "./own-copy.js";

const post = (message: CopyMessage): void => parentPort?.postMessage(message);
let hasBegun = false;

function onProgress(): void {
  hasBegun = true;
  post({ kind: "progress" });
}

// This thread reads the earlier backups, beside a node that serves clients.
lowerPriority();
backUp(workerData, onProgress).then(
  (copied) => post({ kind: "copied", ...copied }),
  (error) => post({ kind: hasBegun ? "failed" : "refused", reason: messageOf(error) }),
);
