/**
 * The worker thread that copies a damaged store, so that the event loop is not blocked: see rebuild.ts.
 */
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { copyRows, type RebuildOrder, type RebuildResult } from "./rebuild.js";

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of the storage");

function copy(): RebuildResult {
  try {
    return { rows: copyRows(workerData as RebuildOrder) };
  } catch (error) {
    return { error: String(error) };
  }
}

port.postMessage(copy());
