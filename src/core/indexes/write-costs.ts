/**
 * Estimates what indexes add to the cost of a client's write (entry-costs.ts), by which it waits in the request queue.
 *
 * A coordinator parses no value for that, and does not know the one that a write replaces. So it takes the arrays of a
 * write to be like those that its own replica has lately met in the same bucket.
 */

import { costOfEntry, LIGHT_COST_MAX } from "./entry-costs.js";
import type { IndexEntries } from "./index-entries.js";

/** A bucket's heavy write is forgotten after so many light ones. */
const LIGHT_WRITES_MAX = 256;

interface HeavyWrite {
  readonly costPerByte: number;
  lightWritesSince: number;
}

export class WriteCosts {
  private readonly lastHeavy = new Map<string, HeavyWrite>();

  constructor(private readonly indexEntries: () => Pick<IndexEntries, "indexesOf">) {}

  /** The cost of the entries of a value with so many bytes, or undefined if its bucket has no index. */
  costOf(bucket: string, keyBytes: number, valueBytes: number): number | undefined {
    const { length } = this.indexEntries().indexesOf(bucket);
    if (length === 0) return undefined;
    return length * costOfEntry(keyBytes) + valueBytes * (this.lastHeavy.get(bucket)?.costPerByte ?? 0);
  }

  /** Whether the arrays of a bucket have lately made a write heavy. */
  hasHeavyWrites(bucket: string): boolean {
    return this.lastHeavy.has(bucket);
  }

  onArrayCost(bucket: string, cost: number, stateBytes: number): void {
    if (cost > LIGHT_COST_MAX) {
      this.lastHeavy.set(bucket, { costPerByte: cost / stateBytes, lightWritesSince: 0 });
      return;
    }
    const heavy = this.lastHeavy.get(bucket);
    if (heavy !== undefined && ++heavy.lightWritesSince >= LIGHT_WRITES_MAX) this.lastHeavy.delete(bucket);
  }
}
