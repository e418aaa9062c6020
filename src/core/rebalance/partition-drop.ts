/**
 * The job that ends a hand-over (hand-over.ts): it deletes the records of partitions, and then their Paxos state.
 */

import { each } from "../../util/each.js";
import { busy, done, idle, type Job, type JobStep, type Outcome } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import { scanSize } from "../jobs/step-size.js";
import type { Read, StoreEntry } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import { agreementKeyOf, agreementKeysFrom } from "../replica/agreement/acceptor.js";
import { unlessDamaged } from "../replica/damage.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { countOf } from "../replica/merkle/leaves.js";
import { readSlice, type SliceSize } from "../replica/slice.js";
import { partitionBounds, stateOfRecord } from "../replica/storage-keys.js";
import type { PartitionSet } from "../ring/ring.js";

export interface DropDeps extends SyncDeps {
  readonly hybridClock: Pick<HybridClock, "advance">;
}

export type Partition = PartitionSet["all"][number];

interface Order {
  readonly partitions: readonly Partition[];
  /** Whether the node may own the partitions again, so that nothing more must be deleted. */
  isOver(): boolean;
  onDropped(partition: Partition): void;
  /** Called after the last partition, or earlier if the order is over or a commit has failed. */
  onEnd(): void;
}

/** The partition that is being deleted. */
interface Present {
  readonly order: Order;
  /** Its index in the order. */
  readonly index: number;
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** Where its records go on, or undefined if only agreements are left. */
  cursor: Uint8Array | undefined;
}

export class PartitionDrop implements Job {
  readonly name = "hand-over";
  readonly priority = "yielding";
  private readonly job: JobRun;
  private present: Present | undefined;

  constructor(private readonly deps: DropDeps) {
    this.job = deps.jobs.add(this);
  }

  /** The order before this one must have ended. */
  begin(order: Order): void {
    this.job.startWith((step) => step.end(this.release(order, 0)));
  }

  shareDone(): number {
    return this.present === undefined ? 0 : this.present.index / this.present.order.partitions.length;
  }

  nextReads(): Read[] {
    const { from, to, cursor } = this.present as Present;
    const range = cursor === undefined ? { from: agreementKeyOf(from), to: agreementKeyOf(to) } : { from: cursor, to };
    return [{ ...range, ...this.sliceSize }];
  }

  step(step: JobStep): void {
    const present = this.present as Present;
    const { order, cursor, to } = present;
    if (order.isOver()) return step.end(this.end(order, idle()));
    if (cursor === undefined) return this.dropAgreements(step, present);
    const { entries, next } = readSlice(this.deps.storage, cursor, to, this.sliceSize);
    step.count(entries.length);
    const dropRecord = (record: StoreEntry, onDone: (isDeleted: boolean) => void) => this.dropRecord(record, onDone);
    each(entries, dropRecord, (deleted) => {
      present.cursor = next;
      if (deleted.includes(false) || order.isOver()) step.end(this.end(order, idle()));
      else if (next === undefined) this.dropAgreements(step, present);
      else step.end(busy());
    });
  }

  private get sliceSize(): SliceSize {
    return this.deps.throttle.stepSize("heavy", scanSize(this.deps.limits));
  }

  /** Marks the order's next partition as no longer ready on this node. The next steps delete it. */
  private release(order: Order, index: number): Outcome {
    const { ring, readiness, hybridClock } = this.deps;
    const next = order.partitions[index];
    if (next === undefined) return this.end(order, index > 0 ? done() : idle());
    if (order.isOver()) return this.end(order, idle());
    const [placement, partition] = next;
    readiness.release(placement, partition);
    // Peers then recognize a disk that is set back to the time when it had these records.
    hybridClock.advance();
    const { from, to } = partitionBounds(placement, ring.partitions, partition);
    this.present = { order, index, from, to, cursor: from };
    return busy();
  }

  private dropRecord({ key, value }: StoreEntry, onDone: (isDeleted: boolean) => void): void {
    const { storage, merkle, replica, shelf } = this.deps;
    // A node that regains a partition accepts writes while it deletes its old copy, so a newer record may be pending.
    const record = unlessDamaged(() => storage.latest(key), value);
    const onCommitted = (error: unknown) => onDone(error === undefined);
    const state = record && unlessDamaged(() => stateOfRecord(key, record), undefined);
    // A record that fits no live generation of its bucket was not handed over, so it is set aside and not deleted.
    if (record && state && replica.isStray(key, state)) return shelf.move({ key, value: record }, onCommitted);
    // The digest in a damaged record may not be the one that the tree has.
    if (record === undefined || state !== undefined) merkle.commit(key, record, undefined, onCommitted);
    else merkle.replace(key, undefined, onCommitted);
  }

  private dropAgreements(step: JobStep, { order, index, from, to }: Present): void {
    const { rowsMax, bytesMax } = this.sliceSize;
    const keys = agreementKeysFrom(this.deps.storage, agreementKeyOf(from), rowsMax, bytesMax, agreementKeyOf(to));
    const deletes = keys.map((key) => ({ key, value: undefined }));
    step.count(deletes.length);
    if (deletes.length > 0)
      return step.tryCommit(deletes, (isDurable) => (isDurable ? busy() : this.end(order, idle())));
    const partition = order.partitions[index] as Partition;
    order.onDropped(partition);
    this.checkTree(partition);
    step.end(this.release(order, index + 1));
  }

  /** A damaged record leaves its true digest behind in the tree. */
  private checkTree([placement, partition]: Partition): void {
    const { merkle } = this.deps;
    const root = merkle.leaves.root(placement, partition);
    if (countOf(root) > 0 || root.every((word) => word === 0)) return;
    const { perPartition } = merkle.leaves;
    merkle.recheck({ placement, first: partition * perPartition, end: (partition + 1) * perPartition });
  }

  private end(order: Order, outcome: Outcome): Outcome {
    this.present = undefined;
    order.onEnd();
    return outcome;
  }
}
