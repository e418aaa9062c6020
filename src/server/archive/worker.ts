/**
 * The worker thread that writes a node's archive: see thread.ts.
 */
import { parentPort, workerData } from "node:worker_threads";
import { ArchiveFolder, type WriteRequest } from "./folder.js";

const folder = new ArchiveFolder(workerData);
parentPort?.on("message", (request: WriteRequest) => parentPort?.postMessage(folder.write(request)));
