/**
 * How far away each peer is: the least round trip of its last pings. A mean would also rise with the load.
 */

import type { NodeId } from "../ports.js";

/** Within a datacenter, slow pings mostly show a lack of CPU time. They count as distance only after a minute or more. */
const PINGS_WITHIN_DATACENTER = 128;
const PINGS_BETWEEN_DATACENTERS = 8;

/** The minima are computed at each ping, because every request to several datacenters looks them up. */
interface Measured {
  readonly samplesMs: number[];
  readonly leastOfAllMs: number;
  readonly leastOfLastMs: number;
}

export class RoundTrips {
  private readonly peers = new Map<NodeId, Measured>();

  record(node: NodeId, roundTripMs: number): void {
    const samplesMs = this.peers.get(node)?.samplesMs ?? [];
    if (samplesMs.push(roundTripMs) > PINGS_WITHIN_DATACENTER) samplesMs.shift();
    const leastOfLastMs = Math.min(...samplesMs.slice(-PINGS_BETWEEN_DATACENTERS));
    this.peers.set(node, { samplesMs, leastOfAllMs: Math.min(...samplesMs), leastOfLastMs });
  }

  forget(node: NodeId): void {
    this.peers.delete(node);
  }

  /** The result is 0 for this node itself, and for a peer that has never responded. */
  leastMs(node: NodeId, isInSameDatacenter: boolean): number {
    const measured = this.peers.get(node);
    if (measured === undefined) return 0;
    return isInSameDatacenter ? measured.leastOfAllMs : measured.leastOfLastMs;
  }
}
