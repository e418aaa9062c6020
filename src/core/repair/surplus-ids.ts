/**
 * Lets a busy key forget the ids beyond `keptIdsMax` at once. Tombstone collection would come hours later.
 *
 * One vote of all owners is enough here. A tombstone needs two because it leaves nothing behind that could stop a late
 * state, whereas forgotten ids leave their floor (core/crdt/idempotency.ts). For the same reason the layout may be
 * changing. test/core/crdt/forgetting-model.long.ts checks this.
 *
 * Nothing is searched or stored: an owner notices such a key when it reads or writes it. Several owners may lead at once.
 */

import { bytesToMapKey, copyOf } from "../../util/bytes.js";
import { countIds } from "../crdt/idempotency.js";
import type { AnyLattice } from "../crdt/registry.js";
import { CLOCKS_DIFFER_MS } from "../crdt/stamp.js";
import type { Cancel, NodeId } from "../ports.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { Replica } from "../replica/replica.js";
import { bucketOfRow, partitionOfRow, placementOfRow } from "../replica/rows.js";
import { digestOfIds, isAtRest } from "../replica/tombstones.js";
import type { Ring } from "../ring/ring.js";
import type { SyncParts } from "./blocks.js";
import { type Candidate, collectAtOwners, type PollParts, pollVotes } from "./tombstone-poll.js";

type SurplusIdsParts = PollParts &
  Pick<SyncParts, "clock" | "isAlive"> & {
    readonly ring: Pick<Ring, "writeOwnerSetsOf">;
    readonly others: readonly NodeId[];
    readonly replica: Pick<Replica, "latestRow">;
    readonly entryAges: Pick<EntryAges, "passedMs">;
    readonly latticeOf: (bucket: string) => AnyLattice;
    /** Whether all members have the ability `folded-sums`. Each of them merges states, as a coordinator at least. */
    readonly doAllKeepSums: () => boolean;
    /** Reads a row from all its owners, and repairs those that are behind. */
    readonly repairRow: (row: Uint8Array, onDone: () => void) => void;
  };

/** The first owner leads a vote at this multiple of `keptIdsMax`, so that many writes share the cost of one. */
const FIRST_LEADS_AT = 1.0625;
/** The others lead later. They are needed if the first owner runs an earlier release, or its clock is ahead. */
const OTHERS_LEAD_AT = 1.25;
/** The pause between two attempts for one row. */
const PAUSE_MS = 1000;
/** The most rows at a time. Any other has its turn at a later write. */
const ROWS_MAX = 1024;

export class SurplusIds {
  /** The rows that are in an attempt or in the pause after it, each with its timer. */
  private readonly timers = new Map<string, Cancel>();
  private isStopped = false;

  /** A vote waits behind the large writes of its own key, so it gets more time than a silent peer would. */
  private readonly patientParts: PollParts;

  constructor(private readonly parts: SurplusIdsParts) {
    const { rpc, ring, limits } = parts;
    this.patientParts = { rpc, ring, limits: { ...limits, peerSilenceMsMax: limits.syncDeadlineMs } };
  }

  /** The replica has read or committed this state. Reads count too, because a key that refuses writes has no commits. */
  consider(row: Uint8Array, state: Uint8Array): void {
    const { limits, ring } = this.parts;
    const share = countIds(state) / limits.keptIdsMax;
    if (share < FIRST_LEADS_AT || (share < OTHERS_LEAD_AT && this.ownersOf(row)[0] !== ring.self)) return;
    const key = bytesToMapKey(row);
    if (this.timers.has(key) || this.timers.size >= ROWS_MAX) return;
    // The row may be a view of a large frame.
    const copy = copyOf(row);
    const pause = () => this.after(key, PAUSE_MS, () => this.timers.delete(key));
    this.after(key, 0, () => this.forget(copy, pause));
  }

  stop(): void {
    this.isStopped = true;
    for (const cancel of this.timers.values()) cancel();
  }

  private after(key: string, delayMs: number, step: () => void): void {
    if (!this.isStopped) this.timers.set(key, this.parts.clock.after(delayMs, step));
  }

  private forget(row: Uint8Array, onDone: () => void): void {
    const candidate = this.candidateOf(row);
    if (candidate === undefined) return onDone();
    pollVotes(this.patientParts, [candidate], (unanimous) => {
      if (this.isStopped) return;
      // One owner alone may have an old change. Quorums need not ask it, and anti-entropy skips rows that keep changing.
      if (unanimous.length === 0) this.parts.repairRow(row, onDone);
      else collectAtOwners(this.parts, unanimous, onDone);
    });
  }

  private candidateOf(row: Uint8Array): Candidate | undefined {
    const { replica, latticeOf, limits, entryAges, isAlive } = this.parts;
    const owners = this.ownersOf(row);
    const encoded = owners.every(isAlive) ? replica.latestRow(row)?.state : undefined;
    if (encoded === undefined) return undefined;
    const lattice = latticeOf(bucketOfRow(row));
    const state = lattice.decode(encoded);
    // Each owner votes only for a time that has passed by its own clock.
    const passedUs = (entryAges.passedMs - CLOCKS_DIFFER_MS) * 1000;
    const surplusUs = lattice.forgettableUs(state, 0, limits.keptIdsMax);
    const upToUs = surplusUs <= passedUs ? surplusUs : lattice.forgettableUs(state, passedUs, Number.POSITIVE_INFINITY);
    if (upToUs === 0 || !this.isOneVoteEnough(lattice, state, upToUs)) return undefined;
    return { row, upToUs, owners, digest: digestOfIds(lattice, row, state, upToUs) };
  }

  /**
   * An earlier release miscounts if a late state has a larger sum, or an increment that no owner had at the vote. A former
   * owner may have such an increment, and so may a node that is down, among its hints.
   */
  private isOneVoteEnough(lattice: AnyLattice, state: unknown, upToUs: number): boolean {
    const { doAllKeepSums, ring, others, isAlive } = this.parts;
    return (
      doAllKeepSums() || (isAtRest(ring.topology) && others.every(isAlive) && lattice.haveSumsOnlyGrown(state, upToUs))
    );
  }

  /** All nodes that get the writes of a row: while it moves, its owners in both layouts. */
  private ownersOf(row: Uint8Array): NodeId[] {
    const { ring } = this.parts;
    return [...new Set(ring.writeOwnerSetsOf(placementOfRow(row), partitionOfRow(row, ring.partitions)).flat())];
  }
}
