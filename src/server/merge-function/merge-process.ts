/**
 * Starts and ends the process of a merge function (process.ts), through a thread of the node (relay.ts).
 *
 * The function cannot run in a thread of the node. V8 aborts the whole process if one allocation takes a thread far beyond
 * its heap's limit, that limit does not cover buffers, and the node's `--max-old-space-size` replaces it.
 */
import type { WorkerOptions } from "node:worker_threads";
import { LateFile } from "../../machine/system/late-file.js";
import { ThreadFile, type ThreadListener } from "../../machine/system/threads.js";
import type { StartedCode } from "../../machine/system/user-code-thread.js";
import { lastingCopy } from "../../util/bytes.js";
import {
  isProcessMessage,
  type MergeProcessOptions,
  type ProcessMessage,
  type RelayOrder,
  type TimedReply,
  type TimedRequest,
} from "./messages.js";

const PROCESS_FILES = [new URL("./process.js", import.meta.url), new URL("./worker.js", import.meta.url)].map(
  (url) => new LateFile(url),
);
const RELAY = new ThreadFile(new URL("./relay.js", import.meta.url), isProcessMessage, () => {
  for (const file of PROCESS_FILES) file.checkRelease();
});

/** Never throws. If the process cannot start, `onEnd` is called soon after. */
export function startMergeProcess(
  options: MergeProcessOptions,
  listener: ThreadListener<TimedReply>,
): StartedCode | undefined {
  const relay = RELAY.start<ProcessMessage>(relayOptionsOf(options), {
    onMessage: (message) => (message.kind === "ended" ? listener.onEnd(message.reason) : listener.onMessage(message)),
    onEnd: (reason) => listener.onEnd(reason),
  });
  if (relay === undefined) return undefined;

  return {
    postMessage({ request, msMax }: TimedRequest) {
      // A stored value is often a view of a larger buffer, and all of that would be copied to the thread.
      const contents = request.contents.map(({ contentType, value }) => ({ contentType, value: lastingCopy(value) }));
      const buffers = contents.map(({ value }) => value.buffer as ArrayBuffer);
      relay.postMessage({ request: { ...request, contents }, msMax } satisfies RelayOrder, buffers);
    },
    // The thread ends by itself, after it has collected the exit status of its process.
    terminate: async () => relay.postMessage("stop" satisfies RelayOrder),
    unref: () => relay.unref(),
  };
}

function relayOptionsOf(workerData: MergeProcessOptions): WorkerOptions {
  // The node's options would replace the limit of the heap. The other variables give the time zone and the locale.
  const { NODE_OPTIONS: _options, WATCH_REPORT_DEPENDENCIES: _watch, ...env } = process.env;
  // Only a thread with the node's arguments hands the limits of `--permission` on to its process.
  const execArgv = process.permission === undefined ? { execArgv: [] } : {};
  return { workerData, env, ...execArgv, resourceLimits: { maxYoungGenerationSizeMb: 8 } };
}
