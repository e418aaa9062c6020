/**
 * How servers learn of each other's changes: by messages on channels, and by reading at intervals.
 */
import { createHash } from "node:crypto";
import { TIMER_MS_MAX } from "../../util/text.js";
import { badRequest } from "../errors.js";

/** It begins with the bucket, so that a token for that bucket may use it. The hash lets a name have any length. */
export function channelOf(bucket: string, topic: string, name: string): string {
  return `${bucket}:${topic}:${createHash("sha256").update(name).digest("base64url")}`;
}

/** Returns a function that runs a task: at once, or one more time after the run that is under way. The task must not reject. */
export function oneAtATime(task: () => Promise<unknown>): () => void {
  let [isRunning, isDue] = [false, false];
  const run = async () => {
    for (isRunning = true; isDue; ) {
      isDue = false;
      await task();
    }
    isRunning = false;
  };
  return () => {
    isDue = true;
    if (!isRunning) void run();
  };
}

export function checkedPollMs(pollMs: number): number {
  if (pollMs >= 1 && pollMs <= TIMER_MS_MAX) return pollMs;
  throw badRequest(`pollMs is a number of milliseconds from 1 to ${TIMER_MS_MAX}, not ${pollMs}`);
}
