/**
 * The leaves of the Merkle trees: sums of records, one for each small range of tokens, and the sums above them.
 *
 * The sum of a set of records is the xor of their stored digests, and their count. So a record is added or removed in
 * constant time, and the sum of two disjoint sets is the sum of their sums. It is kept in five words of 32 bits, which
 * JavaScript can add and xor without allocating.
 *
 * Two replicas compare the first eight bytes of a sum. Different records look equal once in 2^64 comparisons, and the
 * next write to either side shows the difference: it is found a round later, not lost.
 */

import { assert } from "../../../util/assert.js";
import { equalBytes, wordAt } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import { SUM_DIGEST_BYTES, type TokenBlock } from "../../rpc/sync-messages.js";
import type { Ownership } from "../readiness.js";
import { partitionIn, placementIn, recordBounds, TOKEN_BITS } from "../storage-keys.js";

/** The sum of a set of records: four words of digest, then the number of records. */
export type Sum = Uint32Array;

export const SUM_WORDS = 5;

const DIGEST_WORDS = 4;
const COUNT = DIGEST_WORDS;

/** The filter of `Leaves.sumOf` that leaves out no partition. */
export const EVERY_PARTITION = (): boolean => true;

export function newSum(): Sum {
  return new Uint32Array(SUM_WORDS);
}

export function countOf(sum: Sum): number {
  return sum[COUNT] as number;
}

export function areSame(a: Sum, b: Sum): boolean {
  return a.every((word, index) => word === b[index]);
}

/**
 * Adds the sum of other records. In a table of sums, `at` and `otherAt` are their first words. Adding the same records
 * twice removes their digest but counts them twice: see `subtractSum`.
 */
export function addSum(target: Uint32Array, other: Uint32Array, at = 0, otherAt = 0): void {
  for (let word = 0; word < DIGEST_WORDS; word++) {
    target[at + word] = (target[at + word] as number) ^ (other[otherAt + word] as number);
  }
  target[at + COUNT] = (target[at + COUNT] as number) + (other[otherAt + COUNT] as number);
}

/** Removes records. A count below zero wraps around, and is right again once the other records are added. */
export function subtractSum(target: Sum, other: Sum): void {
  const count = countOf(target) - countOf(other);
  addSum(target, other);
  target[COUNT] = count;
}

/** Adds one record. */
export function addRecord(sum: Sum, record: Uint8Array): void {
  xorDigest(sum, record);
  sum[COUNT] = (sum[COUNT] as number) + 1;
}

/** Removes one record. */
export function removeRecord(sum: Sum, record: Uint8Array): void {
  xorDigest(sum, record);
  sum[COUNT] = (sum[COUNT] as number) - 1;
}

/** The eight bytes that are compared with a peer. */
export function digestOfSum(sum: Sum): Uint8Array {
  const bytes = Buffer.allocUnsafe(SUM_DIGEST_BYTES);
  bytes.writeUInt32BE(sum[0] as number, 0);
  bytes.writeUInt32BE(sum[1] as number, 4);
  return bytes;
}

/** Xors a record's digest into a sum. Bytes that a damaged record lacks count as zeros, as in `digestOfRecord`. */
function xorDigest(sum: Sum, record: Uint8Array): void {
  for (let word = 0; word < DIGEST_WORDS; word++) sum[word] = (sum[word] as number) ^ wordAt(record, 4 * word);
}

/** A partition has at most 2 to this power of leaves. More would make a partition's stored record too long. */
const LEAF_BITS_MAX = 12;

/** Leaves `first` to `end` - 1 of a placement, numbered through all its partitions. */
export interface Stretch {
  readonly placement: number;
  readonly first: number;
  readonly end: number;
}

interface Partition {
  readonly root: Sum;
  leaves: Uint32Array | undefined;
}

/**
 * All sums of one node.
 *
 * Each partition has 2^bits leaves, so that a node has at most `treeLeavesMax`: with the default and 20 bytes a leaf
 * that is 1.3 MB, and 150 records a leaf at 10^7 records. A record changes its leaf and the root of its partition. The
 * other sums are not stored: they are added up when two replicas compare them, which takes a millisecond for all leaves
 * of a node. A partition without records has no leaves.
 */
export class Leaves {
  /** The sum of all records of this node. */
  readonly all = newSum();
  /** How many leaves a placement has. */
  readonly perPlacement: number;
  /** How many bits of a token give the leaf. */
  private readonly bits: number;
  private readonly placements: Partition[][] = [];

  /** `perPartition` must be a power of two. */
  constructor(
    private readonly ownership: Ownership,
    /** How many leaves a partition has. */
    readonly perPartition: number,
  ) {
    this.perPlacement = ownership.partitions * perPartition;
    this.bits = Math.log2(this.perPlacement);
    this.addPlacements();
  }

  get placementCount(): number {
    return this.placements.length;
  }

  /** Adds empty partitions for the placements that the layout has got. */
  addPlacements(): void {
    const { placements, partitions } = this.ownership;
    while (this.placements.length < placements) {
      this.placements.push(Array.from({ length: partitions }, () => ({ root: newSum(), leaves: undefined })));
    }
  }

  /** A record has changed; undefined means that there is none. */
  change(storageKey: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const placement = placementIn(storageKey);
    const leaf = this.leafOfStorageKey(storageKey);
    const partition = Math.floor(leaf / this.perPartition);
    const leaves = this.leavesOf(placement, partition);
    const first = (leaf % this.perPartition) * SUM_WORDS;
    const root = this.root(placement, partition);
    const { all } = this;
    // Each write comes here, so the three sums are changed in one pass.
    for (let word = 0; word < DIGEST_WORDS; word++) {
      const bits = (before ? wordAt(before, 4 * word) : 0) ^ (after ? wordAt(after, 4 * word) : 0);
      leaves[first + word] = (leaves[first + word] as number) ^ bits;
      root[word] = (root[word] as number) ^ bits;
      all[word] = (all[word] as number) ^ bits;
    }
    const added = Number(after !== undefined) - Number(before !== undefined);
    if (added === 0) return;
    leaves[first + COUNT] = (leaves[first + COUNT] as number) + added;
    root[COUNT] = (root[COUNT] as number) + added;
    all[COUNT] = (all[COUNT] as number) + added;
  }

  /** Takes over the stored leaves of a partition, which has none yet. */
  load(placement: number, partition: number, leaves: Uint32Array): void {
    const entry = this.at(placement, partition);
    if (!isZero(leaves)) entry.leaves = leaves;
    for (let at = 0; at < leaves.length; at += SUM_WORDS) addSum(entry.root, leaves, 0, at);
    addSum(this.all, entry.root);
  }

  /** Sets the leaves of a stretch to zero. */
  clear(stretch: Stretch): void {
    this.forEachPartition(stretch, (partition, first, end) => {
      const { leaves, root } = this.at(stretch.placement, partition);
      if (leaves === undefined) return;
      const sum = newSum();
      for (let leaf = first; leaf < end; leaf++) addSum(sum, leaves, 0, leaf * SUM_WORDS);
      leaves.fill(0, first * SUM_WORDS, end * SUM_WORDS);
      for (const above of [root, this.all]) subtractSum(above, sum);
    });
  }

  root(placement: number, partition: number): Sum {
    return this.at(placement, partition).root;
  }

  /** The words of a partition's leaves; they may be written to. */
  leavesOf(placement: number, partition: number): Uint32Array {
    const entry = this.at(placement, partition);
    entry.leaves ??= new Uint32Array(SUM_WORDS * this.perPartition);
    return entry.leaves;
  }

  /** The leaves of a block of tokens; undefined if it is less than a leaf. */
  stretchOf(placement: number, { from, bits }: TokenBlock): Stretch | undefined {
    if (bits > this.bits) return undefined;
    const first = Number(from >> BigInt(TOKEN_BITS - this.bits));
    return { placement, first, end: first + 2 ** (this.bits - bits) };
  }

  /** The storage bounds of the records in a stretch. */
  boundsOf({ placement, first, end }: Stretch): ReturnType<typeof recordBounds> {
    const shift = BigInt(TOKEN_BITS - this.bits);
    return recordBounds(placement, BigInt(first) << shift, (BigInt(end) << shift) - 1n);
  }

  /** The sum of a stretch in the partitions that `counts` accepts. */
  sumOf(stretch: Stretch, counts: (partition: number) => boolean): Sum {
    const sum = newSum();
    this.forEachPartition(stretch, (partition, first, end) => {
      if (!counts(partition)) return;
      const { root, leaves } = this.at(stretch.placement, partition);
      if (end - first === this.perPartition) addSum(sum, root);
      else if (leaves !== undefined) {
        for (let leaf = first; leaf < end; leaf++) addSum(sum, leaves, 0, leaf * SUM_WORDS);
      }
    });
    return sum;
  }

  /** The leaf of a storage key or position, numbered through all partitions. */
  leafOfStorageKey(storageKey: Uint8Array): number {
    // Leaves divide the tokens as partitions do, only finer.
    return partitionIn(storageKey, this.perPlacement);
  }

  /** The leaf of the tokens that begin with these 32 bits. */
  leafOfWord(tokenWord: number): number {
    return this.bits === 0 ? 0 : tokenWord >>> (32 - this.bits);
  }

  /** Whether all sums are the same. Both must have the same layout. */
  equals(other: Leaves): boolean {
    return this.placements.every((partitions, placement) =>
      partitions.every(({ root, leaves }, partition) => {
        const theirs = other.at(placement, partition);
        return equalWords(root, theirs.root) && equalWords(leaves, theirs.leaves);
      }),
    );
  }

  /** Every sum that is not zero, as text. */
  dump(): string[] {
    const sums: [name: string, sum: Sum][] = [];
    for (const [placement, partitions] of this.placements.entries()) {
      for (const [partition, { root, leaves }] of partitions.entries()) {
        sums.push([`${placement}/${partition}`, root]);
        for (let leaf = 0; leaves !== undefined && leaf < this.perPartition; leaf++) {
          sums.push([`${placement}/${partition}/${leaf}`, leaves.subarray(leaf * SUM_WORDS, (leaf + 1) * SUM_WORDS)]);
        }
      }
    }
    return sums.flatMap(([name, sum]) => (isZero(sum) ? [] : `${name}: ${sum.join(" ")}`));
  }

  /** Visits each partition of a stretch, with its leaves numbered from 0. */
  private forEachPartition(
    { first, end }: Stretch,
    visit: (partition: number, first: number, end: number) => void,
  ): void {
    const { perPartition } = this;
    for (let partition = Math.floor(first / perPartition); partition * perPartition < end; partition++) {
      const base = partition * perPartition;
      visit(partition, Math.max(first - base, 0), Math.min(end - base, perPartition));
    }
  }

  private at(placement: number, partition: number): Partition {
    const entry = this.placements[placement]?.[partition];
    assert(entry !== undefined, "a stored row lies in a placement of this layout");
    return entry;
  }
}

function isZero(words: Uint32Array): boolean {
  return words.every((word) => word === 0);
}

/** Whether two tables of sums are equal. An undefined one counts as all zeros. */
function equalWords(a: Uint32Array | undefined, b: Uint32Array | undefined): boolean {
  if (a === undefined || b === undefined) return isZero(a ?? b ?? newSum());
  return equalBytes(new Uint8Array(a.buffer), new Uint8Array(b.buffer));
}

/**
 * The number of leaves in each partition, so that a node has at most `treeLeavesMax`. Two nodes may have different
 * numbers.
 */
export function leavesPerPartition(ownership: Ownership, { treeLeavesMax }: Pick<Limits, "treeLeavesMax">): number {
  const owned = placementsOf(ownership).reduce(
    (sum, placement) => sum + ownership.ownedBy(ownership.self, placement).length,
    0,
  );
  // A node that waits to be added may get any of the partitions.
  const affordable = Math.floor(Math.log2(treeLeavesMax / (owned || ownership.placements * ownership.partitions)));
  return 2 ** Math.min(LEAF_BITS_MAX, Math.max(0, affordable));
}

export function placementsOf(ownership: Ownership): number[] {
  return Array.from({ length: ownership.placements }, (_, placement) => placement);
}
