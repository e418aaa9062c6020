/**
 * Lets a busy key forget the ids beyond `keptIdsMax` at once. Tombstone collection would come hours later.
 *
 * One vote of all replicas is enough here. A tombstone needs two because it leaves nothing behind that could stop a
 * late state, whereas forgotten ids leave their floor (core/crdt/idempotency/idempotency.ts). For the same reason the
 * layout may be changing. test/core/crdt/idempotency/forgetting-model.long.ts checks this.
 *
 * Nothing is searched or stored: a replica notices such a key when it reads or writes it. Several replicas may lead at
 * once.
 */

import { bytesToMapKey, lastingCopy } from "../../../util/bytes.js";
import { countIds } from "../../crdt/idempotency/idempotency.js";
import type { AnyLattice } from "../../crdt/registry.js";
import { CLOCKS_DIFFER_MS } from "../../crdt/stamp.js";
import type { Cancel, NodeId } from "../../ports.js";
import type { EntryAges } from "../../replica/entry-age.js";
import type { Replica } from "../../replica/replica.js";
import { bucketIn, partitionIn, placementIn } from "../../replica/storage-keys.js";
import { digestOfIds } from "../../replica/tombstones.js";
import type { Ring } from "../../ring/ring.js";
import type { SyncDeps } from "../blocks.js";
import { type Candidate, collectAtReplicas, type PollDeps, pollVotes } from "../tombstone-poll.js";

type SurplusIdsDeps = PollDeps &
  Pick<SyncDeps, "clock" | "isAlive"> & {
    readonly ring: Pick<Ring, "writeReplicaSetsOf">;
    readonly replica: Pick<Replica, "latestRecord">;
    readonly entryAges: Pick<EntryAges, "passedMs">;
    readonly latticeOf: (bucket: string) => AnyLattice;
    /** Reads a record from all its replicas, and repairs those that are behind. */
    readonly repairRecord: (storageKey: Uint8Array, onDone: () => void) => void;
  };

/** The first replica leads a vote at this multiple of `keptIdsMax`, so that many writes share the cost of one. */
const FIRST_LEADS_AT = 1.0625;
/** The others lead later. They are needed if the clock of the first replica is ahead. */
const OTHERS_LEAD_AT = 1.25;
/** The pause between two attempts for one record. */
const PAUSE_MS = 1000;
/** The most records at a time. Any other waits for a later write. */
const RECORDS_MAX = 1024;

export class SurplusIds {
  /** The records that are in an attempt or in the pause after it, each with its timer. */
  private readonly timers = new Map<string, Cancel>();
  private isStopped = false;

  /** A vote waits behind the large writes of its own key, so it gets more time than a silent peer would. */
  private readonly patientDeps: PollDeps;

  constructor(private readonly deps: SurplusIdsDeps) {
    const { rpc, ring, limits } = deps;
    this.patientDeps = { rpc, ring, limits: { ...limits, peerSilenceMsMax: limits.syncDeadlineMs } };
  }

  /** The replica has read or committed this state. Reads count too, because a key that refuses writes has no commits. */
  consider(storageKey: Uint8Array, state: Uint8Array): void {
    const { limits, ring } = this.deps;
    const share = countIds(state) / limits.keptIdsMax;
    if (share < FIRST_LEADS_AT || (share < OTHERS_LEAD_AT && this.replicasOf(storageKey)[0] !== ring.self)) return;
    const key = bytesToMapKey(storageKey);
    if (this.timers.has(key) || this.timers.size >= RECORDS_MAX) return;
    const copy = lastingCopy(storageKey);
    const pause = () => this.after(key, PAUSE_MS, () => this.timers.delete(key));
    this.after(key, 0, () => this.forget(copy, pause));
  }

  stop(): void {
    this.isStopped = true;
    for (const cancel of this.timers.values()) cancel();
  }

  private after(key: string, delayMs: number, callback: () => void): void {
    if (!this.isStopped) this.timers.set(key, this.deps.clock.after(delayMs, callback));
  }

  private forget(storageKey: Uint8Array, onDone: () => void): void {
    const candidate = this.candidateOf(storageKey);
    if (candidate === undefined) return onDone();
    pollVotes(this.patientDeps, [candidate], (unanimous) => {
      if (this.isStopped) return;
      // One replica alone may have an old change. Quorums need not ask it, and anti-entropy skips records that keep
      // changing.
      if (unanimous.length === 0) this.deps.repairRecord(storageKey, onDone);
      else collectAtReplicas(this.deps, unanimous, onDone);
    });
  }

  private candidateOf(storageKey: Uint8Array): Candidate | undefined {
    const { replica, latticeOf, limits, entryAges, isAlive } = this.deps;
    const replicas = this.replicasOf(storageKey);
    const encoded = replicas.every(isAlive) ? replica.latestRecord(storageKey)?.state : undefined;
    if (encoded === undefined) return undefined;
    const lattice = latticeOf(bucketIn(storageKey));
    const state = lattice.decode(encoded);
    // Each replica votes only for a time that has passed by its own clock.
    const passedUs = (entryAges.passedMs - CLOCKS_DIFFER_MS) * 1000;
    const surplusUs = lattice.forgettableUs(state, 0, limits.keptIdsMax);
    const upToUs = surplusUs <= passedUs ? surplusUs : lattice.forgettableUs(state, passedUs, Number.POSITIVE_INFINITY);
    if (upToUs === 0) return undefined;
    return { storageKey, upToUs, replicas, digest: digestOfIds(lattice, storageKey, state, upToUs) };
  }

  /** All nodes that get the writes of a record: while it moves, its replicas in both layouts. */
  private replicasOf(storageKey: Uint8Array): NodeId[] {
    const { ring } = this.deps;
    return [
      ...new Set(ring.writeReplicaSetsOf(placementIn(storageKey), partitionIn(storageKey, ring.partitions)).flat()),
    ];
  }
}
