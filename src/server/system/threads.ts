/**
 * Starts the worker threads of a node.
 *
 * A thread reads its code from the disk when it starts, which may be weeks after the node did. By then the package may
 * be missing, or be another release that would misunderstand this node's orders. So a thread is only started from the
 * code that was there when the node was loaded. Whatever keeps a thread from working reaches its owner as one reason.
 */
import { readFileSync } from "node:fs";
import { Worker, type WorkerOptions } from "node:worker_threads";

const MANIFEST = new URL("../../../../package.json", import.meta.url);

export interface ThreadListener<Message> {
  onMessage(message: Message): void;
  /** Called once, when the thread has ended or could not start. `reason` is for an owner that did not expect that. */
  onEnd(reason: string): void;
}

/** The file that a kind of thread runs. Create it while its module is loaded, so that it remembers this release. */
export class ThreadFile {
  private readonly loadedCode: string | undefined;

  /** `check` throws if something else forbids a new thread. */
  constructor(
    private readonly url: URL,
    private readonly check?: () => void,
  ) {
    this.loadedCode = this.installedCode();
  }

  /** Never throws. If the thread cannot start, the result is undefined, and `onEnd` is called soon after. */
  start<Message>(options: WorkerOptions, listener: ThreadListener<Message>): Worker | undefined {
    let worker: Worker;
    try {
      this.checkRelease();
      this.check?.();
      // This throws when the process has reached its limit of threads.
      worker = new Worker(this.url, options);
    } catch (error) {
      setImmediate(() => listener.onEnd(`the thread cannot start: ${messageOf(error)}`));
      return undefined;
    }
    let reason = "its thread ended";
    worker.on("message", (message: Message) => listener.onMessage(message));
    worker.on("error", (error) => {
      reason = messageOf(error);
    });
    worker.on("exit", () => listener.onEnd(reason));
    return worker;
  }

  private checkRelease(): void {
    const code = this.installedCode();
    if (code === undefined) throw new Error("the files of the package murmurdb cannot be read");
    if (code !== this.loadedCode) throw new Error("another release of murmurdb was installed; restart this node");
  }

  /** The manifest tells releases apart, and the thread's own file tells apart builds that have the same version. */
  private installedCode(): string | undefined {
    try {
      return readFileSync(MANIFEST, "utf8") + readFileSync(this.url, "utf8");
    } catch {
      return undefined;
    }
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
