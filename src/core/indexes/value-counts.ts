/**
 * How many of a node's stored values have an entry in an index, and how many have none. A walk counts them, and from then
 * on each write corrects the counts in its own commit. No clock takes part, so an expired value counts until it is removed.
 */
import { equalBytes, lastingCopy } from "../../util/bytes.js";

export interface ValueCounts {
  indexed: number;
  unindexed: number;
  /** A record with a value that has no entry. */
  example: Uint8Array | undefined;
}

type RecordCounts = Readonly<Omit<ValueCounts, "example">>;

/** The counts of one record before and after a write. */
export interface CountChange {
  readonly storageKey: Uint8Array;
  readonly before: RecordCounts;
  readonly after: RecordCounts;
}

/** Counts that an earlier release has left may be too low until the next walk ends, so they stop at zero. */
export function countsAfter(counts: ValueCounts, { storageKey, before, after }: CountChange): ValueCounts {
  const isMended = after.unindexed === 0 && counts.example !== undefined && equalBytes(counts.example, storageKey);
  return {
    indexed: Math.max(0, counts.indexed + after.indexed - before.indexed),
    unindexed: Math.max(0, counts.unindexed + after.unindexed - before.unindexed),
    example: isMended ? undefined : (counts.example ?? (after.unindexed > 0 ? lastingCopy(storageKey) : undefined)),
  };
}
