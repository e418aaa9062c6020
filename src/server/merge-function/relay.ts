/**
 * The thread of a node that owns the process of a merge function, and carries the messages of both.
 *
 * A pipe takes about 200 KB in each pass of an event loop. So on the loop of a busy node, large siblings would keep the
 * function occupied for many passes, while other reads wait in vain. A thread gets a message of any size at once.
 */
import { fork } from "node:child_process";
import type { Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import { onOwnMessage } from "../../machine/system/own-messages.js";
import { assert } from "../../util/assert.js";
import { messageOf } from "../../util/text.js";
import { isProcessMessage, type ProcessMessage, type RelayOrder } from "./messages.js";

const port = parentPort;
assert(port !== null, "this file runs as a thread of merge-process.ts");

function send(message: ProcessMessage): void {
  port?.postMessage(message);
}

function endFor(reason: string): void {
  send({ kind: "ended", reason });
  port?.close();
}

function onError(error: unknown): void {
  endFor(`its process cannot start: ${messageOf(error)}`);
}

function start(): void {
  const child = fork(new URL("./process.js", import.meta.url), [JSON.stringify(workerData)], {
    execArgv: [],
    serialization: "advanced",
    stdio: ["ignore", "pipe", "pipe", "ipc"],
  });
  child.on("error", onError);
  if (child.pid === undefined) return;

  // Unlike "exit", this event comes after the last message.
  child.on("close", (code, signal) => {
    const cause = signal === "SIGABRT" ? ", probably for a lack of memory (mergeHeapBytesMax)" : "";
    endFor(`its process ended with ${signal ?? `exit code ${code}`}${cause}`);
  });
  let sentMs = 0;
  onOwnMessage(child, isProcessMessage, (message: ProcessMessage) => {
    if (message.kind === "ended") return send(message);
    send({ ...message, transitMs: performance.now() - sentMs - (message.workMs ?? 0) });
  });

  // The output of the function goes to stderr, because stdout is for data.
  const outputs = [child.stdout, child.stderr] as Socket[];
  for (const output of outputs) output.pipe(process.stderr);

  port?.on("message", (order: RelayOrder) => {
    sentMs = performance.now();
    // If the process is gone, "close" reports that.
    if (order !== "stop") return void child.send(order, () => {});
    child.kill("SIGKILL");
    // A process that the function has started may keep the pipes open.
    for (const handle of [port, ...outputs]) handle.unref();
  });
}

try {
  start();
} catch (error) {
  onError(error);
}
