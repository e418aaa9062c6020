/**
 * Starts the worker threads of a node.
 *
 * A thread reads its code from the disk when it starts, so it is only started while that code is still this node's.
 * Whatever keeps a thread from working reaches its owner as one reason.
 */

import { Worker, type WorkerOptions } from "node:worker_threads";
import { messageOf } from "../../util/text.js";
import { LateFile } from "./late-file.js";
import { type IsOwn, onOwnMessage } from "./own-messages.js";
import { leaveDeletedDirectory } from "./working-directory.js";

export interface ThreadListener<Message> {
  onMessage(message: Message): void;
  /** Called once, when the thread has ended or could not start. `reason` is for an owner that did not expect that. */
  onEnd(reason: string): void;
}

/** The file that a kind of thread runs. Create it while its module is loaded, so that it remembers this release. */
export class ThreadFile extends LateFile {
  /** `isOwn` knows the messages of this file. `check` throws if something else forbids a new thread. */
  constructor(
    url: URL,
    private readonly isOwn: IsOwn,
    private readonly check?: () => void,
  ) {
    super(url);
  }

  /** Never throws. If the thread cannot start, the result is undefined, and `onEnd` is called soon after. */
  start<Message>(options: WorkerOptions, listener: ThreadListener<Message>): Worker | undefined {
    let worker: Worker;
    try {
      this.checkRelease();
      this.check?.();
      leaveDeletedDirectory();
      // This throws when the process has reached its limit of threads.
      worker = new Worker(this.url, options);
    } catch (error) {
      setImmediate(() => listener.onEnd(`the thread cannot start: ${messageOf(error)}`));
      return undefined;
    }
    let reason = "its thread ended";
    onOwnMessage(worker, this.isOwn, (message: Message) => listener.onMessage(message));
    worker.on("error", (error) => {
      reason = messageOf(error);
    });
    worker.on("exit", () => listener.onEnd(reason));
    return worker;
  }
}
