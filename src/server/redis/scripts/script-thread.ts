/**
 * The node's side of the thread for scripts. The first script starts the thread. A script that takes too long ends it,
 * since nothing else can stop an endless loop, and those that waited behind it go to a new one.
 */

import { entryNameOf } from "../../../core/crdt/encoding.js";
import { hasTag } from "../../../machine/system/own-messages.js";
import { ThreadFile } from "../../../machine/system/threads.js";
import { UserCodeThread } from "../../../machine/system/user-code-thread.js";
import type { Edge } from "../../edge/edge.js";
import { JobRefusal, UNSUPPORTED } from "../reply.js";
import type { ScriptRequest, ScriptResult, ThreadMessage } from "./messages.js";

const THREAD = new ThreadFile(
  new URL("./worker.js", import.meta.url),
  hasTag("kind", ["ready", "missing", "done", "refused"]),
);
/** The thread sees neither the arguments nor the environment of the node, which may hold secrets. */
const OPTIONS = { argv: [], execArgv: [], env: {}, resourceLimits: { maxOldGenerationSizeMb: 512 } };
const INSTALL = "run npm install lua-redis-wasm@1.5.0 where murmurdb is installed, on every node";
const START_MS_MAX = 30_000;
/** After a thread could not start, scripts are refused for so long without another try. */
const RETRY_MS = 3_000;
/** The thread gets so many requests ahead, so that it need not wait for the node's event loop after each. */
const SENT_MAX = 16;
const WARNING_INTERVAL_MS = 10_000;

interface ScriptCall {
  readonly request: ScriptRequest;
  readonly sinceMs: number;
  readonly resolve: (result: ScriptResult) => void;
  readonly reject: (refusal: JobRefusal) => void;
}

export class ScriptThread {
  private readonly thread = new UserCodeThread<ScriptRequest, ThreadMessage>(
    (listener) => THREAD.start(OPTIONS, listener),
    {
      onMessage: (message) => this.onMessage(message),
      onBroken: (reason) => this.onBroken(explained(reason)),
    },
  );
  /** When the first thread was ready. Until then no script has waited for another. */
  private firstReadyMs = 0;
  private waiting: ScriptCall[] = [];
  /** The calls that the thread has got. It works on the first. */
  private readonly sent: ScriptCall[] = [];
  private unavailable: { readonly refusal: JobRefusal; readonly untilMs: number } | undefined;
  private warnedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly edge: Pick<Edge, "limits" | "log">) {}

  /** Runs a script. Rejects if it could not run to its end; an error of the script itself is a reply. */
  run(request: ScriptRequest): Promise<ScriptResult> {
    return new Promise((resolve, reject) => {
      const sinceMs = performance.now();
      if (this.unavailable !== undefined && sinceMs < this.unavailable.untilMs) return reject(this.unavailable.refusal);
      this.waiting.push({ request, sinceMs, resolve, reject });
      this.advance();
    });
  }

  close(): void {
    this.refuseAll(undone("TRYAGAIN this node stops"), Number.POSITIVE_INFINITY);
  }

  private advance(): void {
    if (!this.thread.isReady) return this.startIfNeeded();
    const { scriptMsMax, requestDeadlineMs } = this.edge.limits;
    while (this.waiting.length > 0 && this.sent.length < SENT_MAX) {
      const call = this.waiting.shift() as ScriptCall;
      if (performance.now() - Math.max(call.sinceMs, this.firstReadyMs) > requestDeadlineMs + scriptMsMax) {
        call.reject(undone("TRYAGAIN this node is busy with other scripts"));
      } else {
        this.sent.push(call);
        this.thread.post(call.request);
      }
    }
    if (this.sent.length > 0) {
      this.thread.expectMessage(scriptMsMax, `it ran for more than ${scriptMsMax} ms (scriptMsMax)`);
    }
  }

  private startIfNeeded(): void {
    if (this.waiting.length === 0 || this.thread.isStarted) return;
    this.thread.start();
    this.thread.expectMessage(START_MS_MAX, "their thread took too long to start");
  }

  private onMessage(message: ThreadMessage): void {
    switch (message.kind) {
      case "missing":
        return this.onBroken(`they need the package lua-redis-wasm, and ${message.reason}: ${INSTALL}`);
      case "ready":
        this.firstReadyMs ||= performance.now();
        break;
      case "refused":
        this.sent.shift()?.reject(undone(message.text));
        break;
      default:
        if (message.result.warning !== undefined) this.warn(`a script warns: ${message.result.warning}`);
        this.sent.shift()?.resolve(message.result);
    }
    this.advance();
  }

  private onBroken(reason: string): void {
    const running = this.sent.shift();
    const sentence = running
      ? `the script ${running.request.sha} was stopped: ${reason}`
      : `scripts cannot run: ${reason}`;
    const refusal = undone(`${UNSUPPORTED} ${entryNameOf(sentence)}`);
    this.warn(sentence);
    if (running === undefined) return this.refuseAll(refusal, RETRY_MS);
    running.reject(refusal);
    this.endWorker();
    this.advance();
  }

  private refuseAll(refusal: JobRefusal, forMs: number): void {
    this.endWorker();
    this.unavailable = { refusal, untilMs: performance.now() + forMs };
    for (const { reject } of this.waiting.splice(0)) reject(refusal);
  }

  private endWorker(): void {
    this.thread.stop();
    this.waiting = [...this.sent.splice(0), ...this.waiting];
  }

  private warn(sentence: string): void {
    if (performance.now() - this.warnedMs < WARNING_INTERVAL_MS) return;
    this.warnedMs = performance.now();
    this.edge.log.warn(sentence);
  }
}

/** Translates the errors with which WebAssembly ends the thread. */
function explained(reason: string): string {
  if (reason.includes("OOM")) return "it needs more than 64 MiB of memory";
  return reason.includes("out of bounds") ? "its calls or its data are nested too deeply" : reason;
}

export function undone(text: string): JobRefusal {
  return new JobRefusal(`${text}; nothing was changed`);
}
