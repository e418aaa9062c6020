/**
 * The cluster's clock as a client knows it. Every attempt of a write says when the call began, so that a node can tell
 * whether the present value is older (core/coordinator/repeated-write.ts).
 *
 * The client's own wall clock is not used, because it may be wrong by hours. `/v1/cluster` answers the clock of a node
 * (Cristian 1989), and the monotonic clock counts on from there.
 */

import type { ClientWorld } from "./world.js";

/** A slower answer could make the clock wrong by more than 100 ms. Nodes expect clocks to differ by no more. */
const ROUND_TRIP_MS_MAX = 200;
/** Monotonic clocks of two machines differ by less than this share. */
const DRIFT_MAX = 0.0002;
/** The machine has slept if the wall clock has gone on by this much more than the monotonic clock, which stops then. */
const SLEEP_MS = 1000;
const US_PER_MS = 1000;

interface Times {
  /** The time by the monotonic clock of this machine. */
  readonly ms: number;
  readonly wallMs: number;
}

interface Reading {
  /** The cluster's clock at `at`. */
  readonly clockMs: number;
  readonly at: Times;
  /** By how much `clockMs` may be wrong. */
  readonly errorMs: number;
}

export class ClusterClock {
  private reading: Reading | undefined;

  constructor(private readonly world: Pick<ClientWorld, "nowMs" | "wallMs">) {}

  /** The times of this machine, to be read before a node is asked. */
  times(): Times {
    return { ms: this.world.nowMs(), wallMs: this.world.wallMs() };
  }

  /** A node has answered its clock; those of release 0.1.0 do not. Returns false if it should be asked again soon. */
  onRead(clockMs: number | undefined, asked: Times): boolean {
    if (typeof clockMs !== "number" || !Number.isFinite(clockMs)) return true;
    const at = this.times();
    const roundTripMs = at.ms - asked.ms;
    const errorMs = roundTripMs / 2;
    const present = this.reading;
    const isBetter = present === undefined || errorMs <= present.errorMs + (at.ms - present.at.ms) * DRIFT_MAX;
    if (roundTripMs <= ROUND_TRIP_MS_MAX && isBetter) this.reading = { clockMs: clockMs + errorMs, at, errorMs };
    return this.reading !== undefined;
  }

  /** The cluster's time in microseconds since 1970. Undefined until a node has answered in time, and after this machine has slept. */
  nowUs(): number | undefined {
    if (this.reading === undefined) return undefined;
    const { clockMs, at } = this.reading;
    const { ms, wallMs } = this.times();
    const elapsedMs = ms - at.ms;
    if (Math.abs(wallMs - at.wallMs - elapsedMs) <= SLEEP_MS) return Math.floor((clockMs + elapsedMs) * US_PER_MS);
    this.reading = undefined;
    return undefined;
  }
}

/** Tells a repeated attempt of a call from a first one. */
export class Attempts {
  /** When the first attempt was sent that may have been applied, by the cluster's clock. */
  beganUs: number | undefined;
  private beganMs = 0;

  /** `clock`: undefined if the call does not say when it began. */
  constructor(private readonly clock: ClusterClock | undefined) {}

  /**
   * Notes that an attempt is sent. Returns how long after the first one; undefined for a first one. As long as no attempt can have
   * been applied, the next one is the first.
   */
  next(nowMs: number, mayBeApplied: boolean): number | undefined {
    if (mayBeApplied && this.beganUs !== undefined) return Math.floor(nowMs - this.beganMs);
    this.beganUs = this.clock?.nowUs();
    this.beganMs = nowMs;
    return undefined;
  }
}
