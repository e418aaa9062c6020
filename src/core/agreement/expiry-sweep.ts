/**
 * The sweep of agreed values that are due, so that their room comes back although nobody reads them.
 *
 * It has no walk of its own: tombstone collection shows it each row that this node leads. Nor does it delete anything. It
 * only has the proposer look at the cell, whose value may have been renewed since: see core/agreement/expire.ts.
 */

import { bytesToMapKey, copyOf, MalformedBytes } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { agreed } from "../crdt/agreed.js";
import { isDue } from "../crdt/agreed-expiry.js";
import type { HybridClock } from "../replica/hybrid-clock.js";

interface ExpirySweepParts {
  readonly hybridClock: Pick<HybridClock, "nowMs">;
  /** Brings a cell to a decided state. `onEnd` is called even if that fails, unless the node stops. */
  readonly settle: (row: Uint8Array, onEnd: () => void) => void;
  /** Runs a step later in this turn; see turn.ts. */
  readonly later: (step: () => void) => void;
}

/** The most cells that are being decided at a time, so that clients' changes do not queue behind the sweep. */
const RUNNING_MAX = 16;
/** The most cells that wait. Further ones are left to the next walk, as are those that fail. */
const WAITING_MAX = 4096;

export class ExpirySweep {
  private readonly waiting = new Map<string, Uint8Array>();
  private running = 0;

  constructor(private readonly parts: ExpirySweepParts) {}

  /** Looks at a stored row of any bucket. */
  consider(row: Uint8Array, record: Uint8Array): void {
    if (record[DIGEST_BYTES] !== agreed.tag || this.waiting.size >= WAITING_MAX || !this.seemsDue(record)) return;
    this.waiting.set(bytesToMapKey(row), copyOf(row));
    this.settleNext();
  }

  /** The checksum is not verified, because the proposer reads the cell again. */
  private seemsDue(record: Uint8Array): boolean {
    try {
      return isDue(agreed.decode(record.subarray(DIGEST_BYTES)), this.parts.hybridClock.nowMs());
    } catch (error) {
      if (error instanceof MalformedBytes) return false;
      throw error;
    }
  }

  private settleNext(): void {
    const [first] = this.waiting;
    if (first === undefined || this.running >= RUNNING_MAX) return;
    const [name, row] = first;
    this.waiting.delete(name);
    this.running++;
    this.parts.settle(row, () => {
      this.running--;
      // A refusal comes at once, and thousands of them must not become a deep stack.
      this.parts.later(() => this.settleNext());
    });
  }
}
