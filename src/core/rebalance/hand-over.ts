/**
 * The hand-over: how a node gets rid of partitions that it no longer owns.
 *
 * It syncs each with one present owner, so that this has all that the node had: a write at ONE may be nowhere else.
 * Mostly the sums agree, and no row is sent. Then it deletes the rows, and the records of agreements.
 *
 * A node that gains a partition does the same with what it still has of it from an earlier time, and begins empty.
 */

import { each } from "../../util/each.js";
import { shuffled } from "../../util/seeded-random.js";
import { type NodeId, type Storage, StorageDamage } from "../ports.js";
import { agreementKeysFrom } from "../repair/agreement-upkeep.js";
import type { AntiEntropy } from "../repair/anti-entropy.js";
import type { SyncParts } from "../repair/blocks.js";
import type { Move } from "../repair/exchange.js";
import { partitionsWhere } from "../repair/sync-scope.js";
import { agreementKeyOf } from "../replica/acceptor.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { countOf } from "../replica/merkle/leaves.js";
import { isSoundRecord, partitionBounds } from "../replica/rows.js";
import { readSlice } from "../replica/slice.js";
import type { PartitionSet } from "../ring/ring.js";

export interface HandOverParts extends SyncParts {
  readonly antiEntropy: Pick<AntiEntropy, "run">;
  readonly hybridClock: Pick<HybridClock, "advance">;
}

type Partition = PartitionSet["all"][number];

/** Whether a partition has rows or records of agreements. */
export function isStored(storage: Storage, partitions: number, [placement, partition]: Partition): boolean {
  const { from, to } = partitionBounds(placement, partitions, partition);
  try {
    return storage.scan(from, to, 1).length > 0 || storage.scan(agreementKeyOf(from), agreementKeyOf(to), 1).length > 0;
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return true;
  }
}

/** The hand-over of one step. */
export class HandOver {
  private readonly step: number;
  /** The partitions that are not deleted yet, by placement. */
  private readonly left: Set<number>[];

  constructor(
    private readonly parts: HandOverParts,
    partitions: PartitionSet,
    /** Whether the node has stopped or gone on to another step, in which it may own the partitions again. */
    private readonly isOver: () => boolean,
  ) {
    this.step = parts.ring.step;
    this.left = partitions.byPlacement.map((numbers) => new Set(numbers));
  }

  get partitionsLeft(): number {
    return this.left.reduce((sum, { size }) => sum + size, 0);
  }

  /** Hands over all that one owner takes, and deletes it. `onDone` says whether it is worth going on at once. */
  next(onDone: (goesOn: boolean) => void): void {
    const { ring, antiEntropy } = this.parts;
    const peer = this.chooseOwner();
    if (peer === undefined) return onDone(false);
    const partitions = partitionsWhere(
      ring,
      (placement, partition) =>
        this.left[placement]?.has(partition) === true && ring.readOwnersOf(placement, partition).includes(peer),
    );
    const synced: Partition[] = [];
    const onSynced = (placement: number, partition: number) => void synced.push([placement, partition]);
    const move: Move = { kind: "hand-over", step: this.step, partitions, onSynced, onPulled() {} };
    antiEntropy.run({ peer, isCheck: false, bucket: undefined, move }, () => {
      const before = this.partitionsLeft;
      this.dropAll(synced, () => onDone(this.partitionsLeft < before));
    });
  }

  /**
   * Chooses the owner to hand over to, in this datacenter if possible. The choice is random, so that an owner that
   * fails does not hold up the rest.
   */
  private chooseOwner(): NodeId | undefined {
    const { ring, random, isAlive } = this.parts;
    const isNear = (node: NodeId) => ring.datacenterOf(node) === ring.datacenterOf(ring.self);
    const candidates = this.left.flatMap((numbers, placement) =>
      [...numbers].flatMap((partition) => {
        const up = ring.readOwnersOf(placement, partition).filter(isAlive);
        return up.some(isNear) ? up.filter(isNear) : up;
      }),
    );
    return shuffled(random, [...new Set(candidates)])[0];
  }

  private dropAll(partitions: Partition[], onDone: () => void): void {
    const { ring, readiness, hybridClock } = this.parts;
    const next = partitions.pop();
    if (next === undefined || this.isOver()) return onDone();
    const [placement, partition] = next;
    readiness.release(placement, partition);
    // Peers then recognize a disk that is set back to the time when it had these rows.
    hybridClock.advance();
    const { from, to } = partitionBounds(placement, ring.partitions, partition);
    this.dropRows(from, to, (areDropped) => {
      if (!areDropped) return onDone();
      this.dropRecords(agreementKeyOf(from), agreementKeyOf(to), (areDropped) => {
        if (!areDropped) return onDone();
        this.onDropped(next);
        this.dropAll(partitions, onDone);
      });
    });
  }

  private dropRows(from: Uint8Array, to: Uint8Array, onDone: (areDropped: boolean) => void): void {
    const { storage, limits, merkle, throttle } = this.parts;
    throttle.soon(() => {
      if (this.isOver()) return onDone(false);
      const { rows, next } = readSlice(storage, from, to, {
        rowsMax: limits.scanRowsMax,
        bytesMax: limits.scanBytesMax,
      });
      each(
        rows,
        ({ key, value }, onDeleted: (isDeleted: boolean) => void) => {
          const record = latestOr(storage, key, value);
          const onCommitted = (error: unknown) => onDeleted(error === undefined);
          // The digest in a damaged record may not be the one that the tree has.
          if (record === undefined || isSoundRecord(key, record)) merkle.commit(key, record, undefined, onCommitted);
          else merkle.replace(key, undefined, onCommitted);
        },
        (deleted) => {
          if (deleted.includes(false)) onDone(false);
          else if (next === undefined) onDone(true);
          else this.dropRows(next, to, onDone);
        },
      );
    });
  }

  private dropRecords(from: Uint8Array, to: Uint8Array, onDone: (areDropped: boolean) => void): void {
    const { storage, limits } = this.parts;
    if (this.isOver()) return onDone(false);
    const keys = agreementKeysFrom(storage, from, limits.scanRowsMax, limits.scanBytesMax, to);
    const deletes = keys.map((key) => ({ key, value: undefined }));
    if (deletes.length === 0) return onDone(true);
    storage.commit(deletes, (error) => (error === undefined ? this.dropRecords(from, to, onDone) : onDone(false)));
  }

  private onDropped([placement, partition]: Partition): void {
    const { merkle } = this.parts;
    this.left[placement]?.delete(partition);
    // A damaged row leaves its true digest behind in the tree.
    const root = merkle.leaves.root(placement, partition);
    if (countOf(root) > 0 || root.every((word) => word === 0)) return;
    const { perPartition } = merkle.leaves;
    merkle.recheck({ placement, first: partition * perPartition, end: (partition + 1) * perPartition });
  }
}

/**
 * The latest record of a row, or else the durable one. A newcomer takes writes meanwhile, so a newer record may be
 * pending.
 */
function latestOr(storage: Storage, row: Uint8Array, durable: Uint8Array): Uint8Array | undefined {
  try {
    return storage.latest(row);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return durable;
  }
}
