/**
 * The floor of an acceptor (acceptor.ts): the time up to which it refuses all ballots. It never falls.
 *
 * The floor also saves the sync of most promises. While cells are being prepared, the floor on the disk runs a little
 * ahead of the clock. A ballot below it may be promised in memory, because the next process will refuse all that this
 * promise forbids, and more.
 *
 * Replicas whose clocks were far ahead together keep their promises for that time. Until it has come, a majority must
 * consist only of them or only of others, which a change of the layout may make impossible.
 */

import { bytesToMapKey, Reader, Writer } from "../../../util/bytes.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Stamp } from "../../crdt/stamp.js";
import type { Storage, Write } from "../../ports.js";
import { unlessDamaged } from "../damage.js";
import type { HybridClock } from "../hybrid-clock.js";
import { ownKey, ownRecord, stateOfRecord } from "../storage-keys.js";

export const FLOOR_KEY = ownKey("agreement-floor");
const LAST_ACTOR = 2n ** 64n - 1n;
/** How far the stored floor runs ahead. After a restart, ballots may have to be so far in the future. */
const LEAD_US = 500_000;
/** The most promises in memory. Further ones are stored. */
const PROMISES_MAX = 20_000;

export class Floor {
  timeUs: number;
  /** The floor for the next process, as it was last written, and as it is known to be durable. */
  private aheadUs = 0;
  private durableAheadUs = 0;
  private isLost: boolean;
  /** The promises that are in no stored agreement, by storage key. */
  private readonly promises = new TransientMap<string, Stamp>();

  constructor(
    private readonly storage: Pick<Storage, "durable" | "commit">,
    private readonly clock: Pick<HybridClock, "nowMs" | "latestSaneUs">,
  ) {
    const storedUs = unlessDamaged(() => {
      const record = storage.durable(FLOOR_KEY);
      return record === undefined ? 0 : new Reader(stateOfRecord(FLOOR_KEY, record)).u53();
    }, undefined);
    this.timeUs = storedUs ?? 0;
    this.isLost = storedUs === undefined;
  }

  /** The last ballot of that time. */
  get stamp(): Stamp {
    return { timeUs: this.timeUs, actor: this.timeUs === 0 ? 0n : LAST_ACTOR };
  }

  /** Replaces a damaged floor by the highest that it can have been. This must wait until the clock can be trusted. */
  recover(): void {
    if (!this.isLost) return;
    this.isLost = false;
    this.storage.commit(this.raise(this.nowUs + this.leadUs), () => {});
  }

  raise(timeUs: number): readonly Write[] {
    if (timeUs <= this.timeUs) return [];
    this.recover();
    this.timeUs = Math.max(this.timeUs, timeUs);
    for (const name of [...this.promises.keys()]) {
      if ((this.promises.get(name) as Stamp).timeUs <= timeUs) this.promises.delete(name);
    }
    return this.record();
  }

  record(): readonly Write[] {
    return [ownRecord(FLOOR_KEY, new Writer(8).u53(Math.max(this.timeUs, this.aheadUs)).finish())];
  }

  /** Keeps a promise in memory. Returns false if it has to be stored instead. */
  keepsPromise(storageKey: Uint8Array, ballot: Stamp): boolean {
    // With the earlier of two clocks, one that is wrong cannot move the floor of all cells into the future.
    this.stayAheadOf(Math.min(this.nowUs, ballot.timeUs));
    if (ballot.timeUs > this.durableAheadUs || this.promises.size >= PROMISES_MAX) return false;
    this.promises.set(bytesToMapKey(storageKey), ballot);
    return true;
  }

  promiseFor(storageKey: Uint8Array): Stamp | undefined {
    return this.promises.size === 0 ? undefined : this.promises.get(bytesToMapKey(storageKey));
  }

  /** A durable agreement has replaced this promise. A later promise for the cell stays. */
  onReplaced(storageKey: Uint8Array, promise: Stamp): void {
    if (this.promiseFor(storageKey) === promise) this.promises.delete(bytesToMapKey(storageKey));
  }

  private stayAheadOf(timeUs: number): void {
    const { leadUs } = this;
    if (this.aheadUs >= timeUs + leadUs / 2) return;
    const aheadUs = timeUs + leadUs;
    this.aheadUs = aheadUs;
    this.storage.commit(this.record(), (error) => {
      if (error === undefined) this.durableAheadUs = aheadUs;
    });
  }

  private get nowUs(): number {
    return Math.floor(this.clock.nowMs() * 1000);
  }

  /** The ballots above the stored floor must not seem to come from a wrong clock. */
  private get leadUs(): number {
    return Math.max(0, Math.floor(Math.min(LEAD_US, (this.clock.latestSaneUs() - this.nowUs) / 4)));
  }
}
