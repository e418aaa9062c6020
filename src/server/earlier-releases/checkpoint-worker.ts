/**
 * The thread of checkpoints for a running node of release 0.2.0 or earlier, over which this release was installed.
 * Such a node loads it by the old path at its first checkpoint: see `FORWARDERS` in build-forwarders.mjs.
 *
 *     release   workerData       orders                     count of copied frames
 *     a813caa   the file         "fold", "end"              folded
 *     08ecef6   the file         "pass", "end"              copied
 *     0.2.0     { file, gate }   "passing", "held", "end"   copied
 */
import { parentPort, workerData } from "node:worker_threads";
import { assert } from "../../util/assert.js";
import { Passes, type PassTarget } from "../storage/checkpoint-pass.js";
import { newGate } from "../storage/read-ahead/gate.js";

const port = parentPort;
assert(port !== null, "this file runs as a worker thread of the storage");
const target = workerData as string | PassTarget;
const passes = new Passes(typeof target === "string" ? { file: target, gate: newGate() } : target);

port.on("message", (order: "fold" | "pass" | "passing" | "held" | "end") => {
  if (order === "end") {
    passes.close();
    port.close();
  } else {
    const result = passes.run(order === "held" ? "held" : "passing");
    port.postMessage({ ...result, folded: result.copied });
  }
});
