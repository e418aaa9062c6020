/**
 * The rotation of peers in periodic comparisons, so that the messages of an idle node do not grow with the cluster.
 */

import type { NodeId } from "../ports.js";

/** How many peers a node compares with in each `syncIntervalMs`. In a cluster of up to nine nodes these are all. */
export const PEERS_PER_INTERVAL = 8;

export class Rotation {
  /** The peers that have been chosen, the one that has waited longest first. */
  private readonly served = new Set<NodeId>();

  /** The next `count` of these peers. Each is chosen once before any is chosen again. */
  next(peers: readonly NodeId[], count: number): NodeId[] {
    const wanted = new Set(peers);
    const unserved = peers.filter((peer) => !this.served.has(peer));
    const due = [...unserved, ...[...this.served].filter((peer) => wanted.has(peer))].slice(0, count);
    for (const peer of due) {
      this.served.delete(peer);
      this.served.add(peer);
    }
    return due;
  }
}
