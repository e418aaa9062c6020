/**
 * The horizon of the feeds: a change from before this time may be known only to the journals that recorded it.
 *
 * A new disk or member journals the records that it copies, so a reader that has lost its place can still learn of
 * every change from the new journal. That fails for a change that has left no record behind, and the horizon says when
 * there may have been one:
 * - A tombstone was collected. It was on all its replicas `writeAgeMsMax` before.
 * - A replica became ready without enough ready replicas, as after a restore, so records may have gone back.
 * - A store wrote records without entries, because it had not heard of the feed.
 *
 * The horizon is stored, and is passed on with every sync. So it outlives the disks on which it was raised.
 */

import { Reader, Writer } from "../../util/bytes.js";
import type { World } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import { ownKey, ownRecord, readOwnRecord } from "./storage-keys.js";

const RECORD_KEY = ownKey("feed-horizon");

export class FeedHorizon {
  private presentUs: number;
  private isUnsaved = false;

  constructor(
    private readonly world: Pick<World, "storage" | "clock">,
    private readonly ring: Pick<Ring, "features">,
  ) {
    const bytes = readOwnRecord(world.storage, RECORD_KEY);
    this.presentUs = bytes === undefined ? 0 : new Reader(bytes).u53();
  }

  /** The horizon in microseconds since 1970, or 0 if it was never raised. */
  get timeUs(): number {
    return this.presentUs;
  }

  /** Raises the horizon to `agoMs` before now, and by at least a little, so that readers can tell that it was raised. */
  raise(agoMs = 0): void {
    const timeUs = Math.floor((this.world.clock.wallMs() - agoMs) * 1000);
    this.hear(Math.min(Math.max(timeUs, this.presentUs + 1), Number.MAX_SAFE_INTEGER));
  }

  /**
   * Records may have been lost or set back. Without a feed nothing is noted: a later journal raises the horizon itself.
   */
  onDoubt(): void {
    if (this.ring.features.values().some(({ feed }) => feed !== undefined)) this.raise();
  }

  /** Takes over the horizon of a peer, if that is higher. */
  hear(timeUs: number): void {
    if (timeUs <= this.presentUs) return;
    this.presentUs = timeUs;
    this.isUnsaved = true;
    this.save();
  }

  /** Commits the horizon, unless the disk has it or is about to. */
  save(): void {
    if (!this.isUnsaved) return;
    this.isUnsaved = false;
    this.world.storage.commit([ownRecord(RECORD_KEY, new Writer(8).u53(this.presentUs).finish())], (error) => {
      if (error !== undefined) this.isUnsaved = true;
    });
  }
}
