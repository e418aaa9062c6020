/**
 * How the adapters call the store, sit out its outages, and report what no caller waits for.
 */

import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { fullJitterMs } from "../../util/backoff.js";
import { OnceAMinute } from "../../util/once-a-minute.js";
import type { MurmurError } from "../errors.js";
import { isTransient } from "../requests/retry.js";

/** Reads meet writes only at QUORUM, whatever the default level of a bucket is. */
export const CALL = { consistency: "QUORUM", timeoutMs: 5000 } as const;

const BACKOFF = { backoffMs: 20, backoffMsMax: 1000 };

/** Whether an error is an outage. Its code decides, because the client may come from another copy of this package, such as that for CommonJS. */
export function isOutage(error: unknown): boolean {
  return isTransient(error as MurmurError);
}

/** Waits before the next attempt: at random, and the longer the more have failed. */
export function backOff(failures: number): Promise<void> {
  return sleep(fullJitterMs(failures, BACKOFF, Math.random()));
}

/** Repeats a call that fails by an outage, as long as `goesOn` says so. */
export async function retryInOutage<Result>(
  call: () => Promise<Result>,
  goesOn: (error: Error) => boolean,
): Promise<Result> {
  for (let failures = 0; ; failures++) {
    try {
      return await call();
    } catch (error) {
      if (!isOutage(error) || !goesOn(error as Error)) throw error;
      await backOff(failures);
    }
  }
}

/** Returns a function that emits a warning of the process, at most one a minute. */
export function warner(): (error: Error, name: string) => void {
  const lines = new OnceAMinute();
  return ({ message }, name) => {
    if (lines.count(performance.now()) > 0)
      process.emitWarning(`document ${JSON.stringify(name)}: ${message}`, "MurmurWarning");
  };
}
