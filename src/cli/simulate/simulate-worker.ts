/**
 * A worker thread of `murmur simulate`: receives a seed, and sends back the result of its run.
 */
import { parentPort, workerData } from "node:worker_threads";
import { drawScript } from "../../sim/script/draw.js";
import { replayTwice, simulate } from "../../sim/simulation.js";

const run = (workerData as { once?: boolean }).once ? simulate : replayTwice;

parentPort?.on("message", (seed: number) => parentPort?.postMessage(run(drawScript(seed))));
