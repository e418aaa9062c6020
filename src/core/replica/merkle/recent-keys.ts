/**
 * The keys that were written last in each large leaf, by the first word of their tokens.
 *
 * They tell a sync where to look first (core/repair/recent-sync.ts). They are in memory only, and nothing depends on
 * their being complete. Cells are left out, because their token may stand for millions of records.
 */

import { wordAt } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import { placementIn, sortIn, TOKEN_OFFSET } from "../storage-keys.js";
import { countOf, type Leaves, type Stretch } from "./leaves.js";

export const RECENT_PER_LEAF_MAX = 64;
/** All leaves together remember at most so many keys, in 16 MiB. */
const RECENT_MAX = 4 * 1024 * 1024;
/** A place without a key. */
const NONE = 0;

/** Whether so many records cost more to read than a few attempts to guess those that differ. */
export function isLargeLeaf(records: number, { syncBlockRowsMax }: Limits): boolean {
  return records > 2 * syncBlockRowsMax;
}

export class RecentKeys {
  /** For each placement and partition, `perLeaf` words for each leaf, the newest first. */
  private readonly tables: (Uint32Array | undefined)[][] = [];
  private readonly perLeaf: number;

  constructor(
    private readonly limits: Limits,
    private readonly leaves: Leaves,
  ) {
    this.perLeaf = Math.min(RECENT_PER_LEAF_MAX, Math.floor(RECENT_MAX / limits.treeLeavesMax));
  }

  onWritten(storageKey: Uint8Array): void {
    const { leaves, perLeaf } = this;
    const placement = placementIn(storageKey);
    const leaf = leaves.leafOfStorageKey(storageKey);
    const partition = Math.floor(leaf / leaves.perPartition);
    const recordsPerLeaf = countOf(leaves.root(placement, partition)) / leaves.perPartition;
    if (!isLargeLeaf(recordsPerLeaf, this.limits) || sortIn(storageKey).length > 0) return;
    this.tables[placement] ??= [];
    const tables = this.tables[placement];
    tables[partition] ??= new Uint32Array(leaves.perPartition * perLeaf);
    const table = tables[partition];
    const first = (leaf % leaves.perPartition) * perLeaf;
    const word = wordAt(storageKey, TOKEN_OFFSET);
    // A key that is there already moves to the front, so a hot key does not push the others out.
    let at = first;
    while (at < first + perLeaf - 1 && table[at] !== word) at++;
    table.copyWithin(first + 1, first, at);
    table[first] = word;
  }

  /** The words of the last `depth` keys in each leaf of a stretch. */
  lastIn({ placement, first, end }: Stretch, depth: number): number[] {
    const { perPartition } = this.leaves;
    const words: number[] = [];
    for (let leaf = first; leaf < end; leaf++) {
      const table = this.tables[placement]?.[Math.floor(leaf / perPartition)];
      const at = (leaf % perPartition) * this.perLeaf;
      words.push(...(table?.subarray(at, at + Math.min(depth, this.perLeaf)) ?? []));
    }
    return words.filter((word) => word !== NONE);
  }
}
