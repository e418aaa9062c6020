/**
 * News of empty and replaced disks, which nodes exchange with every sync: whether the sender's disk was empty at its
 * start, which earlier incarnation of the receiver it remembers, which data may be lost, and the horizon of the feeds.
 */
import type { Actor } from "../crdt/stamp.js";
import type { NodeId, Transport } from "../ports.js";
import type { EmptyDisk } from "../replica/empty-disk.js";
import type { FeedHorizon } from "../replica/horizon.js";
import type { LostData } from "../replica/lost-data.js";
import type { DiskNews } from "../rpc/messages.js";

interface DisksDeps {
  readonly transport: Transport;
  readonly emptyDisk: EmptyDisk;
  readonly lostData: LostData;
  readonly horizon: FeedHorizon;
  /** The other members. The list changes with them. */
  readonly others: readonly NodeId[];
  readonly isAlive: (peer: NodeId) => boolean;
  /** The earliest incarnation of a peer that this node remembers, or 0n if it remembers none. */
  readonly earliestOf: (peer: NodeId) => Actor;
}

export class DiskNewsExchange {
  constructor(private readonly deps: DisksDeps) {}

  /** The news to send to a peer, or undefined if it is not connected. */
  newsFor(peer: NodeId): DiskNews | undefined {
    const { transport, emptyDisk, lostData, earliestOf } = this.deps;
    if (!transport.isConnected(peer)) return undefined;
    return { isEmpty: emptyDisk.isEmpty, earliest: earliestOf(peer), lost: lostData.encoded };
  }

  /** The horizon of the feeds, or undefined if there is none. */
  get horizonUs(): number | undefined {
    return this.deps.horizon.timeUs || undefined;
  }

  /** Whether each peer that is up has said what it remembers of this node, or is not connected. */
  haveAllResponded(): boolean {
    const { transport, emptyDisk, others, isAlive } = this.deps;
    const hasResponded = (peer: NodeId) => emptyDisk.hasResponded(peer) || !transport.isConnected(peer);
    return others.every((peer) => !isAlive(peer) || hasResponded(peer));
  }

  hear(peer: NodeId, news: DiskNews | undefined, horizonUs = 0): void {
    this.deps.horizon.hear(horizonUs);
    if (news === undefined) return;
    this.deps.lostData.merge(news.lost);
    this.deps.emptyDisk.onRemembered(peer, news.earliest);
  }
}
