/**
 * Checks the leaves of the Merkle trees against the stored records: `LeafCheck` during a scrub, `treeFault` in tests.
 */

import { compareBytes, Writer } from "../../../util/bytes.js";
import type { Storage, StoreEntry } from "../../ports.js";
import type { Ownership } from "../readiness.js";
import { ALL_RECORDS, placementIn, positionAfter, SPACE, TOKEN_BITS, TOKEN_OFFSET } from "../storage-keys.js";
import {
  addRecord,
  addSum,
  areSame,
  EVERY_PARTITION,
  Leaves,
  newSum,
  removeRecord,
  type Stretch,
  type Sum,
} from "./leaves.js";
import type { Merkle, TreeWatcher } from "./tree.js";

const TOKEN_END = TOKEN_OFFSET + TOKEN_BITS / 8;

/** A leaf that takes more than one turn to read. */
interface LongLeaf {
  readonly leaf: number;
  /** The position before which the records have been read. */
  position: Uint8Array;
  /** The sum of the records before that position, with their changes since they were read. */
  readonly read: Sum;
}

/**
 * Compares leaves with their records while a scrub reads all records. Only this finds a record that the disk has lost
 * without an error.
 *
 * Leaves are numbered through all partitions and placements, in the order of records. Records behind the last leaf
 * belong to no placement, so this node did not write them. Between two turns the sums count all durable records, so a
 * leaf that was read in one turn must have exactly the sum of its records. A leaf may take several turns, as one key
 * with thousands of cells does. Then the writes to records that have been read are added to their sum.
 */
export class LeafCheck implements TreeWatcher {
  private readonly perPlacement: number;
  private long: LongLeaf | undefined;

  constructor(
    private readonly ownership: Ownership,
    private readonly merkle: Merkle,
  ) {
    this.perPlacement = merkle.leaves.perPlacement;
    merkle.watch(this);
  }

  onChange(storageKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const { long } = this;
    if (long === undefined || compareBytes(storageKey, long.position) >= 0 || this.numberOf(storageKey) !== long.leaf)
      return;
    if (before !== undefined) removeRecord(long.read, before);
    if (after !== undefined) addRecord(long.read, after);
  }

  onInvalid({ placement, first, end }: Stretch): void {
    const leaf = (this.long?.leaf ?? -1) - placement * this.perPlacement;
    if (first <= leaf && leaf < end) this.giveUp();
  }

  /** The number of leaves of all placements. */
  get total(): number {
    return this.perPlacement * this.ownership.placements;
  }

  /** The leaf of a storage key or position. */
  numberOf(position: Uint8Array): number {
    if ((position[0] as number) < SPACE.records) return 0;
    const placement = position[1] ?? 0;
    if ((position[0] as number) > SPACE.records || placement >= this.ownership.placements) return this.total;
    const address = Buffer.alloc(TOKEN_END);
    address.set(position.subarray(0, TOKEN_END));
    return placement * this.perPlacement + this.merkle.leaves.leafOfStorageKey(address);
  }

  /** The position where a leaf begins. */
  startOf(leaf: number): Uint8Array {
    if (leaf >= this.total) return Uint8Array.of(SPACE.records, this.ownership.placements);
    if (leaf === 0) return ALL_RECORDS.from;
    const shift = BigInt(TOKEN_BITS - Math.log2(this.perPlacement));
    const writer = new Writer(TOKEN_END).u8(SPACE.records).u8(Math.floor(leaf / this.perPlacement));
    return writer.u64(BigInt(leaf % this.perPlacement) << shift).finish();
  }

  /** Whether the leaves `first` to `end` - 1 are the sums of `records`, which must be all their stored records. */
  areTrue(first: number, end: number, records: readonly StoreEntry[]): boolean {
    if (!this.merkle.isUpToDate) return true;
    const sums = new Map<number, Sum>();
    for (const { key, value } of records) addRecord(sums.getOrInsertComputed(this.numberOf(key), newSum), value);
    // If both totals are the same too, all leaves without records are empty.
    const read = newSum();
    const kept = newSum();
    for (const sum of sums.values()) addSum(read, sum);
    for (const stretch of this.stretches(first, end)) addSum(kept, this.merkle.leaves.sumOf(stretch, EVERY_PARTITION));
    return areSame(read, kept) && [...sums].every(([leaf, sum]) => areSame(sum, this.sumOf(leaf)));
  }

  /** Adds the next part of a leaf that takes more than one turn. `isFirst` says that the leaf begins here. */
  readPart(leaf: number, records: readonly StoreEntry[], isFirst: boolean): void {
    if (isFirst) {
      this.long = this.merkle.isUpToDate ? { leaf, position: this.startOf(leaf), read: newSum() } : undefined;
    }
    const { long } = this;
    if (long === undefined) return;
    const ofLeaf = records.filter(({ key }) => this.numberOf(key) === long.leaf);
    for (const { value } of ofLeaf) addRecord(long.read, value);
    const last = ofLeaf.at(-1);
    if (last !== undefined) long.position = positionAfter(last.key);
  }

  /** Whether a long leaf, which was read to its end in this turn, differs from its records. */
  isUntrue(leaf: number): boolean {
    const { long, merkle } = this;
    this.long = undefined;
    if (long?.leaf !== leaf || !merkle.isUpToDate) return false;
    return !areSame(long.read, this.sumOf(leaf));
  }

  /** A part of the present long leaf cannot be read. */
  giveUp(): void {
    this.long = undefined;
  }

  /** Has the leaves `first` to `end` - 1 computed again. */
  recheck(first: number, end: number): void {
    for (const stretch of this.stretches(first, end)) this.merkle.recheck(stretch);
  }

  private sumOf(leaf: number): Sum {
    const first = leaf % this.perPlacement;
    return this.merkle.leaves.sumOf(
      { placement: Math.floor(leaf / this.perPlacement), first, end: first + 1 },
      EVERY_PARTITION,
    );
  }

  private stretches(first: number, end: number): Stretch[] {
    const { perPlacement } = this;
    const stretches: Stretch[] = [];
    for (let at = first; at < Math.min(end, this.total);) {
      const placement = Math.floor(at / perPlacement);
      const until = Math.min(end, (placement + 1) * perPlacement);
      const base = placement * perPlacement;
      stretches.push({ placement, first: at - base, end: until - base });
      at = until;
    }
    return stretches;
  }
}

/** Whether a record belongs to any leaf. */
export function hasLeaf(ownership: Ownership, storageKey: Uint8Array): boolean {
  return storageKey.length >= TOKEN_END && placementIn(storageKey) < ownership.placements;
}

/**
 * The first sum that differs from the durable records; undefined if all are right. Reads all records, for the simulator
 * and tests only. Throws StorageDamage.
 */
export function treeFault(storage: Storage, ownership: Ownership, merkle: Merkle): string | undefined {
  const fresh = new Leaves(ownership, merkle.leaves.perPartition);
  for (const { key, value } of storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, Number.MAX_SAFE_INTEGER)) {
    fresh.change(key, undefined, value);
  }
  if (!merkle.isUpToDate || merkle.unreadableLeaves > 0) return "some leaves of the trees are unknown";
  if (merkle.leaves.equals(fresh)) return merkle.segments.fault();
  const kept = merkle.leaves.dump();
  const read = fresh.dump();
  const line = kept.findIndex((sum, index) => sum !== read[index]);
  if (line >= 0) return `a tree has ${kept[line]}, its rows ${read[line] ?? "no such sum"}`;
  return kept.length === read.length ? undefined : `its rows have ${read[kept.length]}, a tree no such sum`;
}
