/**
 * The worker thread that backs up or restores one node, so that several run side by side: see backup-threads.ts.
 */
import { closeSync, openSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { type CopyCounts, copyChanges, copyState } from "./backup-rows.js";
import { type JobResult, lowerPriority, SNAPSHOT_OPEN, type ThreadData } from "./backup-threads.js";
import { cacheOpenFile } from "./cache-file.js";
import { errorCode, hasNoRoom, isOutOfRoom } from "./errors.js";

assert(parentPort !== null, "this file runs as a worker thread of a backup");
const port = parentPort;
const { job, turn } = workerData as ThreadData;

function backUp(store: string): CopyCounts {
  let descriptor: number | undefined;
  try {
    return copyChanges(store, job.files, job.target, () => {
      port.postMessage(SNAPSHOT_OPEN);
      Atomics.wait(turn, 0, 0);
      lowerPriority();
      descriptor = openSync(store, "r");
      cacheOpenFile(descriptor);
    });
  } finally {
    // Closing a file releases all locks that this process has on it, so this must wait for the end of the snapshot.
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function run(): JobResult {
  const { store, files, target } = job;
  try {
    const copied = store === undefined ? copyState(files, target) : backUp(store);
    return { ...copied, bytes: statSync(target).size };
  } catch (error) {
    const code = errorCode(error);
    const isFull = hasNoRoom(code) || isOutOfRoom(code);
    const reason = `${(error as Error).message}${code === "" ? "" : ` (${code})`}`;
    return { error: isFull ? `no space is left for ${dirname(target)}: free some, and run this again` : reason };
  }
}

port.postMessage(run());
