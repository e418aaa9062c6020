/**
 * The process in which a node backs itself up: see copy-process.ts. It gets one message with its order, and ends when the
 * node disconnects. Only other threads touch the archive's volume, so that this one can always end the copy.
 */
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { onOwnMessage } from "../../machine/system/own-messages.js";
import { messageOf } from "../../util/text.js";
import "../../machine/system/process-guards.js";
import { isCopyMessage } from "./copy-process.js";
import type { CopyMessage, CopyOrder } from "./own-copy.js";

let copy: { readonly worker: Worker; readonly dataDir: string } | undefined;

function begin(order: CopyOrder): void {
  const worker = new Worker(new URL("./own-copy-worker.js", import.meta.url), { workerData: order });
  onOwnMessage(worker, isCopyMessage, send);
  worker.on("error", (error) => send({ kind: "failed", reason: messageOf(error) }));
  copy = { worker, dataDir: order.dataDir };
}

function send(message: CopyMessage): void {
  process.send?.(message, (error: Error | null) => error && end());
}

function end(): void {
  if (copy !== undefined) {
    // What is read without the snapshot must never become a backup.
    void copy.worker.terminate();
    releaseSnapshot(copy.dataDir);
  }
  process.kill(process.pid, "SIGKILL");
}

/**
 * A thread that waits for a frozen file system outlives SIGKILL, and with it the locks that make the store's write-ahead
 * log grow. Closing any descriptor of a file releases all locks that the process has on it.
 */
function releaseSnapshot(dataDir: string): void {
  for (const name of ["store.db-shm", "store.db"]) {
    try {
      closeSync(openSync(join(dataDir, name), "r"));
    } catch {
      // The node has closed its store, or its folder is gone.
    }
  }
}

// The node may have died while this process was loading its code.
if (!process.connected) end();
// A terminal or a service manager sends its signal to all processes of the node.
for (const event of ["disconnect", "SIGINT", "SIGTERM"]) process.on(event, end);
// The node may outlive this signal. If it does not, it disconnects.
process.on("SIGHUP", () => {});
process.on("message", begin);
