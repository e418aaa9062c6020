/**
 * How far away each peer is: the least round trip of its last pings. A mean would also rise with the load.
 */

import type { NodeId } from "../ports.js";

/** Within a datacenter, slow pings mostly show a lack of CPU time. They count as distance only after a minute or more. */
const PINGS_WITHIN_DATACENTER = 128;
const PINGS_BETWEEN_DATACENTERS = 8;

export class RoundTrips {
  private readonly samplesMs = new Map<NodeId, number[]>();

  record(node: NodeId, roundTripMs: number): void {
    const samplesMs = this.samplesMs.getOrInsert(node, []);
    if (samplesMs.push(roundTripMs) > PINGS_WITHIN_DATACENTER) samplesMs.shift();
  }

  forget(node: NodeId): void {
    this.samplesMs.delete(node);
  }

  /** The result is 0 for this node itself, and for a peer that has never responded. */
  leastMs(node: NodeId, isInSameDatacenter: boolean): number {
    const samplesMs = this.samplesMs.get(node);
    if (samplesMs === undefined) return 0;
    return Math.min(...(isInSameDatacenter ? samplesMs : samplesMs.slice(-PINGS_BETWEEN_DATACENTERS)));
  }
}
