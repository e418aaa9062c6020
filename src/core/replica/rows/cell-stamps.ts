/**
 * An upper bound of the stamps of all cells and marks that this replica has stored. A clear is stamped above the bounds of a quorum,
 * so that it covers every acknowledged cell without reading one.
 *
 * The hybrid clock would not do: it forgets in a restart the stamps that it has only received, and those may be ahead of this
 * node's wall clock. So the bound is written to disk before any cell that exceeds it.
 *
 * The bound also covers each clear that has raised this node's clock, so that its puts stay above that clear after a restart.
 */
import { Reader, Writer } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import type { Stamp } from "../../crdt/stamp.js";
import type { World } from "../../ports.js";
import { skewMsMax } from "../entry-age.js";
import { ownKey, ownRecord, readOwnRecord } from "../storage-keys.js";

const RECORD_KEY = ownKey("cell-stamps");
/** How far the stored bound is ahead of the stamps. It saves writes, and has mostly passed by the time that a node has restarted. */
const STEP_US = 250_000;

export class CellStamps {
  private highestUs: number;
  /** The highest bound that is stored or about to be. */
  private storedUs: number;
  /** The time of a stamp that was stored before this start, and is not below any clear that was kept. */
  readonly foundUs: number;

  constructor(
    private readonly world: Pick<World, "clock" | "storage">,
    private readonly limits: Limits,
  ) {
    const record = readOwnRecord(world.storage, RECORD_KEY);
    this.storedUs = record === undefined ? 0 : new Reader(record).u53();
    this.highestUs = this.storedUs;
    this.foundUs = this.storedUs - STEP_US;
  }

  /** No stored cell has a later stamp, but for those from a clock that was wrong. */
  get boundUs(): number {
    // This node's own clock was far ahead, and has been set right.
    if (this.highestUs > this.latestTrustedUs + STEP_US) {
      this.highestUs = 0;
      this.storedUs = 0;
    }
    return this.highestUs;
  }

  /** Must be called before a state with this stamp is committed. */
  beforeCommit(stamp: Stamp | undefined): void {
    if (stamp === undefined || stamp.timeUs > this.latestTrustedUs) return;
    this.highestUs = Math.max(this.boundUs, stamp.timeUs);
    if (stamp.timeUs > this.storedUs) this.store(() => {});
  }

  /** Stores a bound from which the next start finds at least the time of a clear. That time must be sane. */
  keepClear(timeUs: number, onDone: (isKept: boolean) => void): void {
    this.highestUs = Math.max(this.boundUs, timeUs);
    this.store(onDone);
  }

  private store(onDone: (isStored: boolean) => void): void {
    this.storedUs = Math.max(this.storedUs, this.highestUs + STEP_US);
    this.world.storage.commit([ownRecord(RECORD_KEY, new Writer(8).u53(this.storedUs).finish())], (error) => {
      if (error !== undefined) this.storedUs = 0;
      onDone(error === undefined);
    });
  }

  /** The latest time that a trusted clock may show. One stamp beyond it must not drive all later clears into the future. */
  private get latestTrustedUs(): number {
    return (this.world.clock.wallMs() + skewMsMax(this.limits)) * 1000;
  }
}
