/**
 * The worker thread that writes a node's archive: see thread.ts.
 */
import { parentPort, workerData } from "node:worker_threads";
import { ArchiveFolder, type WriteRequest } from "./folder.js";
import { PHASE, type ThreadData, type ThreadMessage } from "./thread.js";

const { phase, ...options } = workerData as ThreadData;
const folder = new ArchiveFolder(options);

parentPort?.on("message", (request: WriteRequest) => {
  if (Atomics.compareExchange(phase, 0, PHASE.idle, PHASE.writing) === PHASE.exiting) return;
  const response = folder.write(request);
  Atomics.store(phase, 0, PHASE.idle);
  Atomics.notify(phase, 0);
  parentPort?.postMessage({ written: response } satisfies ThreadMessage);
});
