/**
 * Whether buckets of the type `redis` may be used. Nodes of earlier releases cannot read their rows, and one that is down
 * would get them by a sync when it is back. So none is written before all members have named the ability `redis`.
 */
import type { NodeId, Transport } from "../ports.js";

interface RedisPeersParts {
  readonly transport: Pick<Transport, "can">;
  readonly others: readonly NodeId[];
  /** Whether the cluster has its log. It gets one only when all members have this ability too, and that outlasts restarts. */
  hasLog(): boolean;
}

export class RedisPeers {
  private readonly able = new Set<NodeId>();

  constructor(private readonly parts: RedisPeersParts) {}

  /** Whether a peer is connected and has the ability. It is remembered for the time when the peer is down. */
  check(peer: NodeId): boolean {
    const isAble = this.parts.transport.can?.(peer, "redis") === true;
    if (isAble) this.able.add(peer);
    return isAble;
  }

  /** Why such a bucket cannot be used now; undefined: it can. */
  refusal(bucket: string): string | undefined {
    const unknown = this.parts.others.filter((peer) => !this.able.has(peer) && !this.check(peer));
    if (unknown.length === 0 || this.parts.hasLog()) return undefined;
    return `the bucket ${bucket} has the type redis, which all nodes must know: start ${unknown.join(", ")} with this release`;
  }
}
