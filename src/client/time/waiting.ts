/**
 * Waiting, for calls that consist of many requests: `update` and locks.
 */
import { backoffBoundMs } from "../../util/backoff.js";
import { listenForAbort } from "../checks/arguments.js";
import { errorOf, MurmurError } from "../errors.js";
import { backoffMs, isTransient } from "../requests/retry.js";
import type { Abort } from "../types/options.js";
import type { ClientWorld } from "./world.js";

/**
 * Waits until the function that `begin` gets is called, which must not be at once. When the signal aborts, the wait
 * rejects with its reason, and is given up by the function that `begin` has returned.
 */
export function abortable<Result = void>(
  signal: Abort | undefined,
  begin: (end: (result: Result) => void) => () => void,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const onAbort = () => {
      giveUp();
      signal?.removeEventListener("abort", onAbort);
      reject(signal?.reason);
    };
    const giveUp = begin((result) => {
      signal?.removeEventListener("abort", onAbort);
      resolve(result);
    });
    listenForAbort(signal, onAbort);
  });
}

/** Settles as `work` does, or rejects with the reason of the signal when that aborts first. The work goes on then. */
export function unlessAborted<Result>(signal: Abort | undefined, work: Promise<Result>): Promise<Result> {
  if (!signal) return work;
  const settled = Promise.allSettled([work]);
  const waited = abortable<unknown>(signal, (end) => {
    void settled.then(end);
    return () => {};
  });
  return waited.then(() => work);
}

/** Waits for `delayMs`. Rejects with the reason of the signal when that aborts. */
export function pause(world: ClientWorld, delayMs: number, signal?: Abort): Promise<void> {
  return abortable(signal, (end) => world.after(delayMs, end));
}

/** Resolves when `work` has ended, however it did, or after `delayMs`. The work goes on then. */
export function atMost(world: ClientWorld, delayMs: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const cancel = world.after(delayMs, resolve);
    const end = () => {
      cancel();
      resolve();
    };
    work.then(end, end);
  });
}

const OUTAGE_BACKOFF = { backoffMs: 100, backoffMsMax: 1000 };

/** The wait after so many failed requests in a row. Each of them has had its own retries. */
export function outageMs(failures: number, { random }: ClientWorld): number {
  return backoffMs(failures, OUTAGE_BACKOFF, random);
}

const TRIES_MAX = 3;
/** No try begins later than this after the first. */
const TRYING_MS_MAX = 10_000;

/** The longest time for which `withRetries` goes on, if each try fails after `tryMs`. */
export function retryingMsMax(tryMs: number): number {
  let totalMs = tryMs;
  for (let tries = 1; tries < TRIES_MAX && totalMs < TRYING_MS_MAX; tries++)
    totalMs += backoffBoundMs(tries, OUTAGE_BACKOFF) + tryMs;
  return totalMs;
}

/**
 * Makes a request again if it fails for a transient reason. It must be a read, or a write that counts once. `request`
 * is told when the first try began that may have been applied.
 */
export async function withRetries<Result>(
  world: ClientWorld,
  signal: Abort | undefined,
  request: (inDoubtSinceMs: number | undefined) => Promise<Result>,
): Promise<Result> {
  const untilMs = world.nowMs() + TRYING_MS_MAX;
  let inDoubtSinceMs: number | undefined;
  for (let tries = 1; ; tries++) {
    const startedMs = world.nowMs();
    try {
      return await request(inDoubtSinceMs);
    } catch (error) {
      if (!(error instanceof MurmurError) || error === signal?.reason) throw error;
      if (error.mayHaveApplied) inDoubtSinceMs ??= startedMs;
      const mayHaveApplied = inDoubtSinceMs !== undefined;
      if (!isTransient(error) || tries === TRIES_MAX || world.nowMs() >= untilMs) {
        throw mayHaveApplied === error.mayHaveApplied ? error : errorOf({ ...error, mayHaveApplied });
      }
    }
    await pause(world, outageMs(tries, world), signal);
  }
}
