/**
 * Starts and ends the process of a merge function (process.ts).
 *
 * A thread of the node would not do. V8 aborts the whole process if one allocation takes a thread far beyond its heap's
 * limit, that limit does not cover buffers, and the node's `--max-old-space-size` replaces it.
 */
import { type ChildProcess, fork } from "node:child_process";
import type { Socket } from "node:net";
import { LateFile } from "../../machine/system/late-file.js";
import { onOwnMessage } from "../../machine/system/own-messages.js";
import type { ThreadListener } from "../../machine/system/threads.js";
import type { StartedCode } from "../../machine/system/user-code-thread.js";
import { leaveDeletedDirectory } from "../../machine/system/working-directory.js";
import { messageOf } from "../../util/text.js";
import { isProcessMessage, type MergeProcessOptions, type ProcessMessage, type TimedReply } from "./messages.js";

const PROCESS_URL = new URL("./process.js", import.meta.url);
const FILES = [PROCESS_URL, new URL("./worker.js", import.meta.url)].map((url) => new LateFile(url));

/** Never throws. If the process cannot start, `onEnd` is called soon after. */
export function startMergeProcess(
  options: MergeProcessOptions,
  listener: ThreadListener<TimedReply>,
): StartedCode | undefined {
  let isOver = false;
  const onEnd = (reason: string): void => {
    if (isOver) return;
    isOver = true;
    listener.onEnd(reason);
  };
  const onError = (error: unknown): void => onEnd(`its process cannot start: ${messageOf(error)}`);

  let child: ChildProcess;
  try {
    child = forked(options);
  } catch (error) {
    setImmediate(onError, error);
    return undefined;
  }
  child.on("error", onError);
  if (child.pid === undefined) return undefined;

  // Unlike "exit", this event comes after the last message.
  child.on("close", (code, signal) => {
    const cause = signal === "SIGABRT" ? ", probably for a lack of memory (mergeHeapBytesMax)" : "";
    onEnd(`its process ended with ${signal ?? `exit code ${code}`}${cause}`);
  });
  onOwnMessage(child, isProcessMessage, (message: ProcessMessage) => {
    if (message.kind === "ended") onEnd(message.reason);
    else listener.onMessage(message);
  });
  // The output of the function goes to stderr, because stdout is for data.
  const outputs = [child.stdout, child.stderr] as Socket[];
  for (const output of outputs) output.on("data", (chunk) => process.stderr.write(chunk));

  return {
    // If the process is gone, "close" reports that.
    postMessage: (request) => child.send(request as object, () => {}),
    terminate: async () => child.kill("SIGKILL"),
    unref: () => {
      for (const handle of [child, child.channel, ...outputs]) handle?.unref();
    },
  };
}

function forked(options: MergeProcessOptions): ChildProcess {
  for (const file of FILES) file.checkRelease();
  leaveDeletedDirectory();
  // The node's options would replace the limit of the heap. The other variables give the time zone and the locale.
  const { NODE_OPTIONS: _options, WATCH_REPORT_DEPENDENCIES: _watch, ...env } = process.env;
  return fork(PROCESS_URL, [JSON.stringify(options)], {
    env,
    execArgv: [],
    serialization: "advanced",
    stdio: ["ignore", "pipe", "pipe", "ipc"],
  });
}
