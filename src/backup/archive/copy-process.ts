/**
 * Starts and ends the process in which a node backs itself up (self-backup-process.ts). A thread would not do, because
 * closing the store's file releases all locks that its process has on that file.
 */
import { type ChildProcess, fork } from "node:child_process";
import type { Cancel } from "../../core/ports.js";
import { LateFile } from "../../machine/system/late-file.js";
import { hasTag, type IsOwn, onOwnMessage } from "../../machine/system/own-messages.js";
import { leaveDeletedDirectory } from "../../machine/system/working-directory.js";
import { messageOf } from "../../util/text.js";
import type { CopyMessage, CopyOrder, CopyOutcome } from "./own-copy.js";

export interface CopyListener {
  onProgress(): void;
  /** Called once, when the process is gone. On a hung volume, that may be long after the copy was ended. */
  onEnd(outcome: CopyOutcome): void;
}

const PROCESS_URL = new URL("./self-backup-process.js", import.meta.url);
const PROCESS_FILE = new LateFile(PROCESS_URL);
/** The process gets this time to release its snapshot, which SIGKILL alone may fail to do. */
const KILL_AFTER_MS = 10_000;

export const isCopyMessage: IsOwn = hasTag("kind", ["progress", "copied", "refused", "failed"]);

/** Starts a copy. The result ends it early. */
export function copyInProcess(order: CopyOrder, listener: CopyListener): Cancel {
  let child: ChildProcess | undefined;
  let outcome: CopyOutcome | undefined;
  let isOver = false;
  const onGone = (reason: string): void => {
    if (!isOver) listener.onEnd(outcome ?? { kind: "failed", reason });
    isOver = true;
  };
  const end = (): void => {
    if (child?.connected) child.disconnect();
    setTimeout(() => child?.kill("SIGKILL"), KILL_AFTER_MS).unref();
  };

  try {
    PROCESS_FILE.checkRelease();
    leaveDeletedDirectory();
    child = fork(PROCESS_URL, {
      execArgv: [],
      serialization: "advanced",
      // Whoever waits for the end of the node's output, to delete its folder, thus waits for the copy's end too.
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    });
    child.on("error", (error) => onGone(`the process that copies the store cannot start: ${messageOf(error)}`));
    child.on("exit", (code, signal) => onGone(`the process that copies the store has ended with ${signal ?? code}`));
    onOwnMessage(child, isCopyMessage, (message: CopyMessage) => {
      if (isOver) return;
      if (message.kind === "progress") return listener.onProgress();
      outcome ??= message;
      end();
    });
    child.send(order);
  } catch (error) {
    setImmediate(onGone, messageOf(error));
  }

  return () => {
    end();
    child?.unref();
  };
}
