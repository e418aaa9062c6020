/**
 * The thread that runs scripts, one at a time. It ends when the interpreter breaks, and script-thread.ts ends it when a
 * script takes too long.
 */
import { parentPort } from "node:worker_threads";
import { loadInterpreter } from "./interpreter.js";
import type { ScriptRequest, ThreadMessage } from "./messages.js";
import { ScriptRun } from "./script-run.js";

function send(message: ThreadMessage): void {
  parentPort?.postMessage(message);
}

// The interpreter prints why it aborts, which does not belong in the node's log. The client gets the reason.
console.error = () => {};

try {
  const interpret = await loadInterpreter();
  parentPort?.on("message", (request: ScriptRequest) => {
    const run = new ScriptRun(request);
    send(run.outcome(interpret(request, run)));
  });
  send({ kind: "ready" });
} catch (error) {
  const { code, message } = error as NodeJS.ErrnoException;
  send({ kind: "missing", reason: code === "ERR_MODULE_NOT_FOUND" ? "it is not installed" : message });
}
