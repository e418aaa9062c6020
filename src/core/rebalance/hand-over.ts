/**
 * The hand-over: how a node gets rid of partitions that it no longer owns.
 *
 * It syncs each with one present replica, so that this has all that the node had: a write at ONE may be nowhere else.
 * Mostly the sums agree, and no record is sent. Then it deletes the records, and the agreements (partition-drop.ts).
 *
 * A node that gains a partition does the same with what it still has of it from an earlier time, and begins empty.
 */

import { shuffled } from "../../util/seeded-random.js";
import type { NodeId, Storage } from "../ports.js";
import type { AntiEntropy } from "../repair/anti-entropy.js";
import type { Move } from "../repair/exchange.js";
import { partitionsWhere } from "../repair/sync-scope.js";
import { agreementKeyOf } from "../replica/agreement/acceptor.js";
import { unlessDamaged } from "../replica/damage.js";
import { partitionBounds } from "../replica/storage-keys.js";
import type { PartitionSet } from "../ring/ring.js";
import type { DropDeps, Partition, PartitionDrop } from "./partition-drop.js";

export interface HandOverDeps extends DropDeps {
  readonly antiEntropy: Pick<AntiEntropy, "run">;
}

/** Whether a partition has records or agreements. */
export function isStored(storage: Storage, partitions: number, [placement, partition]: Partition): boolean {
  const { from, to } = partitionBounds(placement, partitions, partition);
  return unlessDamaged(
    () => storage.scan(from, to, 1).length > 0 || storage.scan(agreementKeyOf(from), agreementKeyOf(to), 1).length > 0,
    true,
  );
}

/** The hand-over of one phase. */
export class HandOver {
  /** The partitions that are not deleted yet, by placement. */
  private readonly left: Set<number>[];

  constructor(
    private readonly deps: HandOverDeps,
    private readonly drop: PartitionDrop,
    partitions: PartitionSet,
    /** Whether the node has stopped or gone on to another step, in which it may own the partitions again. */
    private readonly isOver: () => boolean,
  ) {
    this.left = partitions.byPlacement.map((numbers) => new Set(numbers));
  }

  get partitionsLeft(): number {
    return this.left.reduce((sum, { size }) => sum + size, 0);
  }

  /** Hands over all that one replica takes, and deletes it. `onDone` says whether it is worth going on at once. */
  next(onDone: (goesOn: boolean) => void): void {
    const { ring, antiEntropy } = this.deps;
    const peer = this.chooseReplica();
    if (peer === undefined) return onDone(false);
    const partitions = partitionsWhere(
      ring,
      (placement, partition) =>
        this.left[placement]?.has(partition) === true && ring.readReplicasOf(placement, partition).includes(peer),
    );
    const synced: Partition[] = [];
    const onSynced = (placement: number, partition: number) => void synced.push([placement, partition]);
    const move: Move = {
      kind: "hand-over",
      topologyVersion: ring.topologyVersion,
      partitions,
      onSynced,
      onPulled() {},
    };
    antiEntropy.run({ peer, isCheck: false, bucket: undefined, move }, () => {
      const before = this.partitionsLeft;
      this.drop.begin({
        partitions: synced,
        isOver: this.isOver,
        onDropped: ([placement, partition]) => this.left[placement]?.delete(partition),
        onEnd: () => onDone(this.partitionsLeft < before),
      });
    });
  }

  /**
   * Chooses the replica to hand over to, in this datacenter if possible. The choice is random, so that a replica that
   * fails does not hold up the rest.
   */
  private chooseReplica(): NodeId | undefined {
    const { ring, random, isAlive } = this.deps;
    const isNear = (node: NodeId) => ring.datacenterOf(node) === ring.datacenterOf(ring.self);
    const candidates = this.left.flatMap((numbers, placement) =>
      [...numbers].flatMap((partition) => {
        const up = ring.readReplicasOf(placement, partition).filter(isAlive);
        return up.some(isNear) ? up.filter(isNear) : up;
      }),
    );
    return shuffled(random, [...new Set(candidates)])[0];
  }
}
