/**
 * Store rebuild: replaces a store whose structure is damaged.
 *
 * A flipped bit can break the order of SQLite's tree. Then a search for one record may find another one, or none, so
 * records cannot be repaired one by one, and "absent" means nothing. A flipped bit can also leave a page that is still
 * read correctly, but fails each commit that changes it. In both cases the node does this:
 *
 * 1. It renews its incarnation, and is not ready from now on.
 * 2. It copies all readable records into a new file, which replaces the old one.
 * 3. It builds the hash trees from the new file, and renews its incarnation again.
 * 4. It gets the missing records by sync, like a node with an empty disk.
 *
 * Without enough space for a new file, the node takes writes but is not ready until a later attempt succeeds.
 *
 * If the store is damaged again within `storeRebuildIntervalMs`, the store is not rebuilt again: its disk is broken.
 */

import type { Limits } from "../config/limits.js";
import type { Cancel, World } from "../ports.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import type { Merkle } from "../replica/merkle/tree.js";
import type { Readiness } from "../replica/readiness.js";

interface StoreRebuildDeps extends Pick<World, "clock" | "storage" | "meter" | "log"> {
  readonly limits: Pick<Limits, "storeRebuildIntervalMs">;
  readonly hybridClock: HybridClock;
  readonly readiness: Readiness;
  readonly merkle: Merkle;
  /** The new file is in use, and the hash trees are built from it. */
  readonly onRebuilt: () => void;
}

/** How often the new incarnation is committed. Each try fails if it shares its group with a write to the damaged page. */
const RENEWAL_TRIES_MAX = 100;

export class StoreRebuild {
  private notBeforeMs = Number.NEGATIVE_INFINITY;
  private cancel: Cancel | undefined;
  private isStopped = false;
  private hasWarned = false;

  constructor(private readonly deps: StoreRebuildDeps) {}

  /** Begins a rebuild. `damage` says for the log what was found. */
  begin(damage = "its keys are out of order"): void {
    const { clock, limits, log, hybridClock, readiness } = this.deps;
    const nowMs = clock.nowMs();
    if (this.isStopped) return;
    if (nowMs < this.notBeforeMs) return this.warnOfBrokenDisk(damage);
    this.hasWarned = false;
    this.notBeforeMs = nowMs + limits.storeRebuildIntervalMs;
    log.warn(`the store is damaged (${damage}); copying all readable records into a new file`);
    readiness.isBlocked = true;
    hybridClock.renew("the store is damaged and is being rebuilt");
    this.copyAfterRenewal(damage, RENEWAL_TRIES_MAX);
  }

  stop(): void {
    const { hybridClock, readiness } = this.deps;
    this.isStopped = true;
    this.cancel?.();
    // So that the next start checks the store, and finds the keys out of order again.
    if (readiness.isBlocked) hybridClock.isUnchecked = true;
  }

  /**
   * A file with missing records should not lie on disk together with an incarnation that was ready. If the damage fails
   * every commit, as it does for a redo log that cannot be applied, only the new identity of that file guards this.
   */
  private copyAfterRenewal(damage: string, triesLeft: number): void {
    const { storage, hybridClock } = this.deps;
    storage.commit([], (error) => {
      const failsAll = error?.isDamage === true && triesLeft === 1 && !this.isStopped;
      if (error === undefined || failsAll) return storage.rebuild((entries) => this.onRebuilt(damage, entries));
      if (!error.isDamage || this.isStopped) return this.onRebuilt(damage, undefined);
      // This commits the new incarnation again.
      hybridClock.advance();
      this.copyAfterRenewal(damage, triesLeft - 1);
    });
  }

  private warnOfBrokenDisk(damage: string): void {
    if (this.hasWarned || this.deps.readiness.isBlocked) return;
    this.hasWarned = true;
    this.deps.log.warn(
      `the store is damaged again soon after its rebuild (${damage}): replace this node's disk once \`murmur ok-to-stop --disk\` agrees`,
    );
  }

  private onRebuilt(damage: string, entries: number | undefined): void {
    const { clock, limits, log, merkle, meter, hybridClock, readiness, onRebuilt } = this.deps;
    meter.count("murmur_store_rebuilds_total", { end: entries === undefined ? "failed" : "complete" });
    if (entries === undefined) {
      log.warn(
        "the store could not be rebuilt, and this node counts towards no quorum. Either free disk space for a second copy of the store: it is tried again. Or stop this node, move its data directory away and start it: it gets its records from the other nodes",
      );
      if (!this.isStopped) this.cancel = clock.after(limits.storeRebuildIntervalMs, () => this.begin(damage));
      return;
    }
    log.info("the store was rebuilt; missing records come from the other nodes", { rows: entries });
    merkle.rebuild(() => {
      readiness.isBlocked = false;
      hybridClock.isUnchecked = true;
      // Syncs since the first renewal compared the old file: they do not count for the new one.
      hybridClock.renew("the store was rebuilt");
      onRebuilt();
    });
  }
}
