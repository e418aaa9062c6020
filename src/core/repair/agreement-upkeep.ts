/**
 * Upkeep of agreements (core/replica/acceptor.ts): raises the floor of this store behind the clocks, and deletes the records
 * below it. If an accepted state is still not known to be decided then, its proposer went away half-way: this node settles
 * it.
 */

import { jitter } from "../../util/seeded-random.js";
import { type Cancel, type Storage, StorageDamage } from "../ports.js";
import { type Acceptor, ALL_AGREEMENTS } from "../replica/acceptor.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { positionAfter } from "../replica/rows.js";
import type { SyncParts } from "./blocks.js";

interface UpkeepParts extends Pick<SyncParts, "clock" | "random" | "limits" | "storage" | "entryAges"> {
  readonly acceptor: Acceptor;
  readonly hybridClock: Pick<HybridClock, "advance">;
  /** Whether a peer has answered since the start. Until then nothing shows whether this node's clock is right. */
  readonly isConfirmed: () => boolean;
  /** Brings a cell to a decided state. */
  readonly settle: (row: Uint8Array) => void;
}

const INTERVAL_MS = 10_000;
/** The pause between two slices of records, while there are more. */
const PAUSE_MS = 50;
const SPREAD = 0.2;
/** How far the floor stays behind the slowest clock. A change takes less time, and so do most pauses of a process. */
const FLOOR_AGE_MS = 60_000;
const SETTLED_PER_SLICE = 16;

export class AgreementUpkeep {
  private position: Uint8Array = ALL_AGREEMENTS.from;
  private cancelTick: Cancel | undefined;

  constructor(
    private readonly parts: UpkeepParts,
    private readonly isNeeded: () => boolean,
  ) {}

  /** Begins later: until this node has compared its clock with others, it may be wrong, and the floor never falls. */
  start(): void {
    this.tickAfter(INTERVAL_MS);
  }

  stop(): void {
    this.cancelTick?.();
  }

  private tickAfter(delayMs: number): void {
    const { clock, random } = this.parts;
    this.cancelTick = clock.after(jitter(random, delayMs, SPREAD), () => {
      this.tickAfter(this.isNeeded() && this.handleSlice() ? PAUSE_MS : INTERVAL_MS);
    });
  }

  /** Prunes and settles one slice of records. Returns whether more records follow. */
  private handleSlice(): boolean {
    const { storage, limits, acceptor, entryAges, hybridClock, isConfirmed, settle } = this.parts;
    if (this.position === ALL_AGREEMENTS.from && isConfirmed() && !entryAges.isClockOff) {
      acceptor.raiseFloor(Math.floor((entryAges.passedMs - FLOOR_AGE_MS) * 1000), () => {});
    }
    const isFirst = this.position === ALL_AGREEMENTS.from;
    const keys = agreementKeysFrom(storage, this.position, limits.scanRowsMax, limits.scanBytesMax);
    // Peers remember how far the clock was, so a disk that is set back to an earlier state is recognized.
    if (isFirst && keys.length > 0) hybridClock.advance();
    for (const row of acceptor.prune(keys).slice(0, SETTLED_PER_SLICE)) settle(row);
    const last = keys.at(-1);
    this.position = last === undefined ? ALL_AGREEMENTS.from : positionAfter(last);
    return last !== undefined;
  }
}

/** The storage keys of the acceptor's records from a position on, or none if the disk cannot read them. */
export function agreementKeysFrom(
  storage: Pick<Storage, "scan">,
  from: Uint8Array,
  rowsMax: number,
  bytesMax: number,
  to: Uint8Array = ALL_AGREEMENTS.to,
): Uint8Array[] {
  try {
    return storage.scan(from, to, rowsMax, bytesMax).map(({ key }) => key);
  } catch (error) {
    // The scrub finds damage, and reports it.
    if (!(error instanceof StorageDamage)) throw error;
    return [];
  }
}
