/**
 * A hold after an outage: it lasts as long as the outage did, and at most `writeAgeMsMax`.
 *
 * That gives readers the time to catch up, and a restart delays the upkeep of feeds only by its own duration. The time in
 * which this node did not run counts as an outage. A wrong clock can end a hold early: then a slow reader is told that
 * its cursor has expired, and misses nothing in silence.
 */

import { Reader, Writer } from "../../util/bytes.js";
import type { World } from "../ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../replica/storage-keys.js";

/** How often the hold is stored within its longest duration. A kill lengthens it by one such interval at most. */
const SAVES = 64;

export class OutageHold {
  private readonly key: Uint8Array;
  private leftMs: number;
  private isWell = false;
  private observedAtMs: number;
  private savedAtMs: number;

  constructor(
    private readonly world: Pick<World, "storage" | "clock">,
    name: string,
    private readonly msMax: number,
  ) {
    const { storage, clock } = world;
    this.key = ownKey(name);
    const bytes = readOwnRecord(storage, this.key);
    const reader = bytes && new Reader(bytes);
    this.leftMs = reader === undefined ? msMax : reader.finite() + Math.abs(clock.wallMs() - reader.finite());
    this.observedAtMs = clock.nowMs();
    this.savedAtMs = clock.nowMs();
  }

  get isOver(): boolean {
    return this.isWell && this.world.clock.nowMs() - this.observedAtMs > this.leftMs;
  }

  /** The time since the last call counts as an outage, unless all was well then and is now. */
  observe(isWell: boolean): void {
    const nowMs = this.world.clock.nowMs();
    const passedMs = nowMs - this.observedAtMs;
    this.leftMs = isWell && this.isWell ? this.leftMs - passedMs : Math.max(0, this.leftMs) + passedMs;
    this.leftMs = Math.min(this.leftMs, this.msMax);
    this.isWell = isWell;
    this.observedAtMs = nowMs;
  }

  saveIfDue(): void {
    const { storage, clock } = this.world;
    if (clock.nowMs() - this.savedAtMs < this.msMax / SAVES) return;
    this.savedAtMs = clock.nowMs();
    const bytes = new Writer(16).f64(Math.max(0, this.leftMs)).f64(clock.wallMs()).finish();
    storage.commit([ownRecord(this.key, bytes)], () => {});
  }
}
