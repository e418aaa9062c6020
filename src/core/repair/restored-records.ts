/**
 * Old records of a restored disk.
 *
 * A volume can be set back to a snapshot, or a backup or a copied folder put in the place of a store. A peer notices
 * that (core/membership/peer-incarnations.ts), or the node itself if the files are copies. Then the node begins a new
 * incarnation, in which it is not ready (core/replica/hybrid-clock.ts). The disk may have records that all other
 * replicas have deleted, and whose tombstones they have collected. Such a record must not come back. But a record that
 * no other replica has may also be the only copy of a write.
 *
 * **A record is doubtful** if its last change is so old that it can have been collected. It is doubtful until its node
 * has synced the partition with a ready replica.
 *
 * **The other replicas decide** if N-W+1 of them are ready, because together they have every acknowledged write: their
 * state replaces the doubtful one, and if none of them has the record, it is deleted. If fewer are ready, the record
 * may be the only copy: it is merged with their state, and they accept it at any age. Until it is known how many are
 * ready, the record takes no changes, and its partition is not in sync.
 */

import type { Limits } from "../config/limits.js";
import type { StateInBytes } from "../crdt/packed/partial-decoding.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { NodeId } from "../ports.js";
import { type EntryAges, skewMsMax, writtenAtUs } from "../replica/entry-age.js";
import { type ChangingOwnership, isReadyIn, type Readiness } from "../replica/readiness.js";
import { bucketIn, partitionIn, placementIn } from "../replica/storage-keys.js";
import type { Entry } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import { readOthers } from "./record-repair.js";

interface RestoredRecordsDeps {
  readonly limits: Limits;
  readonly ownership: ChangingOwnership;
  readonly readiness: Readiness;
  readonly entryAges: EntryAges;
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** The ready partitions that a replica has reported, see `isReadyIn`; undefined if it has not, or is down. */
  readonly reportOf: (node: NodeId) => readonly Uint8Array[] | undefined;
}

/** The parts that `decide` needs. They are passed to it, because they are created after `RestoredRecords`. */
type DecisionDeps = Pick<SyncDeps, "rpc" | "ring" | "replica" | "tombstones">;

export class RestoredRecords {
  constructor(private readonly deps: RestoredRecordsDeps) {}

  /**
   * Whether another replica's state replaces the stored one, instead of being merged with it. Returns undefined if that
   * is not known yet. Registers need not ask, because the later stamp wins.
   */
  isReplaced(storageKey: Uint8Array, stored: StateInBytes<unknown>): boolean | undefined {
    if (this.isDecided(storageKey) || stored.lastStamp === undefined) return false;
    return this.isOld(stored.lastStamp.timeUs) && this.doOthersDecide(storageKey);
  }

  /** The creation time of a record for a sync, if it was read at `readUs` from a replica that is not ready. */
  createdAtUs(storageKey: Uint8Array, state: Uint8Array, readUs: number): number {
    const { readiness } = this.deps;
    // All records of a new replica have come during the change of the layout, in which no tombstone is collected. The
    // old replicas must accept them at any age, or a write that only the new ones got would appear without a feed's
    // knowledge.
    if (readiness.isEmptied && readiness.isNewcomer(...this.placeOf(storageKey))) return readUs;
    const isReadyHere = readiness.isReady(...this.placeOf(storageKey));
    if (!isReadyHere && this.doOthersDecide(storageKey) === false) return readUs;
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    return writtenAtUs(lattice, lattice.decode(state), readUs);
  }

  /**
   * Decides about a record that another replica has refused as too old. `onDecided` gets whether the partition can be
   * in sync.
   */
  decide(deps: DecisionDeps, { storageKey, createdAtUs }: Entry, onDecided: (isDecided: boolean) => void): void {
    const { limits, latticeOf, entryAges } = this.deps;
    if (this.isDecided(storageKey) || !this.isOld(createdAtUs)) return onDecided(true);
    if (this.doOthersDecide(storageKey) !== true) return onDecided(false);
    // The timeout is short, because the sync waits.
    readOthers(deps, storageKey, limits.peerSilenceMsMax, (responses, ready) => {
      if (!this.doCover(storageKey, ready)) return onDecided(false);
      const lattice = latticeOf(bucketIn(storageKey));
      const states = [...ready]
        .flatMap((replica) => responses.get(replica)?.state ?? [])
        .map((each) => lattice.decode(each));
      if (states.length === 0) return deps.tombstones.drop(storageKey, onDecided);
      const state = lattice.encode(states.reduce((merged, each) => lattice.merge(merged, each)));
      const entry = { storageKey, state, createdAtUs: entryAges.nowUs() };
      deps.replica.merge("sync", [entry], ([result]) => onDecided(result?.status === "ok"));
    });
  }

  private isDecided(storageKey: Uint8Array): boolean {
    return this.deps.readiness.hasSyncedWithReady(...this.placeOf(storageKey));
  }

  /** Whether a record that was last changed at this time can have been collected. */
  private isOld(changedUs: number): boolean {
    const { readiness, limits, entryAges } = this.deps;
    // Collection needs the votes of all replicas, so nothing was collected since this node ceased to be ready.
    const ageMsMin = Math.max(limits.carrierAgeMaxMs, readiness.notReadyMs - skewMsMax(limits));
    return entryAges.nowUs() - changedUs > ageMsMin * 1000;
  }

  /** Whether enough other replicas are ready to decide; undefined while some have not reported. */
  private doOthersDecide(storageKey: Uint8Array): boolean | undefined {
    const { ownership, reportOf } = this.deps;
    const [placement, partition] = this.placeOf(storageKey);
    const others = ownership.readReplicasOf(placement, partition).filter((replica) => replica !== ownership.self);
    const ready = others.filter((replica) => isReadyIn(reportOf(replica), placement, partition));
    if (this.doCover(storageKey, new Set(ready))) return true;
    return others.some((replica) => reportOf(replica) === undefined) ? undefined : false;
  }

  /** Whether these ready replicas have every acknowledged write. */
  private doCover(storageKey: Uint8Array, ready: Set<NodeId>): boolean {
    return this.deps.readiness.isCovered(...this.placeOf(storageKey), { synced: new Set(), ready });
  }

  private placeOf(storageKey: Uint8Array): [placement: number, partition: number] {
    return [placementIn(storageKey), partitionIn(storageKey, this.deps.ownership.partitions)];
  }
}
