/**
 * Merkle trees: sums over all rows, by which two replicas find their differences (Merkle 1987, Dynamo 4.7).
 *
 * Every write updates the sums in constant time, because the sum of a set of rows is the xor of their digests, as in
 * Riak and Garage: it changes its leaf and the root of its partition. Two nodes add up the roots of the partitions that
 * both own. If they agree, they find out with eight bytes.
 *
 * Every change of a row goes through here, so that rows and sums always agree. The sums count durable rows: a failed
 * commit does not change them. They are in memory (leaves.ts). At an orderly stop, and from time to time before, they
 * are stored; the rest is computed again after a start (rebuild.ts).
 */

import { Reader, Writer } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import type { JobRunner } from "../../jobs/runner.js";
import {
  type Cancel,
  type NodeId,
  type Storage,
  StorageDamage,
  type StorageError,
  type World,
  type Write,
} from "../../ports.js";
import type { TokenBlock } from "../../rpc/messages.js";
import { isUnusable } from "../damage.js";
import type { Owners } from "../readiness.js";
import { ownRecord, partitionOfRow, placementOfRow, SPACE, stateOfRecord } from "../rows.js";
import type { SliceSize } from "../slice.js";
import {
  addSum,
  countOf,
  digestOfSum,
  EVERY_PARTITION,
  Leaves,
  leavesPerPartition,
  newSum,
  placementsOf,
  type Stretch,
  SUM_WORDS,
  type Sum,
} from "./leaves.js";
import { type OnRead, TreeRebuild } from "./rebuild.js";
import { Segments } from "./segments.js";

/** The storage keys of all tree records; `to` is the first key behind them. */
export const ALL_TREES = { from: Uint8Array.of(SPACE.trees), to: Uint8Array.of(SPACE.trees + 1) };

const RECORD_FORMAT = 2;

/**
 * The stored leaves of one partition.
 *
 * The next write to the partition deletes the record in the same batch, and so does the discovery that a leaf is wrong.
 * So a record that is found at a start is valid, however the process ended. (To update the record with each row would
 * double the cost of a write.)
 *
 * A record is valid only in the files in which it was written. A copy may lack rows that the record counts, if it was
 * made while they changed; with these sums it would look complete to its peers.
 */
interface TreeRecord {
  readonly placement: number;
  readonly partition: number;
  /**
   * The words of the leaves, or undefined if the record cannot be used. The next write to the partition still has to
   * delete it.
   */
  readonly leaves: Uint32Array | undefined;
}

/**
 * The dimensions and origin of stored leaves. A record can be used only if its shape is that of the leaves in memory.
 */
interface TreeShape {
  readonly partitions: number;
  readonly leaves: number;
  /** The identity of the store's files: see `Storage.identity`. */
  readonly identity: string;
}

function keyOf(placement: number, partition: number): Uint8Array {
  return new Writer(6).u8(SPACE.trees).u8(placement).u32(partition).finish();
}

/** Stores the leaves of a partition; `words` are undefined if it has no rows. */
function putTree(
  placement: number,
  partition: number,
  { partitions, leaves, identity }: TreeShape,
  words: Uint32Array | undefined,
): Write {
  const writer = new Writer(64 + (words?.byteLength ?? 0)).u8(RECORD_FORMAT).u32(partitions).u32(leaves).text(identity);
  if (words !== undefined) writer.words(words);
  return ownRecord(keyOf(placement, partition), writer.finish());
}

function removeTree(placement: number, partition: number): Write {
  return { key: keyOf(placement, partition), value: undefined };
}

/** Reads some records from a position on. Throws StorageDamage. */
function readTrees(
  storage: Storage,
  from: Uint8Array,
  shape: TreeShape,
  size: SliceSize,
): { readonly records: TreeRecord[]; readonly next: Uint8Array | undefined } {
  const rows = storage.scan(from, ALL_TREES.to, size.rowsMax, size.bytesMax);
  const records = rows.map(({ key, value }) => recordOf(key, value, shape));
  const last = rows.at(-1);
  return { records, next: last === undefined ? undefined : Buffer.concat([last.key, Uint8Array.of(0)]) };
}

function recordOf(key: Uint8Array, value: Uint8Array, shape: TreeShape): TreeRecord {
  const address = new Reader(key.subarray(1));
  const placement = address.u8();
  const partition = address.u32();
  try {
    return { placement, partition, leaves: leavesOf(new Reader(stateOfRecord(key, value)), shape) };
  } catch (error) {
    if (!isUnusable(error)) throw error;
    return { placement, partition, leaves: undefined };
  }
}

/**
 * The words of a record's leaves, or undefined if the record has another format, was made with other limits, or belongs
 * to other files.
 */
function leavesOf(reader: Reader, { partitions, leaves, identity }: TreeShape): Uint32Array | undefined {
  if (reader.u8() !== RECORD_FORMAT || reader.u32() !== partitions || reader.u32() !== leaves) return undefined;
  if (reader.text() !== identity) return undefined;
  if (reader.remaining === 0) return new Uint32Array(leaves * SUM_WORDS);
  const words = reader.words(leaves * SUM_WORDS);
  reader.end();
  return words;
}

type OnCommitted = (error?: StorageError) => void;

/** Keeps sums of its own over parts of leaves, which have to follow the rows as the leaves do. */
export interface TreeWatcher {
  /** A row's record has durably replaced another one. Undefined means that there is no record. */
  onChange(row: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void;
  /** These leaves are computed again, because their sums may be wrong. */
  onInvalid(stretch: Stretch): void;
}

/** Adds the records that follow from a change of a row to its batch. `before` is undefined if it is absent or damaged. */
export interface RowDeriver {
  derive(row: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined, batch: Write[]): void;
}

type PartitionId = { readonly placement: number; readonly partition: number };

/** What is known of a partition's stored record. */
interface RecordState {
  /** There may be a record, valid or not: the next write to the partition deletes it. */
  mayExist: boolean;
  /** There is a record, and it is valid. */
  isValid: boolean;
  /** This process has found a record on disk. */
  isFound: boolean;
  /** The number of pending commits of rows in the partition. */
  pendingRows: number;
}

/** How many records one turn stores. They are few, because the turn has to encode and hash their leaves. */
const RECORDS_PER_TURN = 16;
const SAVE_PAUSE_MS = 10;

export class Merkle {
  /** The sums in memory. Only this class changes them. */
  readonly leaves: Leaves;
  readonly segments: Segments;
  private readonly watchers: TreeWatcher[] = [];
  private readonly derivers: RowDeriver[] = [];
  private readonly treeRebuild: TreeRebuild;
  /** The state of each stored record, by placement and partition. */
  private readonly records: RecordState[][];
  private isStopped = false;
  private wasBuilt = false;
  private cancel: Cancel | undefined;
  /** The callbacks that wait until the trees are built. */
  private readonly waiting: Array<() => void> = [];

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    private readonly owners: Owners,
    jobs: JobRunner,
  ) {
    this.leaves = new Leaves(owners, leavesPerPartition(owners, limits));
    this.treeRebuild = new TreeRebuild(world, limits, jobs, this.leaves, (stretch) => this.invalidate(stretch));
    const isKnown = (stretch: Stretch) => this.wasBuilt && this.treeRebuild.isKnown(stretch, EVERY_PARTITION);
    this.segments = new Segments(world, limits, this.leaves, isKnown);
    this.watch(this.segments);
    // Until the disk has been read, each partition may have a record.
    this.records = [];
    this.addPlacements();
  }

  watch(watcher: TreeWatcher): void {
    this.watchers.push(watcher);
  }

  /** Unlike those of derived.ts, this deriver sees the rows of all buckets, and needs no read for the record before. */
  deriveWith(deriver: RowDeriver): void {
    this.derivers.push(deriver);
  }

  /** Adds empty trees for the placements that the layout has got. */
  addPlacements(): void {
    const { placements, partitions } = this.owners;
    const unknown = (): RecordState => ({ mayExist: true, isValid: false, isFound: false, pendingRows: 0 });
    while (this.records.length < placements) this.records.push(Array.from({ length: partitions }, unknown));
    this.leaves.addPlacements();
  }

  /** Loads the stored leaves, computes the missing ones from the rows, and stores all of them from time to time. */
  build(onBuilt: () => void, onRead: OnRead): void {
    this.treeRebuild.onRead = onRead;
    this.waiting.push(onBuilt);
    this.load(ALL_TREES.from);
  }

  /** Computes all leaves again after a store rebuild. */
  rebuild(onBuilt: () => void): void {
    this.waiting.push(onBuilt);
    // Records that are still being loaded belong to the former store.
    this.cancel?.();
    this.wasBuilt = false;
    for (const placement of this.records.keys()) {
      this.invalidate({ placement, first: 0, end: this.leaves.perPlacement });
    }
    this.computeMissing();
  }

  /**
   * Stores all leaves that are known, so that the next start need not compute them. Rows may still be merged meanwhile.
   */
  stop(onStopped: () => void): void {
    this.isStopped = true;
    this.cancel?.();
    // By then all pending commits have called back and are counted in the sums.
    this.world.storage.commit([], () => {
      this.treeRebuild.stop();
      const writes = [...this.unsaved()].map((id) => this.recordToSave(id));
      this.world.storage.commit(writes, () => onStopped());
    });
  }

  /** Whether the first build has ended, so that the sums count all readable rows. */
  get isBuilt(): boolean {
    return this.wasBuilt;
  }

  /** Whether the sums count all durable rows now, with no leaf being computed. */
  get isUpToDate(): boolean {
    return this.wasBuilt && this.treeRebuild.isIdle;
  }

  get rows(): number {
    return countOf(this.leaves.all);
  }

  /** How many leaves there are, and the files that they belong to. */
  private get shape(): TreeShape {
    const { owners, leaves, world } = this;
    return { partitions: owners.partitions, leaves: leaves.perPartition, identity: world.storage.identity() };
  }

  /** How many leaves have rows that the disk cannot read. */
  get unreadableLeaves(): number {
    return this.treeRebuild.unreadableLeaves;
  }

  /** Whether any row in the partition of this one has a commit pending. If none has, a scan shows their latest records. */
  hasPendingBeside(row: Uint8Array): boolean {
    return this.recordStateOf(placementOfRow(row), partitionOfRow(row, this.owners.partitions)).pendingRows > 0;
  }

  /** Replaces a row's latest record `before` by `after`. Undefined means that there is no record. */
  commit(row: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined, onDone: OnCommitted): void {
    this.write(row, before, after, (error) => {
      if (error === undefined) {
        this.treeRebuild.change(row, before, after);
        for (const watcher of this.watchers) watcher.onChange(row, before, after);
      }
      onDone(error);
    });
  }

  /** Replaces a record that cannot be read. Its digest is unknown, so the leaf is computed again. */
  replace(row: Uint8Array, after: Uint8Array | undefined, onDone: OnCommitted): void {
    this.write(row, undefined, after, (error) => {
      if (error === undefined) this.treeRebuild.again(row);
      onDone(error);
    });
  }

  /** Computes leaves again that differ from what is stored. Until then they look different from every peer's. */
  recheck(stretch: Stretch): void {
    this.treeRebuild.againAll(stretch);
  }

  /** Eight bytes over all rows that this node and a peer both own. */
  digestWith(peer: NodeId): Uint8Array {
    const { owners } = this;
    return this.digestOf((placement, partition) => {
      const nodes = owners.ownersOf(placement, partition);
      return nodes.includes(peer) && nodes.includes(owners.self);
    });
  }

  /** Eight bytes over all rows of the partitions that `counts` accepts. */
  digestOf(counts: (placement: number, partition: number) => boolean): Uint8Array {
    const { owners, leaves } = this;
    const sum = newSum();
    for (const placement of placementsOf(owners)) {
      const isShared = (partition: number) => counts(placement, partition);
      for (let partition = 0; partition < owners.partitions; partition++) {
        if (isShared(partition)) addSum(sum, leaves.root(placement, partition));
      }
      this.randomizeUnknown(sum, { placement, first: 0, end: leaves.perPlacement }, isShared);
    }
    return digestOfSum(sum);
  }

  /** The sum of a block of tokens in the partitions that `counts` accepts; undefined if it is less than a leaf. */
  sumOf(placement: number, block: TokenBlock, counts: (partition: number) => boolean): Sum | undefined {
    const stretch = this.leaves.stretchOf(placement, block);
    if (stretch === undefined) return undefined;
    const sum = this.leaves.sumOf(stretch, counts);
    this.randomizeUnknown(sum, stretch, counts);
    return sum;
  }

  /**
   * Gives the sum of a stretch a random digest if it lacks rows, because a peer may have lost the same ones. It is a new
   * one each time, so that two replicas that both lack rows differ too.
   */
  private randomizeUnknown(sum: Sum, stretch: Stretch, counts: (partition: number) => boolean): void {
    const { random } = this.world;
    if (!this.treeRebuild.isKnown(stretch, counts)) sum.set([random.u32(), random.u32()]);
  }

  private write(
    row: Uint8Array,
    before: Uint8Array | undefined,
    after: Uint8Array | undefined,
    onDone: OnCommitted,
  ): void {
    const partition = partitionOfRow(row, this.owners.partitions);
    const batch: Write[] = [{ key: row, value: after }];
    for (const deriver of this.derivers) deriver.derive(row, before, after, batch);
    this.commitTo({ placement: placementOfRow(row), partition }, batch, onDone);
  }

  /** Commits rows, and deletes the partition's record in the same batch: it would not count them. */
  private commitTo({ placement, partition }: PartitionId, batch: Write[], onDone: OnCommitted): void {
    const record = this.recordStateOf(placement, partition);
    const deletesRecord = record.mayExist;
    if (deletesRecord) batch.push(removeTree(placement, partition));
    record.pendingRows++;
    this.world.storage.commit(batch, (error) => {
      record.pendingRows--;
      if (error === undefined && deletesRecord) {
        record.mayExist = false;
        record.isValid = false;
      }
      onDone(error);
    });
  }

  /** Deletes the records of these leaves: they may count rows that the disk has lost, and would be trusted. */
  private invalidate(stretch: Stretch): void {
    for (const watcher of this.watchers) watcher.onInvalid(stretch);
    const { placement, first, end } = stretch;
    const { perPartition } = this.leaves;
    for (let partition = Math.floor(first / perPartition); partition * perPartition < end; partition++) {
      const record = this.recordStateOf(placement, partition);
      record.isValid = false;
      if (record.mayExist) this.commitTo({ placement, partition }, [], () => {});
    }
  }

  private load(from: Uint8Array): void {
    const { scanRowsMax: rowsMax, scanBytesMax: bytesMax } = this.limits;
    try {
      const { records, next } = readTrees(this.world.storage, from, this.shape, { rowsMax, bytesMax });
      for (const { placement, partition, leaves } of records) this.take(placement, partition, leaves);
      if (next !== undefined) {
        this.cancel = this.world.clock.after(0, () => this.load(next));
        return;
      }
      for (const record of this.records.flat()) record.mayExist &&= record.isFound;
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      // It is unknown which records exist. The missing leaves are computed, and the next write to a partition deletes
      // its record.
    }
    this.computeMissing();
  }

  /** Computes the leaves without a valid record, and calls `onBuilt`. */
  private computeMissing(): void {
    for (const stretch of this.unknownStretches()) this.treeRebuild.add(stretch);
    this.treeRebuild.run(() => {
      this.wasBuilt = true;
      this.treeRebuild.onRead = undefined;
      this.warnOfDamage();
      this.scheduleSaves();
      for (const onBuilt of this.waiting.splice(0)) onBuilt();
    });
  }

  private take(placement: number, partition: number, words: Uint32Array | undefined): void {
    const record = this.records[placement]?.[partition];
    if (record === undefined) return;
    record.isFound = true;
    if (words === undefined) return;
    record.isValid = true;
    this.leaves.load(placement, partition, words);
  }

  /** The partitions without a valid record, neighbours as one stretch. */
  private unknownStretches(): { placement: number; first: number; end: number }[] {
    const { perPartition } = this.leaves;
    return this.records.flatMap((partitions, placement) => {
      const stretches: { placement: number; first: number; end: number }[] = [];
      for (const [partition, { isValid }] of partitions.entries()) {
        if (isValid) continue;
        const first = partition * perPartition;
        const last = stretches.at(-1);
        if (last?.end === first) last.end += perPartition;
        else stretches.push({ placement, first, end: first + perPartition });
      }
      return stretches;
    });
  }

  private scheduleSaves(): void {
    if (this.isStopped) return;
    this.cancel = this.world.clock.after(this.limits.treeNoteIntervalMs, () => this.saveSome(this.unsaved()));
  }

  /**
   * Stores some records, and goes on after a pause. A round stores each partition at most once. Each write deletes the
   * record of its partition, so under a steady load the round would never end otherwise.
   */
  private saveSome(round: Iterator<PartitionId>): void {
    const due: Write[] = [];
    while (due.length < RECORDS_PER_TURN) {
      const next = round.next();
      if (next.done === true) break;
      due.push(this.recordToSave(next.value));
    }
    if (due.length > 0) this.world.storage.commit(due, () => {});
    if (due.length === RECORDS_PER_TURN) {
      if (!this.isStopped) this.cancel = this.world.clock.after(SAVE_PAUSE_MS, () => this.saveSome(round));
      return;
    }
    this.treeRebuild.retry();
    this.scheduleSaves();
  }

  /** Partitions without a valid record whose leaves are known and count all rows, with no commit pending. */
  private *unsaved(): IterableIterator<PartitionId> {
    if (!this.wasBuilt) return;
    const { perPartition } = this.leaves;
    for (const [placement, partitions] of this.records.entries()) {
      for (const [partition, { isValid, pendingRows }] of partitions.entries()) {
        const first = partition * perPartition;
        if (isValid || pendingRows > 0) continue;
        if (this.treeRebuild.isKnown({ placement, first, end: first + perPartition }, EVERY_PARTITION))
          yield { placement, partition };
      }
    }
  }

  /** The record to store for a partition. From now on the next write deletes it, even before it is durable. */
  private recordToSave({ placement, partition }: PartitionId): Write {
    Object.assign(this.recordStateOf(placement, partition), { mayExist: true, isValid: true });
    const isEmpty = countOf(this.leaves.root(placement, partition)) === 0;
    return putTree(placement, partition, this.shape, isEmpty ? undefined : this.leaves.leavesOf(placement, partition));
  }

  private warnOfDamage(): void {
    if (this.treeRebuild.unreadableLeaves === 0) return;
    this.world.meter.count("murmur_damaged_rows_total");
    this.world.log.warn(
      "some records of the store cannot be read: they are repaired from the other replicas. If this message comes again at the next start, stop this node, move its folder away and start it: it rebuilds from its peers",
      { leaves: this.treeRebuild.unreadableLeaves },
    );
  }

  private recordStateOf(placement: number, partition: number): RecordState {
    return this.records[placement]?.[partition] as RecordState;
  }
}
