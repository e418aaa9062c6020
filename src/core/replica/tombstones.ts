/**
 * Tombstone collection at one replica: where a replica deletes a state.
 *
 * All other changes only add to a state: they move it up its lattice. Collection removes a tombstone, an expired value
 * or old idempotency keys, so all replicas of the row must agree first. core/repair/collection/votes.ts leads the
 * steps:
 *
 * 1. All replicas vote that they have the same dead state D, durably and with no commit pending. From this moment T1 on
 *    no replica has less than D.
 * 2. When no entry from before T1 can be accepted any more, all of them vote the same again, each in the same
 *    incarnation.
 * 3. Each deletes its row, if it still has exactly D.
 *
 * Deleted data does not come back: any state older than D was made, or read from a ready replica, before T1. Entries
 * with it are too old by step 3 (entry-age.ts). While a replica is down there is no vote, and nothing is collected. A
 * replica that lost data is in a new incarnation, and is not ready to vote.
 *
 * New writes are not lost: D counts as dead only when its stamp is below the time of every trusted clock. Every write
 * after T1 has a later stamp, and wins over a D that arrives late.
 *
 * A restored disk brings nothing back either. Before a replica collects, it raises the bound of its stamps, which its
 * peers remember. So the restored store finds out that it is old, and its rows are doubtful (core/repair/restored-rows.ts).
 *
 * The mark of cleared ranges counts as a tombstone once the replica has purged the cells that it covers (marks.ts).
 *
 * A page of ids needs no step 2, because its row never had another state. page-rows.ts deletes overdue ones without a vote.
 *
 * Nothing is collected while the layout changes, or while a former replica has rows: it would hand older states over.
 *
 * Expiry is judged by a clock that never goes back, at the time of the slowest trusted clock. A replica whose own clock
 * is off does not vote.
 */

import { copyOf, equalBytes, MalformedBytes, Writer } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { DIGEST_BYTES, hash128 } from "../../util/hash.js";
import { agreed } from "../crdt/agreed.js";
import { isMarkState } from "../crdt/clear-mark.js";
import { mayHaveIds } from "../crdt/idempotency.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { Actor } from "../crdt/stamp.js";
import { StorageDamage } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { Collectable, TombstoneReply } from "../rpc/messages.js";
import type { Acceptor } from "./acceptor.js";
import { isUnusable } from "./damage.js";
import type { FeedHorizon } from "./horizon.js";
import { isPageRow } from "./page-rows.js";
import { ownsAt } from "./readiness.js";
import type { ReplicaDeps } from "./replica.js";
import {
  bucketOfRow,
  digestOfRecord,
  encodeRecord,
  isRow,
  partitionOfRow,
  placementOfRow,
  stateOfRecord,
} from "./rows.js";

/** What is collected: a whole row (`upToUs` is 0), or its idempotency keys up to that time. */
type RowOrIds = Pick<Collectable, "row" | "upToUs">;

const IDS_SEED = 0x69647320;

/** Whether the present replicas are the only nodes that have rows. */
export function isAtRest({ phase, leaving }: Topology): boolean {
  return phase === "stable" && leaving.length === 0;
}

export class Tombstones {
  constructor(
    private readonly deps: ReplicaDeps,
    private readonly acceptor: Pick<Acceptor, "mayForget">,
    private readonly horizon: Pick<FeedHorizon, "raise">,
  ) {}

  /** Votes, in steps 1 and 2 of a collection: says for which rows this replica has exactly this state. */
  vote(rows: readonly Collectable[]): TombstoneReply {
    const agreed = rows.map((each) => this.matchingRecord(each) !== undefined);
    return { kind: "tombstone-reply", actor: this.deps.hybridClock.actor, agreed };
  }

  /**
   * Deletes the rows, in step 3 of a collection. `onDone` is called when all that could be deleted is deleted durably.
   */
  collect(votedAs: Actor, rows: readonly Collectable[], onDone: (reply: TombstoneReply) => void): void {
    const { actor } = this.deps.hybridClock;
    this.deps.hybridClock.advance();
    const { ownership, limits } = this.deps;
    const isInFeed = ({ row, upToUs }: Collectable) =>
      upToUs === 0 &&
      isRow(row) &&
      !isPageRow(row) &&
      ownership.topology.features?.get(bucketOfRow(row))?.feed !== undefined;
    if (rows.some(isInFeed)) this.horizon.raise(limits.carrierAgeMaxMs);
    const collectOne = (dead: Collectable, onDeleted: (isDeleted: boolean) => void) => {
      const record = actor === votedAs ? this.matchingRecord(dead) : undefined;
      if (record === undefined) return onDeleted(false);
      this.delete(dead, record, (isDeleted) => {
        if (isDeleted && dead.upToUs === 0) this.deps.collectedRows.note(dead.row, dead.digest);
        onDeleted(isDeleted);
      });
    };
    each(rows, collectOne, (agreed) => onDone({ kind: "tombstone-reply", actor, agreed }));
  }

  private delete({ row, upToUs }: RowOrIds, record: Uint8Array, onDeleted: (isDeleted: boolean) => void): void {
    const { world, merkle } = this.deps;
    const remaining = upToUs === 0 ? undefined : this.recordWithoutIds(row, record, upToUs);
    merkle.commit(row, record, remaining, (error) => {
      if (error === undefined)
        world.meter.count(
          upToUs === 0 ? "murmur_tombstones_collected_total" : "murmur_idempotency_keys_collected_total",
        );
      onDeleted(error === undefined);
    });
  }

  private recordWithoutIds(row: Uint8Array, record: Uint8Array, upToUs: number): Uint8Array {
    const lattice = this.deps.latticeOf(bucketOfRow(row));
    return encodeRecord(row, lattice.encode(lattice.forget(lattice.decode(stateOfRecord(row, record)), upToUs)));
  }

  /** Deletes an old row of a restored disk that no ready replica has; see core/repair/restored-rows.ts. */
  drop(row: Uint8Array, onDone: (isDeleted: boolean) => void): void {
    const record = this.soleRecord(row, () => !this.isReadyFor(row));
    if (record === undefined) return onDone(false);
    this.deps.world.meter.count("murmur_dropped_rows_total");
    this.delete({ row, upToUs: 0 }, record, onDone);
  }

  /** Whether a whole record is collectable, as far as this node can tell. Throws StorageDamage. */
  isDead(row: Uint8Array, record: Uint8Array): boolean {
    const lattice = this.deps.latticeOf(bucketOfRow(row));
    if (judgeUnchecked(lattice, record, (state) => this.seemsDead(lattice, state)) !== true) return false;
    stateOfRecord(row, record);
    return true;
  }

  /**
   * What is collectable of a stored row, for its replicas to vote on, or undefined if nothing is. For a second vote on
   * idempotency keys, `votedUpToUs` is the time of the first one, because more keys are old enough by now. Throws
   * StorageDamage if the row is damaged, but only when something seems collectable.
   */
  collectable(row: Uint8Array, record: Uint8Array, votedUpToUs: number | undefined): Collectable | undefined {
    const lattice = this.deps.latticeOf(bucketOfRow(row));
    return judgeUnchecked(lattice, record, (state) => {
      const isDead = this.seemsDead(lattice, state);
      const upToUs = isDead ? 0 : this.votableUs(lattice, state, record, votedUpToUs);
      if (!isDead && upToUs === 0) return undefined;
      // The checksum is verified last, because most rows have nothing to collect.
      stateOfRecord(row, record);
      const digest = isDead ? copyOf(digestOfRecord(record)) : digestOfIds(lattice, row, state, upToUs);
      return { row, upToUs, digest };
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

  /** The latest record of a row, if it has exactly the state to collect and this replica may vote on it. */
  private matchingRecord(toCollect: Collectable): Uint8Array | undefined {
    const { row, digest, upToUs } = toCollect;
    if (upToUs > 0) return this.recordWithIds(toCollect);
    if (!isAtRest(this.deps.ownership.topology)) return undefined;
    if (!this.isReadyFor(row) || this.deps.entryAges.isClockOff) return undefined;
    const isSame = (record: Uint8Array) => equalBytes(digestOfRecord(record), digest) && this.isDead(row, record);
    return this.soleRecord(row, (record) => isSame(record) && this.isPast(row, record) && this.isPurged(row, record));
  }

  /** Whether no cell would come back if this record were collected. Only a mark can hide cells. */
  private isPurged(row: Uint8Array, record: Uint8Array): boolean {
    return !isMarkState(record.subarray(DIGEST_BYTES)) || this.deps.marks.leftToPurge(row) === undefined;
  }

  /** Whether nothing older than this tombstone can be agreed on any more. */
  private isPast(row: Uint8Array, record: Uint8Array): boolean {
    const lattice = this.deps.latticeOf(bucketOfRow(row));
    if (lattice.tag !== agreed.tag) return true;
    const stamp = lattice.lastStamp(lattice.decode(stateOfRecord(row, record)));
    return stamp !== undefined && this.acceptor.mayForget(row, stamp);
  }

  /**
   * The latest record of a row, if it has exactly the idempotency keys to collect. Only these must match and be
   * durable: a row in use always has commits pending. The replica need not be ready, nor the layout at rest, because
   * the state keeps a floor against older ones: see core/repair/surplus-ids.ts.
   */
  private recordWithIds({ row, digest, upToUs }: Collectable): Uint8Array | undefined {
    const { world, latticeOf, ownership, entryAges } = this.deps;
    if (!isRow(row) || !ownsAt(ownership, row) || entryAges.isClockOff) return undefined;
    if (upToUs > entryAges.passedMs * 1000) return undefined;
    const lattice = latticeOf(bucketOfRow(row));
    const matches = (record: Uint8Array | undefined) =>
      record !== undefined &&
      equalBytes(digestOfIds(lattice, row, lattice.decode(stateOfRecord(row, record)), upToUs), digest);
    try {
      const latest = world.storage.latest(row);
      return matches(world.storage.durable(row)) && matches(latest) ? latest : undefined;
    } catch (error) {
      if (isUnusable(error)) return undefined;
      throw error;
    }
  }

  /** The durable record of a row, if it meets a condition and no newer one is pending. */
  private soleRecord(row: Uint8Array, condition: (record: Uint8Array) => boolean): Uint8Array | undefined {
    const { storage } = this.deps.world;
    try {
      const record = storage.durable(row);
      const latest = storage.latest(row);
      const isSole = record !== undefined && latest !== undefined && equalBytes(record, latest);
      return isSole && condition(record) ? record : undefined;
    } catch (error) {
      // A damaged row may have had any state.
      if (error instanceof StorageDamage) return undefined;
      throw error;
    }
  }

  private isReadyFor(row: Uint8Array): boolean {
    const { ownership, readiness } = this.deps;
    if (!isRow(row) || !ownsAt(ownership, row)) return false;
    return readiness.isReady(placementOfRow(row), partitionOfRow(row, ownership.partitions));
  }
}

/**
 * Judges the state in a record whose checksum is not verified. Returns undefined if the state is malformed. Some parts
 * of a state are decoded only when they are read (crdt/known-changes.ts), so `judge` may be the first to notice that.
 */
function judgeUnchecked<T>(lattice: AnyLattice, record: Uint8Array, judge: (state: unknown) => T): T | undefined {
  try {
    return judge(lattice.decode(record.subarray(DIGEST_BYTES)));
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

export function digestOfIds(lattice: AnyLattice, row: Uint8Array, state: unknown, upToUs: number): Uint8Array {
  const ids = lattice.forgettable(state, upToUs);
  return hash128(IDS_SEED, new Writer(4 + row.length + ids.length).long(row).raw(ids).finish());
}
