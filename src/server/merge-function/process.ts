/**
 * The process of a merge function: see merge-process.ts. The function runs in a thread (worker.ts), so that this thread
 * can always end the process: when it takes too much memory, and when the node is gone.
 *
 * The function's time is measured here, so that the way of large siblings through the pipe does not count.
 */
import { Worker } from "node:worker_threads";
import { onOwnMessage } from "../../machine/system/own-messages.js";
import "../../machine/system/process-guards.js";
import { messageOf } from "../../util/text.js";
import {
  isMergeReply,
  type MergeProcessOptions,
  type MergeReply,
  type ProcessMessage,
  type TimedRequest,
} from "./messages.js";

const MIB = 1024 * 1024;
/**
 * The limit of the heap covers neither buffers nor one huge string or array, so the whole process has a limit too. It
 * leaves room for Node.js itself, for copies of the siblings, and for garbage.
 */
const HEAP_FACTOR = 2;
const OTHER_BYTES = 256 * MIB;
/** The memory is checked often while the function works, and seldom otherwise, for the sake of its timers. */
const BUSY_CHECK_MS = 10;
const IDLE_CHECK_MS = 1000;

const { url, heapBytesMax }: MergeProcessOptions = JSON.parse(process.argv[2] as string);
const bytesMax = HEAP_FACTOR * heapBytesMax + OTHER_BYTES;

function end(): void {
  // An exit would wait for the thread, which may be in a long call of V8.
  process.kill(process.pid, "SIGKILL");
}

function send(message: ProcessMessage): void {
  process.send?.(message, (error: Error | null) => error && end());
}

function endFor(reason: string): void {
  process.send?.({ kind: "ended", reason } satisfies ProcessMessage, end);
}

function checkMemory(): void {
  if (process.memoryUsage.rss() <= bytesMax) return;
  const limit = `${Math.round(bytesMax / MIB)} MiB, which is the limit for its mergeHeapBytesMax`;
  endFor(`its process took more memory than ${limit}`);
}

// The node may have died while this process was loading its code.
if (!process.connected) end();
process.on("disconnect", end);
// A terminal or a service manager sends its signal to all processes of the node, which still finishes its requests.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => {});

const worker = new Worker(new URL("./worker.js", import.meta.url), {
  workerData: url,
  // The function sees neither arguments nor the environment, which may hold secrets.
  argv: [],
  execArgv: [],
  env: {},
  resourceLimits: { maxOldGenerationSizeMb: heapBytesMax / MIB, maxYoungGenerationSizeMb: 8 },
});
worker.on("error", (error: NodeJS.ErrnoException) => {
  const isFull = error.code === "ERR_WORKER_OUT_OF_MEMORY";
  endFor(isFull ? `its heap has outgrown ${heapBytesMax} bytes (mergeHeapBytesMax)` : messageOf(error));
});
worker.on("exit", () => endFor("its thread ended"));

setInterval(checkMemory, IDLE_CHECK_MS);
let busyChecks = setInterval(checkMemory, BUSY_CHECK_MS);
let deadline: NodeJS.Timeout | undefined;
let beganMs = 0;
process.on("message", ({ request, msMax }: TimedRequest) => {
  busyChecks = setInterval(checkMemory, BUSY_CHECK_MS);
  worker.postMessage(request);
  beganMs = performance.now();
  // If only this thread has stood still, the reply is there already, and is read before the immediate.
  const timer = setTimeout(() => setImmediate(() => deadline === timer && send({ kind: "late" })), msMax);
  deadline = timer;
});
onOwnMessage(worker, isMergeReply, (reply: MergeReply) => {
  clearInterval(busyChecks);
  clearTimeout(deadline);
  deadline = undefined;
  checkMemory();
  send({ ...reply, workMs: performance.now() - beganMs });
});
