/**
 * Spreads the rounds of many readers over several turns. One write wakes all readers of its feed at once, and each of them
 * reads and decodes the value, which may have megabytes.
 */

import type { Clock } from "../ports.js";

const TURN_ROUNDS_MAX = 8;

export class RoundPacing {
  private readonly waiting: (() => void)[] = [];

  constructor(
    private readonly clock: Pick<Clock, "after">,
    private readonly countReaders: () => number,
  ) {}

  /** Calls `begin` at once if the node has few readers, and otherwise in a later turn. */
  add(begin: () => void): void {
    if (this.countReaders() <= TURN_ROUNDS_MAX) return begin();
    if (this.waiting.push(begin) === 1) this.beginSoon();
  }

  private beginSoon(): void {
    this.clock.after(0, () => {
      const some = this.waiting.splice(0, TURN_ROUNDS_MAX);
      if (this.waiting.length > 0) this.beginSoon();
      for (const begin of some) begin();
    });
  }
}
