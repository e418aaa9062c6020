/**
 * The worker thread that runs the passes of checkpoints, so that the event loop is not blocked: see checkpoint-thread.ts.
 */
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { Passes, type PassKind, type PassTarget } from "./checkpoint-pass.js";
import { loadSqlite } from "./sqlite-library.js";

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of the storage");
// The files of the library may be gone when the first order comes.
loadSqlite();
const passes = new Passes(workerData as PassTarget);

port.on("message", (order: PassKind | "end") => {
  if (order !== "end") return port.postMessage(passes.run(order));
  passes.close();
  port.close();
});
