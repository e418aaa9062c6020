/** What the checkers allow for in a torture run, which knows less about its disks and clocks than a simulation does. */

import type { Losses } from "../../../src/sim/checkers/ownership.js";
import type { RunTime } from "../../../src/sim/checkers/registers.js";
import { CLOCK_SKEW_MS_MAX } from "./cluster.js";

/** A killed node stamps ahead by a quarter of this. The rest is for a client that has copied a clock on a busy machine. */
const STAMPS_AHEAD_MS = CLOCK_SKEW_MS_MAX;

export class Excuses implements Losses, RunTime {
  era = 0;
  private lastBlindEra = -1;

  /** Runs `work`, during which a node may lack keys without knowing it. */
  async whileBlind<Result>(work: () => Promise<Result>): Promise<Result> {
    this.lastBlindEra = Number.POSITIVE_INFINITY;
    const result = await work();
    this.lastBlindEra = this.era++;
    return result;
  }

  /** Only writes to a majority must survive. */
  hasLostCopy(): boolean {
    return true;
  }

  hasLostHint(): boolean {
    return true;
  }

  hasBlindReplica(_key: number, sinceEra: number): boolean {
    return this.lastBlindEra >= sinceEra;
  }

  nowMs(): number {
    return Date.now();
  }

  /** A time to live counts from the arrival of its request, which a pause may delay, so expiry is not timed. */
  offMs(): number {
    return Number.POSITIVE_INFINITY;
  }

  latestStampMs(atMs: number): number {
    return atMs + STAMPS_AHEAD_MS;
  }
}
