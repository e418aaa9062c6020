/**
 * News of empty and replaced disks, which nodes exchange with every sync: whether the sender's disk was empty at its
 * start, which earlier incarnation of the receiver it remembers, which data may be lost, and the horizon of the feeds.
 *
 * Older versions would drop a message with these fields, so they are sent only to peers that have declared that they
 * understand them.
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

  /** The news to send to a peer, or undefined if the peer would not understand it. */
  newsFor(peer: NodeId): DiskNews | undefined {
    const { transport, emptyDisk, lostData, earliestOf } = this.deps;
    if (transport.can?.(peer, "disk-news") !== true) return undefined;
    return { isEmpty: emptyDisk.isEmpty, earliest: earliestOf(peer), lost: lostData.encoded };
  }

  /** The horizon of the feeds for a peer, or undefined if there is none, or the peer would not understand it. */
  horizonFor(peer: NodeId): number | undefined {
    const { transport, horizon } = this.deps;
    return horizon.timeUs > 0 && transport.can?.(peer, "feed") === true ? horizon.timeUs : undefined;
  }

  /** Whether each peer that is up has said what it remembers of this node, or is of a version that never does. */
  haveAllResponded(): boolean {
    const { transport, emptyDisk, others, isAlive } = this.deps;
    const hasResponded = (peer: NodeId) => emptyDisk.hasResponded(peer) || transport.can?.(peer, "disk-news") !== true;
    return others.every((peer) => !isAlive(peer) || hasResponded(peer));
  }

  hear(peer: NodeId, news: DiskNews | undefined, horizonUs = 0): void {
    this.deps.horizon.hear(horizonUs);
    if (news === undefined) return;
    this.deps.lostData.merge(news.lost);
    this.deps.emptyDisk.onRemembered(peer, news.earliest);
  }
}
