/**
 * Tombstone collection at one replica: where a replica deletes a state.
 *
 * All other changes only add to a state: they move it up its lattice. Collection removes a tombstone, an expired value
 * or old idempotency keys, so all replicas of the record must agree first. core/repair/collection/votes.ts leads the
 * steps:
 *
 * 1. All replicas vote that they have the same dead state D, durably and with no commit pending. From this moment T1 on
 *    no replica has less than D.
 * 2. When no entry from before T1 can be accepted any more, all of them vote the same again, each in the same
 *    incarnation.
 * 3. Each deletes its record, if it still has exactly D.
 *
 * Deleted data does not come back: any state older than D was made, or read from a ready replica, before T1. Entries
 * with it are too old by step 3 (entry-age.ts). While a replica is down there is no vote, and nothing is collected. A
 * replica that lost data is in a new incarnation, and is not ready to vote.
 *
 * New writes are not lost: D counts as dead only when its stamp is below the time of every trusted clock. Every write
 * after T1 has a later stamp, and wins over a D that arrives late.
 *
 * A restored disk brings nothing back either. A replica raises the bound of its stamps when it votes, so its peers have
 * remembered that bound long before step 3, which this replica may not live to see. So the restored store finds out that
 * it is old, and its records are doubtful (core/repair/restored-records.ts).
 *
 * The mark of cleared ranges counts as a tombstone once the replica has purged the cells that it covers (marks.ts).
 *
 * A page of ids needs no step 2, because its record never had another state. page-records.ts deletes overdue ones without
 * a vote.
 *
 * Nothing is collected while the layout changes, or while a former replica has records: it would hand older states
 * over.
 *
 * Expiry is judged by a clock that never goes back, at the time of the slowest trusted clock. A replica whose own clock
 * is off does not vote.
 */

import { copyOf, equalBytes, MalformedBytes, Writer } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { DIGEST_BYTES, hash128 } from "../../util/hash.js";
import { agreed } from "../crdt/agreement/agreed.js";
import { mayHaveIds } from "../crdt/idempotency/idempotency.js";
import type { AnyLattice } from "../crdt/registry.js";
import { isMarkState } from "../crdt/rows/clear-mark.js";
import type { Actor } from "../crdt/stamp.js";
import { StorageDamage } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { Collectable, TombstoneReply } from "../rpc/messages.js";
import type { Acceptor } from "./agreement/acceptor.js";
import { isPageKey } from "./agreement/page-records.js";
import { isUnusable } from "./damage.js";
import type { FeedHorizon } from "./horizon.js";
import { ownsAt } from "./readiness.js";
import type { ReplicaDeps } from "./replica.js";
import {
  bucketIn,
  digestOfRecord,
  encodeRecord,
  isStorageKey,
  partitionIn,
  placementIn,
  stateOfRecord,
} from "./storage-keys.js";

/** What is collected: a whole record (`upToUs` is 0), or its idempotency keys up to that time. */
type RecordOrIds = Pick<Collectable, "storageKey" | "upToUs">;

const IDS_SEED = 0x69647320;

/** Whether the present replicas are the only nodes that have records. */
export function isAtRest({ phase, leaving }: Topology): boolean {
  return phase === "stable" && leaving.length === 0;
}

export class Tombstones {
  constructor(
    private readonly deps: ReplicaDeps,
    private readonly acceptor: Pick<Acceptor, "mayForget">,
    private readonly horizon: Pick<FeedHorizon, "raise">,
  ) {}

  /** Votes, in steps 1 and 2 of a collection: says for which records this replica has exactly this state. */
  vote(records: readonly Collectable[]): TombstoneReply {
    const agreed = records.map((each) => this.matchingRecord(each) !== undefined);
    if (agreed.includes(true)) this.deps.hybridClock.advance();
    return { kind: "tombstone-reply", actor: this.deps.hybridClock.actor, agreed };
  }

  /**
   * Deletes the records, in step 3 of a collection. `onDone` is called when all that could be deleted is deleted
   * durably.
   */
  collect(votedAs: Actor, records: readonly Collectable[], onDone: (reply: TombstoneReply) => void): void {
    const { actor } = this.deps.hybridClock;
    this.deps.hybridClock.advance();
    const { ownership, limits } = this.deps;
    const isInFeed = ({ storageKey, upToUs }: Collectable) =>
      upToUs === 0 &&
      isStorageKey(storageKey) &&
      !isPageKey(storageKey) &&
      ownership.topology.features?.get(bucketIn(storageKey))?.feed !== undefined;
    if (records.some(isInFeed)) this.horizon.raise(limits.writeAgeMsMax);
    const collectOne = (dead: Collectable, onDeleted: (isDeleted: boolean) => void) => {
      const record = actor === votedAs ? this.matchingRecord(dead) : undefined;
      if (record === undefined) return onDeleted(false);
      this.delete(dead, record, (isDeleted) => {
        if (isDeleted && dead.upToUs === 0) this.deps.collectedRecords.note(dead.storageKey, dead.digest);
        onDeleted(isDeleted);
      });
    };
    each(records, collectOne, (agreed) => onDone({ kind: "tombstone-reply", actor, agreed }));
  }

  private delete(
    { storageKey, upToUs }: RecordOrIds,
    record: Uint8Array,
    onDeleted: (isDeleted: boolean) => void,
  ): void {
    const { world, merkle } = this.deps;
    const remaining = upToUs === 0 ? undefined : this.recordWithoutIds(storageKey, record, upToUs);
    merkle.commit(storageKey, record, remaining, (error) => {
      if (error === undefined)
        world.meter.count(
          upToUs === 0 ? "murmur_tombstones_collected_total" : "murmur_idempotency_keys_collected_total",
        );
      onDeleted(error === undefined);
    });
  }

  private recordWithoutIds(storageKey: Uint8Array, record: Uint8Array, upToUs: number): Uint8Array {
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    return encodeRecord(
      storageKey,
      lattice.encode(lattice.forget(lattice.decode(stateOfRecord(storageKey, record)), upToUs)),
    );
  }

  /** Deletes an old record of a restored disk that no ready replica has; see core/repair/restored-records.ts. */
  drop(storageKey: Uint8Array, onDone: (isDeleted: boolean) => void): void {
    const record = this.soleRecord(storageKey, () => !this.isReadyFor(storageKey));
    if (record === undefined) return onDone(false);
    this.deps.world.meter.count("murmur_dropped_rows_total");
    this.delete({ storageKey, upToUs: 0 }, record, onDone);
  }

  /** Whether a whole record is collectable, as far as this node can tell. Throws StorageDamage. */
  isDead(storageKey: Uint8Array, record: Uint8Array): boolean {
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    if (judgeUnchecked(lattice, record, (state) => this.seemsDead(lattice, state)) !== true) return false;
    stateOfRecord(storageKey, record);
    return true;
  }

  /**
   * What is collectable of a stored record, for its replicas to vote on, or undefined if nothing is. For a second vote
   * on idempotency keys, `votedUpToUs` is the time of the first one, because more keys are old enough by now. Throws
   * StorageDamage if the record is damaged, but only when something seems collectable.
   */
  collectable(storageKey: Uint8Array, record: Uint8Array, votedUpToUs: number | undefined): Collectable | undefined {
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    return judgeUnchecked(lattice, record, (state) => {
      const isDead = this.seemsDead(lattice, state);
      const upToUs = isDead ? 0 : this.votableUs(lattice, state, record, votedUpToUs);
      if (!isDead && upToUs === 0) return undefined;
      // The checksum is verified last, because most records have nothing to collect.
      stateOfRecord(storageKey, record);
      const digest = isDead ? copyOf(digestOfRecord(record)) : digestOfIds(lattice, storageKey, state, upToUs);
      return { storageKey, upToUs, digest };
    });
  }

  private votableUs(lattice: AnyLattice, state: unknown, record: Uint8Array, votedUpToUs: number | undefined): number {
    if (!mayHaveIds(record.subarray(DIGEST_BYTES))) return 0;
    return lattice.forgettableUs(state, votedUpToUs || this.idsUpToUs(lattice, state), Number.POSITIVE_INFINITY);
  }

  private idsUpToUs(lattice: AnyLattice, state: unknown): number {
    const { idKeptMs, keptIdsMax } = this.deps.limits;
    const latestUs = this.deps.entryAges.passedMs * 1000;
    return Math.min(latestUs, lattice.forgettableUs(state, latestUs - idKeptMs * 1000, keptIdsMax));
  }

  private seemsDead(lattice: AnyLattice, state: unknown): boolean {
    const latestMs = this.deps.entryAges.passedMs;
    return lattice.isDead(state, latestMs) && (lattice.lastStamp(state)?.timeUs ?? 0) <= latestMs * 1000;
  }

  /** The latest record under a storage key, if it has exactly the state to collect and this replica may vote on it. */
  private matchingRecord(toCollect: Collectable): Uint8Array | undefined {
    const { storageKey, digest, upToUs } = toCollect;
    if (upToUs > 0) return this.recordWithIds(toCollect);
    if (!isAtRest(this.deps.ownership.topology)) return undefined;
    if (!this.isReadyFor(storageKey) || this.deps.entryAges.isClockOff) return undefined;
    const isSame = (record: Uint8Array) =>
      equalBytes(digestOfRecord(record), digest) && this.isDead(storageKey, record);
    return this.soleRecord(
      storageKey,
      (record) => isSame(record) && this.isPast(storageKey, record) && this.isPurged(storageKey, record),
    );
  }

  /** Whether no cell would come back if this record were collected. Only a mark can hide cells. */
  private isPurged(storageKey: Uint8Array, record: Uint8Array): boolean {
    return !isMarkState(record.subarray(DIGEST_BYTES)) || this.deps.marks.leftToPurge(storageKey) === undefined;
  }

  /** Whether nothing older than this tombstone can be agreed on any more. */
  private isPast(storageKey: Uint8Array, record: Uint8Array): boolean {
    const lattice = this.deps.latticeOf(bucketIn(storageKey));
    if (lattice.tag !== agreed.tag) return true;
    const stamp = lattice.lastStamp(lattice.decode(stateOfRecord(storageKey, record)));
    return stamp !== undefined && this.acceptor.mayForget(storageKey, stamp);
  }

  /**
   * The latest record under a storage key, if it has exactly the idempotency keys to collect. Only these must match and
   * be durable: a record in use always has commits pending. The replica need not be ready, nor the layout at rest,
   * because the state keeps a floor against older ones: see core/repair/idempotency/surplus-ids.ts.
   */
  private recordWithIds({ storageKey, digest, upToUs }: Collectable): Uint8Array | undefined {
    const { world, latticeOf, ownership, entryAges } = this.deps;
    if (!isStorageKey(storageKey) || !ownsAt(ownership, storageKey) || entryAges.isClockOff) return undefined;
    if (upToUs > entryAges.passedMs * 1000) return undefined;
    const lattice = latticeOf(bucketIn(storageKey));
    const matches = (record: Uint8Array | undefined) =>
      record !== undefined &&
      equalBytes(digestOfIds(lattice, storageKey, lattice.decode(stateOfRecord(storageKey, record)), upToUs), digest);
    try {
      const latest = world.storage.latest(storageKey);
      return matches(world.storage.durable(storageKey)) && matches(latest) ? latest : undefined;
    } catch (error) {
      if (isUnusable(error)) return undefined;
      throw error;
    }
  }

  /** The durable record under a storage key, if it meets a condition and no newer one is pending. */
  private soleRecord(storageKey: Uint8Array, condition: (record: Uint8Array) => boolean): Uint8Array | undefined {
    const { storage } = this.deps.world;
    try {
      const record = storage.durable(storageKey);
      const latest = storage.latest(storageKey);
      const isSole = record !== undefined && latest !== undefined && equalBytes(record, latest);
      return isSole && condition(record) ? record : undefined;
    } catch (error) {
      // A damaged record may have had any state.
      if (error instanceof StorageDamage) return undefined;
      throw error;
    }
  }

  private isReadyFor(storageKey: Uint8Array): boolean {
    const { ownership, readiness } = this.deps;
    if (!isStorageKey(storageKey) || !ownsAt(ownership, storageKey)) return false;
    return readiness.isReady(placementIn(storageKey), partitionIn(storageKey, ownership.partitions));
  }
}

/**
 * Judges the state in a record whose checksum is not verified. Returns undefined if the state is malformed. Some parts
 * of a state are decoded only when they are read (crdt/agreement/known-changes.ts), so `judge` may be the first to
 * notice that.
 */
function judgeUnchecked<T>(lattice: AnyLattice, record: Uint8Array, judge: (state: unknown) => T): T | undefined {
  try {
    return judge(lattice.decode(record.subarray(DIGEST_BYTES)));
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

export function digestOfIds(lattice: AnyLattice, storageKey: Uint8Array, state: unknown, upToUs: number): Uint8Array {
  const ids = lattice.forgettable(state, upToUs);
  return hash128(IDS_SEED, new Writer(4 + storageKey.length + ids.length).long(storageKey).raw(ids).finish());
}
