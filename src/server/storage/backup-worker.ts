/**
 * The worker thread that backs up or restores one node, so that several run side by side: see backup-rows.ts.
 */
import { rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { copyChanges, copyState } from "./backup-rows.js";
import { type Job, type JobResult, lowerPriority } from "./backup-threads.js";
import { cacheFile } from "./cache-file.js";
import { errorCode, hasNoRoom, isOutOfRoom } from "./errors.js";

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of a backup");

function run(job: Job): JobResult {
  const { store, files, target } = job;
  if (store !== undefined) lowerPriority();
  try {
    if (store !== undefined) cacheFile(store);
    const copied = store === undefined ? copyState(files, target) : copyChanges(store, files, target);
    return { ...copied, bytes: statSync(target).size };
  } catch (error) {
    rmSync(target, { force: true });
    const code = errorCode(error);
    const isFull = hasNoRoom(code) || isOutOfRoom(code);
    const reason = `${(error as Error).message}${code === "" ? "" : ` (${code})`}`;
    return { error: isFull ? `no space is left for ${dirname(target)}: free some, and run this again` : reason };
  }
}

port.postMessage(run(workerData as Job));
