/**
 * How full the queues and caches of a node are.
 */

import type { Limits } from "../config/limits.js";
import type { NodeDeps } from "./wiring.js";

/** The size of one limited queue or cache. */
export interface Usage {
  readonly name: string;
  readonly amount: number;
  readonly most: number;
}

/** The sizes of queues and caches, with their limits. The simulator checks them all the time. */
export function usageOf({ local, background, coordinators }: NodeDeps, limits: Limits): readonly Usage[] {
  const { hintDelivery, recordRepair } = background;
  // The last write before the limit is reached may exceed it.
  const commitBytesMax = limits.pendingCommitBytesMax + Math.max(limits.stateBytesMax, limits.valueBytesMax);
  const hints = hintDelivery
    .describe()
    .map(({ node, hints }) => ({ name: `hints for ${node}`, amount: hints, most: limits.hintRowsMax }));
  return [
    ...hints,
    { name: "damaged rows that wait for repair", amount: recordRepair.pending, most: limits.recordRepairsPendingMax },
    { name: "recently collected rows", amount: local.collectedRecords.count, most: limits.collectedTombstonesMax },
    {
      name: "bytes of cached collections",
      amount: local.collections.usedBytes,
      most: local.collections.bounds.bytesMax,
    },
    { name: "bytes of increments", amount: coordinators.increments.pendingBytes, most: limits.incrementBytesMax },
    { name: "bytes that wait for the disk", amount: local.replica.pending, most: commitBytesMax },
  ];
}
