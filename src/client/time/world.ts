/**
 * The clock and the random numbers of a client. Tests replace them.
 */
import { performance } from "node:perf_hooks";
import { runInNewContext } from "node:vm";
import type { Random } from "../../util/seeded-random.js";
import { clearTimeout, setImmediate, setTimeout } from "./real-timers.js";

export interface ClientWorld {
  readonly random: Random;
  /** Monotonic milliseconds. */
  nowMs(): number;
  /** Milliseconds since 1970, by this machine's clock, which may be wrong. */
  wallMs(): number;
  /** Calls `fn` once after `delayMs`, and keeps the process alive until then. Returns a function that cancels it. */
  after(delayMs: number, fn: () => void): () => void;
  /** Calls `fn` once after `delayMs`, as `after` does, but does not keep the process alive. */
  afterIdle(delayMs: number, fn: () => void): () => void;
  /** Calls `fn` after all data that has already arrived over the network has been read. */
  soon(fn: () => void): void;
}

const U32 = 2 ** 32;

/**
 * Fake timers stop `Date` too, possibly before the client is loaded, but not that of a new context. The client would
 * take a stopped clock for a machine that has slept (cluster-clock.ts), and no longer repeat its writes.
 */
const realDateNow: () => number = runInNewContext("Date.now");

export const REAL_WORLD: ClientWorld = {
  random: { u32: () => Math.floor(Math.random() * U32) },
  nowMs: () => performance.now(),
  wallMs: realDateNow,
  after(delayMs, fn) {
    const timer = setTimeout(fn, delayMs);
    return () => clearTimeout(timer);
  },
  afterIdle(delayMs, fn) {
    const timer = setTimeout(fn, delayMs).unref();
    return () => clearTimeout(timer);
  },
  soon: (fn) => void setImmediate(fn),
};
