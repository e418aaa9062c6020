/**
 * The filling of an empty disk from several peers at once.
 *
 * A session that finds a difference narrows itself to a *share*: partitions in which its peer is ready, and which no
 * other session has taken. So each record is fetched once. This only saves time. Partitions get ready as always, when
 * the usual sessions have compared them with further replicas.
 *
 * A restored node with a lower id than the empty one leads the exchange itself, and fills the disk alone, record by
 * record.
 */

import type { NodeId } from "../ports.js";
import { isReadyIn } from "../replica/readiness.js";
import type { PartitionSet } from "../ring/ring.js";
import type { SyncDeps } from "./blocks.js";
import { partitionsWhere, usualPartitions } from "./sync-scope.js";

/** The most peers from which a disk is filled at once. */
export const SOURCES_MAX = 4;

export class Fill {
  /** The share of each peer whose session is running. */
  readonly shares = new Map<NodeId, PartitionSet>();
  /** The partitions of running and of completed shares. */
  private readonly taken = new Set<string>();

  constructor(
    private readonly deps: Pick<SyncDeps, "ring" | "readiness" | "diskNews">,
    private readonly others: readonly NodeId[],
  ) {}

  /** The partitions that could be the share of a peer. */
  openAt(peer: NodeId): PartitionSet["all"] {
    const { ring, readiness, diskNews } = this.deps;
    if (diskNews.newsFor(peer)?.isEmpty !== true) return [];
    return usualPartitions(ring, peer).all.filter(
      (each) => !this.taken.has(each.join()) && !readiness.hasSyncedWithReady(...each),
    );
  }

  /** Gives a peer its share, if any partition is open in which it is ready. */
  take(peer: NodeId, readyPartitions: readonly Uint8Array[]): PartitionSet | undefined {
    const { ring, readiness } = this.deps;
    const size = Math.ceil(readiness.rebuilding / Math.min(SOURCES_MAX, this.others.length));
    const open = this.openAt(peer).filter((each) => isReadyIn(readyPartitions, ...each));
    const names = new Set(open.slice(0, size).map((each) => each.join()));
    if (names.size === 0) return undefined;
    for (const name of names) this.taken.add(name);
    const share = partitionsWhere(ring, (...each) => names.has(each.join()));
    this.shares.set(peer, share);
    return share;
  }

  /** Ends the share of a peer, and returns whether it had one. One that is not complete is open again. */
  end(peer: NodeId, isComplete: boolean): boolean {
    if (!isComplete) for (const each of this.shares.get(peer)?.all ?? []) this.taken.delete(each.join());
    return this.shares.delete(peer);
  }
}
