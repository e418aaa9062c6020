/**
 * What all members know of the keys of Redis' clients. A node that is down gets records by a sync when it is back, so a
 * new kind of record is written only when all members have named its ability.
 *
 *   redis             records of the type `redis`, which earlier releases cannot read
 *   redis-databases   keys that are not UTF-8, which earlier releases would list and export as other keys
 */
import { EXACT_LINE } from "../config/cluster.js";
import type { Ability, NodeId } from "../ports.js";

/** Keeps the knowledge that all members have had an ability, for restarts and for nodes that have not met them all. */
export interface CommonAbilities {
  /** Whether this node has noted it, or one of these members has told so. */
  has(ability: Ability, members: readonly NodeId[]): boolean;
  note(ability: Ability): void;
  /** Takes the note back, because a member has gone back to a release without the ability. */
  forget(ability: Ability): void;
}

interface RedisPeersDeps {
  /** See `Peers.can`. */
  readonly can: (peer: NodeId, ability: Ability) => boolean;
  /** See `Peers.hasHad`. */
  readonly hasHad: (peer: NodeId, ability: Ability) => boolean;
  readonly others: readonly NodeId[];
  /** Undefined: nothing outlasts this process. */
  readonly common: CommonAbilities | undefined;
  /** Whether the cluster has its log. It gets one only when all members have the ability `redis`, and that outlasts restarts. */
  hasLog(): boolean;
  /** The running members whose cluster files differ from that of this node in `EXACT_LINE`. */
  withOtherKeys(): readonly NodeId[];
}

/** What servers for clients ask. */
export type RedisPeersApi = Pick<RedisPeers, "keysRefusal" | "knowLookingEdits" | "filesRefusal">;

export class RedisPeers {
  /** Once true it stays so: keys that were written must not become unreadable. */
  private haveDatabases = false;

  constructor(private readonly deps: RedisPeersDeps) {}

  /** Called when a peer has come up, so that its abilities are known even if it goes down before they are needed. */
  onUp(): void {
    this.unknown("redis");
    this.keysRefusal();
  }

  /** Why a bucket of the type `redis` cannot be used now; undefined: it can. */
  refusal(bucket: string): string | undefined {
    const unknown = this.unknown("redis");
    if (unknown.length === 0 || this.deps.hasLog()) return undefined;
    return `the bucket ${bucket} has the type redis, which all nodes must know: start ${unknown.join(", ")} with this release`;
  }

  /** Why keys that are not UTF-8 cannot be used now; undefined: they can. Those of databases 1 to 15 are such keys. */
  keysRefusal(): string | undefined {
    if (this.haveDatabases) return undefined;
    const { common, others } = this.deps;
    const unknown = this.unknown("redis-databases");
    if (unknown.length > 0 && common?.has("redis-databases", others) !== true) {
      return `all nodes must know databases 1 to 15 and keys that are not UTF-8: start ${unknown.join(", ")} with this release`;
    }
    this.haveDatabases = true;
    common?.note("redis-databases");
    return undefined;
  }

  /** Why Redis' clients can use no key now: nodes would look for it in different buckets. Undefined if they can. */
  filesRefusal(): string | undefined {
    const nodes = this.deps.withOtherKeys();
    if (nodes.length === 0) return undefined;
    return `the cluster files of this node and of ${nodes.join(", ")} differ in the line ${EXACT_LINE}: restart all nodes with the same file`;
  }

  /**
   * Whether any replica can make the edits that look at the value. A member may have gone back to an earlier release.
   */
  knowLookingEdits(): boolean {
    const { can, others } = this.deps;
    const isEarlier = (peer: NodeId) => can(peer, "redis") && !can(peer, "redis-databases");
    return this.keysRefusal() === undefined && !others.some(isEarlier);
  }

  /** The members that have never been seen with this ability. */
  private unknown(ability: Ability): NodeId[] {
    const { hasHad, others } = this.deps;
    return others.filter((peer) => !hasHad(peer, ability));
  }
}
