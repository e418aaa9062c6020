/**
 * Store rebuild: replaces a store whose keys are out of order.
 *
 * A flipped bit can break the order of SQLite's tree. Then a search for one row may find another one, or none, so rows
 * cannot be repaired one by one, and "absent" means nothing. The node does this:
 *
 * 1. It renews its incarnation, and is not ready from now on.
 * 2. It copies all readable records into a new file, which replaces the old one.
 * 3. It builds the hash trees from the new file, and renews its incarnation again.
 * 4. It gets the missing rows by sync, like a node with an empty disk.
 *
 * Without enough space for a new file, the node takes writes but is not ready until a later attempt succeeds.
 *
 * If keys are out of order again within `salvageIntervalMs`, the store is not rebuilt again: its disk is broken.
 */

import type { Limits } from "../config/limits.js";
import type { Cancel, World } from "../ports.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import type { Merkle } from "../replica/merkle/tree.js";
import type { Readiness } from "../replica/readiness.js";

interface StoreRebuildParts extends Pick<World, "clock" | "storage" | "meter" | "log"> {
  readonly limits: Pick<Limits, "salvageIntervalMs">;
  readonly hybridClock: HybridClock;
  readonly readiness: Readiness;
  readonly merkle: Merkle;
  /** The new file is in use, and the hash trees are built from it. */
  readonly onRebuilt: () => void;
}

export class StoreRebuild {
  private notBeforeMs = Number.NEGATIVE_INFINITY;
  private cancel: Cancel | undefined;
  private isStopped = false;

  constructor(private readonly parts: StoreRebuildParts) {}

  /** Keys were found out of order. */
  begin(): void {
    const { clock, limits, log, hybridClock, storage, readiness } = this.parts;
    const nowMs = clock.nowMs();
    if (nowMs < this.notBeforeMs) return;
    this.notBeforeMs = nowMs + limits.salvageIntervalMs;
    log.warn("the store is damaged (its keys are out of order); copying all readable records into a new file");
    readiness.isBlocked = true;
    hybridClock.renew("the store is damaged and is being rebuilt");
    // A file with missing rows must never lie on disk together with an incarnation that was ready.
    storage.commit([], (error) => {
      if (error === undefined) storage.rebuild((rows) => this.onRebuilt(rows));
      else this.onRebuilt(undefined);
    });
  }

  stop(): void {
    const { hybridClock, readiness } = this.parts;
    this.isStopped = true;
    this.cancel?.();
    // So that the next start checks the store, and finds the keys out of order again.
    if (readiness.isBlocked) hybridClock.isUnchecked = true;
  }

  private onRebuilt(rows: number | undefined): void {
    const { clock, limits, log, merkle, meter, hybridClock, readiness, onRebuilt } = this.parts;
    meter.count("murmur_store_rebuilds_total", { end: rows === undefined ? "failed" : "complete" });
    if (rows === undefined) {
      log.warn(
        "the store could not be rebuilt, and this node counts towards no quorum. Either free disk space for a second copy of the store: it is tried again. Or stop this node, move its data directory away and start it: it gets its records from the other nodes",
      );
      if (!this.isStopped) this.cancel = clock.after(limits.salvageIntervalMs, () => this.begin());
      return;
    }
    log.info("the store was rebuilt; missing records come from the other nodes", { rows });
    merkle.rebuild(() => {
      readiness.isBlocked = false;
      hybridClock.isUnchecked = true;
      // Syncs since the first renewal compared the old file: they do not count for the new one.
      hybridClock.renew("the store was rebuilt");
      onRebuilt();
    });
  }
}
