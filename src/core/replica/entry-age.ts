/**
 * Entry age: how long a state may be on its way to a replica.
 *
 * States exist outside replicas too: in delayed messages, read repairs, hints and syncs. Those could bring back data
 * that all replicas have collected. So every entry has a creation time: when its state was written, or read from a
 * ready replica, and the oldest of these if several states were merged. A receiver refuses an entry older than
 * `writeAgeMsMax`, and tombstone collection waits longer than that (tombstones.ts).
 *
 * The disk of a replica that is not ready may be a restored one. So a state that only such a replica has counts as
 * being as old as its last stamp.
 *
 * Creation and receipt are timed by clocks of different nodes. Each is within `clockSkewMsMax` of the median of all, or
 * is corrected to it (core/membership/clock-skew.ts). So two clocks differ by at most twice that, and tombstone collection
 * waits for this time in addition.
 */
import type { Limits } from "../config/limits.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Meter } from "../ports.js";

export interface EntryAgesHost {
  readonly meter: Meter;
  readonly limits: Limits;
  /** The wall clock that does not go back; see hybrid-clock.ts. */
  nowMs(): number;
  /** What to add to the clock while it is too far off the peers' median; otherwise 0. */
  correctionMs(): number;
  /** Whether the clock has jumped far, and no peer's clock has agreed with it since. */
  isJumpUnconfirmed(): boolean;
}

export class EntryAges {
  constructor(private readonly host: EntryAgesHost) {}

  /** The creation time of a state that is written now, or read now from a ready replica. */
  nowUs(): number {
    const correctedUs = Math.floor((this.host.nowMs() + this.host.correctionMs()) * 1000);
    // The correction follows the clocks that peers claim, and messages have no room for a time beyond these.
    return Math.min(Math.max(correctedUs, 0), Number.MAX_SAFE_INTEGER);
  }

  /** A time that every trusted clock has passed, in milliseconds since 1970. */
  get passedMs(): number {
    return this.host.nowMs() - skewMsMax(this.host.limits);
  }

  /** Whether this node's own clock is too far off to be trusted, or may be so since it has jumped. */
  get isClockOff(): boolean {
    return this.host.correctionMs() !== 0 || this.host.isJumpUnconfirmed();
  }

  /** Whether an entry is too old to be accepted, or from the future, where its age is unknown. Counts each refusal. */
  refuses(createdAtUs: number): boolean {
    if (this.isAcceptable(createdAtUs)) return false;
    this.host.meter.count("murmur_stale_entries_total");
    return true;
  }

  /** Whether an entry is neither too old nor from the future. */
  isAcceptable(createdAtUs: number): boolean {
    const { limits } = this.host;
    const ageMs = (this.nowUs() - createdAtUs) / 1000;
    return ageMs <= limits.writeAgeMsMax && ageMs >= -skewMsMax(limits);
  }
}

/** The responses of several replicas to one read: which are accepted, and the creation time of the oldest one. */
export class ResponseAges {
  oldestUs: number;

  constructor(
    private readonly entryAges: EntryAges,
    private readonly lattice: AnyLattice,
  ) {
    this.oldestUs = entryAges.nowUs();
  }

  /** False for an old state from a replica that is not ready: all others may have collected it. */
  admits(state: unknown, isReady: boolean): boolean {
    if (isReady) return true;
    const stateUs = writtenAtUs(this.lattice, state, this.oldestUs);
    if (stateUs < this.oldestUs && this.entryAges.refuses(stateUs)) return false;
    this.oldestUs = stateUs;
    return true;
  }
}

/** The time of the last change in a state, if that is before `readUs`. */
export function writtenAtUs(lattice: AnyLattice, state: unknown, readUs: number): number {
  return Math.min(readUs, lattice.lastStamp(state)?.timeUs ?? readUs);
}

/** The time after which no receiver accepts an entry from before. The extra thousandth is for clock drift. */
export function entriesGoneAfterMs(limits: Limits): number {
  return (limits.writeAgeMsMax + skewMsMax(limits)) * 1.001;
}

/** The largest difference between two trusted clocks. */
export function skewMsMax(limits: Limits): number {
  return 2 * limits.clockSkewMsMax;
}
