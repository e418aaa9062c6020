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
 *
 * **Replicas that have lost their data prove no deletion**, although they are ready (core/replica/lost-data.ts). Then
 * the record is merged too, or goes to the shelf: doubtful-fate.ts has the rules.
 */

import { copyOf } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { StateInBytes } from "../crdt/packed/partial-decoding.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Clock, Log, NodeId } from "../ports.js";
import type { EmptyDisk } from "../replica/empty-disk.js";
import { type EntryAges, skewMsMax, writtenAtUs } from "../replica/entry-age.js";
import type { LostData } from "../replica/lost-data.js";
import { type ChangingOwnership, isReadyIn, type Readiness } from "../replica/readiness.js";
import { bucketIn, partitionIn, placementIn } from "../replica/storage-keys.js";
import type { Entry } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import type { Shelf } from "./buckets/shelf.js";
import { type Fate, fateOf, isRemoval, type Removal } from "./doubtful-fate.js";
import { readOthers } from "./record-repair.js";
import { RemovalLog } from "./removal-log.js";

interface RestoredRecordsDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly limits: Limits;
  readonly ownership: ChangingOwnership;
  readonly readiness: Readiness;
  readonly emptyDisk: Pick<EmptyDisk, "isEmpty">;
  readonly lostData: Pick<LostData, "mayLackWrites" | "isAcceptedSince">;
  readonly shelf: Pick<Shelf, "keep">;
  readonly entryAges: EntryAges;
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** The ready partitions that a replica has reported, see `isReadyIn`; undefined if it has not, or is down. */
  readonly reportOf: (node: NodeId) => readonly Uint8Array[] | undefined;
  /** Whether a peer is in an incarnation that this disk remembered when the node started. */
  readonly isRemembered: (node: NodeId) => boolean;
}

/** The parts that `decide` needs. They are passed to it, because they are created after `RestoredRecords`. */
type DecisionDeps = Pick<SyncDeps, "rpc" | "ring" | "replica" | "tombstones">;

export class RestoredRecords {
  /** The partitions in which each peer was ready when it last replied with its news of disks. */
  private readonly readyWithNews = new Map<NodeId, readonly Uint8Array[]>();
  private readonly removals: RemovalLog;

  constructor(private readonly deps: RestoredRecordsDeps) {
    this.removals = new RemovalLog(deps);
  }

  stop(): void {
    this.removals.flush();
  }

  /**
   * A peer has replied to this node's news of disks with its own. It has heard by then which earlier store of it this
   * disk remembers, so its table has the losses in the partitions in which it is ready.
   */
  onNews(peer: NodeId, readyPartitions: readonly Uint8Array[]): void {
    this.readyWithNews.set(peer, readyPartitions.map(copyOf));
  }

  /**
   * Whether another replica's state replaces the stored one, instead of being merged with it. Returns undefined if that
   * is not known yet. Registers need not ask, because the later stamp wins.
   */
  isReplaced(storageKey: Uint8Array, stored: StateInBytes<unknown>): boolean | undefined {
    if (this.isDecided(storageKey) || stored.lastStamp === undefined) return false;
    const fate = this.isOld(stored.lastStamp.timeUs) ? this.fateOf(storageKey, stored.lastStamp.timeUs) : "merge";
    return fate === "wait" ? undefined : isRemoval(fate);
  }

  /** Accounts for what the stored state loses. The caller commits `incoming` in its place, in the same turn. */
  beforeReplacing(storageKey: Uint8Array, stored: StateInBytes<unknown>, incoming: StateInBytes<unknown>): void {
    // A disk that is being filled has only copies of the other replicas' records.
    if (this.deps.emptyDisk.isEmpty || incoming.merge(stored).both === incoming) return;
    const fate = this.fateOf(storageKey, stored.lastStamp?.timeUs ?? 0);
    if (!isRemoval(fate)) return;
    this.shelveIfDue(fate, storageKey, stored.bytes);
    this.removals.add(fate, storageKey);
  }

  /** The creation time of a record for a sync, if it was read at `readUs` from a replica that is not ready. */
  createdAtUs(storageKey: Uint8Array, state: Uint8Array, readUs: number): number {
    if (this.isNewcomer(storageKey)) return readUs;
    const isReadyHere = this.deps.readiness.isReady(...this.placeOf(storageKey));
    if (!isReadyHere && this.fateOf(storageKey, readUs) === "merge") return readUs;
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    return writtenAtUs(lattice, lattice.decode(state), readUs);
  }

  /**
   * Decides about a record that another replica has refused as too old. `onDecided` gets whether the partition can be
   * in sync.
   */
  decide(deps: DecisionDeps, refused: Entry, onDecided: (isDecided: boolean) => void): void {
    const { limits, latticeOf, entryAges } = this.deps;
    const { storageKey, createdAtUs } = refused;
    if (this.isDecided(storageKey) || !this.isOld(createdAtUs)) return onDecided(true);
    if (!isRemoval(this.fateOf(storageKey, createdAtUs))) return onDecided(false);

    // The timeout is short, because the sync waits.
    readOthers(deps, storageKey, limits.peerSilenceMsMax, (responses, ready) => {
      // News of a loss may have come meanwhile.
      const fate = this.fateOf(storageKey, createdAtUs);
      if (!isRemoval(fate) || !this.doCover(storageKey, ready)) return onDecided(false);
      const lattice = latticeOf(bucketIn(storageKey));
      const states = [...ready]
        .flatMap((replica) => responses.get(replica)?.state ?? [])
        .map((each) => lattice.decode(each));
      if (states.length === 0) return this.remove(deps, fate, refused, onDecided);
      const state = lattice.encode(states.reduce((merged, each) => lattice.merge(merged, each)));
      const entry = { storageKey, state, createdAtUs: entryAges.nowUs() };
      deps.replica.merge("sync", [entry], ([result]) => onDecided(result?.status === "ok"));
    });
  }

  private remove(deps: DecisionDeps, fate: Removal, entry: Entry, onDone: (isRemoved: boolean) => void): void {
    const { storageKey, state } = entry;
    this.shelveIfDue(fate, storageKey, state);
    deps.tombstones.drop(storageKey, (isDeleted) => {
      if (isDeleted) this.removals.add(fate, storageKey);
      onDone(isDeleted);
    });
  }

  /** The commit that removes the state need not wait: it comes later in this turn, so it fails if this one does. */
  private shelveIfDue(fate: Removal, storageKey: Uint8Array, state: Uint8Array): void {
    if (fate !== "discard") this.deps.shelf.keep(storageKey, state, () => {});
  }

  private isDecided(storageKey: Uint8Array): boolean {
    return this.deps.readiness.hasSyncedWithReady(...this.placeOf(storageKey)) || this.isNewcomer(storageKey);
  }

  /**
   * All records of a new replica have come during the change of the layout, in which no tombstone is collected, so none
   * is doubtful. The old replicas must accept them at any age, or a write that only the new ones got would appear
   * without a feed's knowledge.
   */
  private isNewcomer(storageKey: Uint8Array): boolean {
    const { readiness } = this.deps;
    return readiness.isEmptied && readiness.isNewcomer(...this.placeOf(storageKey));
  }

  /** Whether a record that was last changed at this time can have been collected. */
  private isOld(changedUs: number): boolean {
    const { readiness, limits, entryAges } = this.deps;
    // Collection needs the votes of all replicas, so nothing was collected since this node ceased to be ready.
    const ageMsMin = Math.max(limits.writeAgeMsMax, readiness.notReadyMs - skewMsMax(limits));
    return entryAges.nowUs() - changedUs > ageMsMin * 1000;
  }

  /** The fate of a doubtful record that was last changed at this time. */
  private fateOf(storageKey: Uint8Array, changedUs: number): Fate {
    const { ownership, lostData, reportOf, isRemembered } = this.deps;
    const [placement, partition] = this.placeOf(storageKey);
    const others = ownership.readReplicasOf(placement, partition).filter((replica) => replica !== ownership.self);
    const ready = others.filter((replica) => isReadyIn(reportOf(replica), placement, partition));
    const heard = ready.filter((replica) => isReadyIn(this.readyWithNews.get(replica), placement, partition));
    const isAnySilent = others.some((replica) => reportOf(replica) === undefined);
    return fateOf({
      areEnoughReady: this.doCover(storageKey, new Set(ready)) || (isAnySilent ? undefined : false),
      hasNews: this.doCover(storageKey, new Set(heard)),
      isLossOpen: lostData.mayLackWrites(placement, partition),
      isLossAccepted: lostData.isAcceptedSince(changedUs),
      hasWitness: ready.some(isRemembered),
    });
  }

  /** Whether these ready replicas have every acknowledged write. */
  private doCover(storageKey: Uint8Array, ready: Set<NodeId>): boolean {
    return this.deps.readiness.isCovered(...this.placeOf(storageKey), { synced: new Set(), ready });
  }

  private placeOf(storageKey: Uint8Array): [placement: number, partition: number] {
    return [placementIn(storageKey), partitionIn(storageKey, this.deps.ownership.partitions)];
  }
}
