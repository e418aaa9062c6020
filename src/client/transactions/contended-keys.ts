/**
 * The keys for which this client's transactions have lately had to wait in the cluster's queue. Further transactions on
 * them go straight to the node that keeps that queue (core/agreement/tickets/), which saves about half of the messages.
 */

import { TransientMap } from "../../util/transient-map.js";
import { nameOf } from "./items.js";
import type { TransactionKey } from "./types.js";

/** For how long a key counts as contended, and how many keys do at most. */
const CONTENDED_MS = 10_000;
const CONTENDED_MAX = 1000;

export class ContendedKeys {
  private readonly untilMs = new TransientMap<string, number>();

  add(keys: readonly TransactionKey[], nowMs: number): void {
    for (const key of keys) {
      this.untilMs.set(nameOf(key), nowMs + CONTENDED_MS);
      if (this.untilMs.size > CONTENDED_MAX) this.untilMs.deleteOldest();
    }
  }

  hasAny(keys: readonly TransactionKey[], nowMs: number): boolean {
    return this.untilMs.size > 0 && keys.some((key) => nowMs < (this.untilMs.get(nameOf(key)) ?? nowMs));
  }
}
