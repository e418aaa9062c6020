/**
 * Lets only as many indexed values into the pending commits as a nearly full disk can take. Their entries change pages all
 * over the store. If the write-ahead log took the reserve with those, no checkpoint could end, and deletes would fail too.
 */

import type { Turn } from "../turn.js";
import type { IndexEntries } from "./index-entries.js";

/** A disk that takes so many entries at once is far from full, and needs no look at the values. */
const AMPLE_ENTRIES = 32_768;

export class DiskGate {
  /** The entries of the values that have passed in this turn. The writes of a message are committed together, later. */
  private passedEntries = 0;
  /** How many entries the disk took when the first of those passed. */
  private entriesMax = 0;

  constructor(
    private readonly turn: Pick<Turn, "later">,
    private readonly indexEntries: Pick<IndexEntries, "entriesLeft" | "lightEntriesOf" | "hasPendingEntries">,
  ) {}

  /** Whether the write of this state must wait for the pending commits. A delete never must. */
  mustWait(storageKey: Uint8Array, state: Uint8Array): boolean {
    const { indexEntries } = this;
    if (this.passedEntries === 0) this.entriesMax = indexEntries.entriesLeft;
    if (this.entriesMax >= AMPLE_ENTRIES) return false;
    const entries = indexEntries.lightEntriesOf(storageKey, state);
    if (entries === 0) return false;

    const isAlone = this.passedEntries === 0 && !indexEntries.hasPendingEntries;
    if (!isAlone && this.passedEntries + entries > this.entriesMax) return true;
    if (this.passedEntries === 0) {
      this.turn.later(() => {
        this.passedEntries = 0;
      });
    }
    this.passedEntries += entries;
    return false;
  }
}
