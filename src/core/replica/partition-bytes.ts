/**
 * The size of partitions, for the plan of a change of the layout.
 *
 * The hash trees count the records of each partition. Their mean size comes from a sample: tokens are hashes, so the
 * first records of a partition are as good as any.
 */

import type { Storage } from "../ports.js";
import { countOf, placementsOf } from "./merkle/leaves.js";
import type { Merkle } from "./merkle/tree.js";
import type { Ownership } from "./readiness.js";
import { readSlice } from "./slice.js";
import { partitionBounds } from "./storage-keys.js";

const SAMPLED_PARTITIONS = 32;
const SAMPLE = { rowsMax: 32, bytesMax: 256 * 1024 };

/** The estimated bytes of keys and records that this node stores, by placement and partition. */
export function partitionBytes(storage: Storage, ownership: Ownership, merkle: Merkle): number[][] {
  return placementsOf(ownership).map((placement) => {
    const counts = Array.from({ length: ownership.partitions }, (_, each) =>
      countOf(merkle.leaves.root(placement, each)),
    );
    const sampled = [...counts.keys()].filter((partition) => counts[partition] !== 0).slice(0, SAMPLED_PARTITIONS);
    const records = sampled.flatMap((partition) => {
      const { from, to } = partitionBounds(placement, ownership.partitions, partition);
      return readSlice(storage, from, to, SAMPLE).entries;
    });
    const meanBytes =
      records.reduce((sum, { key, value }) => sum + key.length + value.length, 0) / Math.max(1, records.length);
    return counts.map((count) => Math.round(count * meanBytes));
  });
}
