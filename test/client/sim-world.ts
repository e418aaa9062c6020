/**
 * The clock of a client in short tests. Its connections are real, but its time passes only when the test says so. So no
 * call is hedged or times out because the machine is busy.
 */
import { MurmurClient, type MurmurClientOptions } from "../../src/client/client.js";
import { type ClientWorld, REAL_WORLD } from "../../src/client/time/world.js";
import { SimClock } from "../../src/sim/clock.js";
import type { Random } from "../../src/util/seeded-random.js";
import { PATIENCE_MS } from "../patience.js";

/** With this, each wait before a retry takes its whole bound, but for a rounding error. */
export const LONGEST_WAITS: Random = { u32: () => 2 ** 32 - 1 };

export class SimWorld implements ClientWorld {
  private readonly clock = new SimClock();
  private readonly startedWallMs = Date.now();
  /** The timers that keep the process alive. */
  private readonly pending = new Set<{ readonly dueMs: number }>();

  constructor(readonly random: Random = REAL_WORLD.random) {}

  /** A client on this clock. It does not wait before a retry, unless the options have a `backoffMs`. */
  client(options: MurmurClientOptions): MurmurClient {
    return new MurmurClient({ ...options, limits: { backoffMs: 0, ...options.limits } }, this);
  }

  /** In how many whole milliseconds each timer is due that keeps the process alive. */
  get timers(): number[] {
    return [...this.pending].map(({ dueMs }) => Math.round(dueMs - this.nowMs()));
  }

  pass(forMs: number): void {
    this.clock.runUntil(this.nowMs() + forMs);
  }

  /** Lets time pass for calls that have just begun, and returns their result. */
  passing<Result>(forMs: number, calls: Promise<Result>): Promise<Result> {
    this.pass(forMs);
    return calls;
  }

  /** Lets time pass until the next timer that keeps the process alive has fired. */
  passToNextTimer(): void {
    if (this.pending.size > 0) this.clock.runUntil(Math.min(...[...this.pending].map(({ dueMs }) => dueMs)));
  }

  readonly nowMs = (): number => this.clock.nowMs();
  readonly wallMs = (): number => this.startedWallMs + Math.floor(this.nowMs());
  readonly soon = REAL_WORLD.soon;
  readonly afterIdle = (delayMs: number, fn: () => void): (() => void) => this.clock.after(delayMs, fn);

  readonly after = (delayMs: number, fn: () => void): (() => void) => {
    const timer = { dueMs: this.nowMs() + delayMs };
    // A timer without a delay fires by itself. Any other does so only after a long real time, so that a call whose
    // response never comes fails with its timeout, and does not hang the test.
    const cancelReal = REAL_WORLD.after(delayMs === 0 ? 0 : PATIENCE_MS, () => this.clock.runUntil(timer.dueMs));
    const cancel = () => {
      this.pending.delete(timer);
      cancelReal();
      cancelSimulated();
    };
    const cancelSimulated = this.clock.after(delayMs, () => {
      cancel();
      fn();
    });
    this.pending.add(timer);
    return cancel;
  };
}
