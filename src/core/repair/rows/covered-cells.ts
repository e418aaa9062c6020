/**
 * Keeps the cells that a mark covers out of a sync (core/replica/rows/marks.ts).
 *
 * A replica stores such cells until it has purged them, and no peer needs them, because the mark says all about them. So
 * fetches and listings treat them as if they were purged already.
 *
 * While replicas purge at different rates, their sums differ, and a sync needlessly reads the cells that only some
 * have.
 */

import { equalBytes, MalformedBytes } from "../../../util/bytes.js";
import type { AnyLattice } from "../../crdt/registry.js";
import { clearCell } from "../../crdt/rows/clear-mark.js";
import { type Marks, markKeyOf, type StoredMark } from "../../replica/rows/marks.js";
import { bucketIn, isStorageKey, sortIn } from "../../replica/storage-keys.js";

interface CoveredCellsDeps {
  readonly marks: Marks;
  readonly latticeOf: (bucket: string) => AnyLattice;
}

/**
 * Judges the records of one page. It remembers the last mark that it has read, so it must not be kept for a later turn.
 */
export class CoveredCells {
  private last: { readonly markKey: Uint8Array; readonly mark: StoredMark } | undefined;

  constructor(private readonly deps: CoveredCellsDeps) {}

  /** Whether this node's mark leaves nothing of a cell in this state. A covered cell with idempotency keys is still needed. */
  isCovered(storageKey: Uint8Array, state: Uint8Array): boolean {
    if (!isStorageKey(storageKey)) return false;
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    if (lattice.hasMarks !== true || sortIn(storageKey).length === 0) return false;
    const mark = this.markOf(storageKey);
    const stamp = mark === "damaged" ? undefined : mark?.stampAt(sortIn(storageKey));
    try {
      return stamp !== undefined && clearCell(lattice, state, stamp).isImplied;
    } catch (error) {
      if (error instanceof MalformedBytes) return false;
      throw error;
    }
  }

  /** Whether a cell of this node's store is left out of the page. If so, this makes sure that the purge will come to it. */
  leavesOut(storageKey: Uint8Array, state: Uint8Array): boolean {
    if (!this.isCovered(storageKey, state)) return false;
    this.deps.marks.onCovered(storageKey);
    return true;
  }

  private markOf(storageKey: Uint8Array): StoredMark {
    const markKey = markKeyOf(storageKey);
    if (this.last === undefined || !equalBytes(this.last.markKey, markKey)) {
      this.last = { markKey, mark: this.deps.marks.of(storageKey, "durable") };
    }
    return this.last.mark;
  }
}
