/**
 * Old rows of a restored disk.
 *
 * A volume can be set back to a snapshot, or a backup or a copied folder put in the place of a store. A peer notices
 * that (core/membership/peer-incarnations.ts), or the node itself if the files are copies. Then the node begins a new
 * incarnation, in which it is not ready (core/replica/hybrid-clock.ts). The disk may have rows that all other replicas have
 * deleted, and whose tombstones they have collected. Such a row must not come back. But a row that no other replica has
 * may also be the only copy of a write.
 *
 * **A row is doubtful** if its last change is so old that it can have been collected. It is doubtful until its node has
 * synced the partition with a ready replica.
 *
 * **The other replicas decide** if N-W+1 of them are ready, because together they have every acknowledged write: their
 * state replaces the doubtful one, and if none of them has the row, it is deleted. If fewer are ready, the row may be
 * the only copy: it is merged with their state, and they accept it at any age. Until it is known how many are ready, the
 * row takes no changes, and its partition is not in sync.
 */

import type { Limits } from "../config/limits.js";
import type { StateInBytes } from "../crdt/partial-decoding.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { type EntryAges, skewMsMax, writtenAtUs } from "../replica/entry-age.js";
import { type ChangingOwnership, isReadyIn, type Readiness } from "../replica/readiness.js";
import { bucketOfRow, partitionOfRow, placementOfRow } from "../replica/rows.js";
import type { Entry } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import { readOthers } from "./row-repair.js";

interface RestoredRowsDeps {
  readonly limits: Limits;
  readonly ownership: ChangingOwnership;
  readonly readiness: Readiness;
  readonly entryAges: EntryAges;
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** The ready partitions that a replica has reported, see `isReadyIn`; undefined if it has not, or is down. */
  readonly reportOf: (node: NodeId) => readonly Uint8Array[] | undefined;
}

/** The parts that `decide` needs. They are passed to it, because they are created after `RestoredRows`. */
type DecisionDeps = Pick<SyncDeps, "rpc" | "ring" | "replica" | "tombstones">;

export class RestoredRows {
  constructor(private readonly deps: RestoredRowsDeps) {}

  /**
   * Whether another replica's state replaces the stored one, instead of being merged with it. Returns undefined if that
   * is not known yet. Registers need not ask, because the later stamp wins.
   */
  isReplaced(row: Uint8Array, stored: StateInBytes<unknown>): boolean | undefined {
    if (this.isDecided(row) || stored.lastStamp === undefined) return false;
    return this.isOld(stored.lastStamp.timeUs) && this.doOthersDecide(row);
  }

  /** The creation time of a row for a sync, if it was read at `readUs` from a replica that is not ready. */
  createdAtUs(row: Uint8Array, state: Uint8Array, readUs: number): number {
    const { readiness } = this.deps;
    // All rows of a new replica have come during the change of the layout, in which no tombstone is collected. The old
    // replicas must accept them at any age, or a write that only the new ones got would appear without a feed's
    // knowledge.
    if (readiness.isEmptied && readiness.isNewcomer(...this.placeOf(row))) return readUs;
    const isReadyHere = readiness.isReady(...this.placeOf(row));
    if (!isReadyHere && this.doOthersDecide(row) === false) return readUs;
    const lattice = this.deps.latticeOf(bucketOfRow(row));
    return writtenAtUs(lattice, lattice.decode(state), readUs);
  }

  /**
   * Decides about a row that another replica has refused as too old. `onDecided` gets whether the partition can be in
   * sync.
   */
  decide(deps: DecisionDeps, { row, createdAtUs }: Entry, onDecided: (isDecided: boolean) => void): void {
    const { limits, latticeOf, entryAges } = this.deps;
    if (this.isDecided(row) || !this.isOld(createdAtUs)) return onDecided(true);
    if (this.doOthersDecide(row) !== true) return onDecided(false);
    // The timeout is short, because the sync waits.
    readOthers(deps, row, limits.peerSilenceMsMax, (responses, ready) => {
      if (!this.doCover(row, ready)) return onDecided(false);
      const lattice = latticeOf(bucketOfRow(row));
      const states = [...ready]
        .flatMap((replica) => responses.get(replica)?.state ?? [])
        .map((each) => lattice.decode(each));
      if (states.length === 0) return deps.tombstones.drop(row, onDecided);
      const state = lattice.encode(states.reduce((merged, each) => lattice.merge(merged, each)));
      const entry = { row, state, createdAtUs: entryAges.nowUs() };
      deps.replica.merge("sync", [entry], ([result]) => onDecided(result?.status === "ok"));
    });
  }

  private isDecided(row: Uint8Array): boolean {
    return this.deps.readiness.hasSyncedWithReady(...this.placeOf(row));
  }

  /** Whether a row that was last changed at this time can have been collected. */
  private isOld(changedUs: number): boolean {
    const { readiness, limits, entryAges } = this.deps;
    // Collection needs the votes of all replicas, so nothing was collected since this node ceased to be ready.
    const ageMsMin = Math.max(limits.carrierAgeMaxMs, readiness.notReadyMs - skewMsMax(limits));
    return entryAges.nowUs() - changedUs > ageMsMin * 1000;
  }

  /** Whether enough other replicas are ready to decide; undefined while some have not reported. */
  private doOthersDecide(row: Uint8Array): boolean | undefined {
    const { ownership, reportOf } = this.deps;
    const [placement, partition] = this.placeOf(row);
    const others = ownership.readReplicasOf(placement, partition).filter((replica) => replica !== ownership.self);
    const ready = others.filter((replica) => isReadyIn(reportOf(replica), placement, partition));
    if (this.doCover(row, new Set(ready))) return true;
    return others.some((replica) => reportOf(replica) === undefined) ? undefined : false;
  }

  /** Whether these ready replicas have every acknowledged write. */
  private doCover(row: Uint8Array, ready: Set<NodeId>): boolean {
    return this.deps.readiness.isCovered(...this.placeOf(row), { synced: new Set(), ready });
  }

  private placeOf(row: Uint8Array): [placement: number, partition: number] {
    return [placementOfRow(row), partitionOfRow(row, this.deps.ownership.partitions)];
  }
}
