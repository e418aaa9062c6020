/**
 * How servers learn of each other's changes: by messages on channels, and by reading at intervals.
 */

import { createHash } from "node:crypto";
import { TIMER_MS_MAX } from "../../util/text.js";
import { badRequest } from "../errors.js";
import { type ClientWorld, REAL_WORLD } from "../time/world.js";
import type { Duration } from "../types/temporal.js";
import { shown } from "../values/json.js";
import { inMs } from "../values/temporal.js";

/** The channel of a document. It begins with the bucket, so that a token for that bucket may use it. The hash lets a name have any length. */
export function channelOf(bucket: string, topic: string, name: string): string {
  return `${bucket}:${topic}:${createHash("sha256").update(name).digest("base64url")}`;
}

/** Returns a function that runs a task: at once, or one more time after the run that is under way. The task must not reject. */
export function oneAtATime(task: () => Promise<unknown>): () => void {
  let isRunning = false;
  let isDue = false;
  const run = async () => {
    for (isRunning = true; isDue;) {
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

/** The time between two reads: `firstMs` after a change, and then twice as long each time, up to `idleMs`. */
export interface PollTimes {
  readonly firstMs: number;
  readonly idleMs: number;
}

/** The option `pollMs` asks for a fixed interval. */
export function pollTimesOf(given: number | Duration | undefined, defaults: PollTimes): PollTimes {
  const pollMs = inMs(given, "pollMs");
  if (pollMs === undefined || pollMs === null) return defaults;
  if (pollMs >= 1 && pollMs <= TIMER_MS_MAX) return { firstMs: pollMs, idleMs: pollMs };
  throw badRequest(`pollMs is a number of milliseconds from 1 to ${TIMER_MS_MAX}, not ${shown(pollMs)}`);
}

/** Reads a document at intervals, in case a message was lost. It does not keep the process alive. */
export class Poller {
  private waitMs: number;
  private cancel: (() => void) | undefined;

  constructor(
    private readonly times: PollTimes,
    private readonly poll: () => void,
    private readonly world: Pick<ClientWorld, "afterIdle"> = REAL_WORLD,
  ) {
    this.waitMs = times.firstMs;
    this.wait();
  }

  /** Goes back to the short interval, because the document is in use or a read has failed. */
  hurry(): void {
    if (this.cancel === undefined || this.waitMs === this.times.firstMs) return;
    this.cancel();
    this.waitMs = this.times.firstMs;
    this.wait();
  }

  stop(): void {
    this.cancel?.();
    this.cancel = undefined;
  }

  private wait(): void {
    this.cancel = this.world.afterIdle(this.waitMs, () => {
      this.waitMs = Math.min(2 * this.waitMs, this.times.idleMs);
      this.wait();
      this.poll();
    });
  }
}
