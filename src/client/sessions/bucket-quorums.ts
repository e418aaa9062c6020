/**
 * What a quorum is to a session in one bucket: the level at which it writes, and the level that finds its writes.
 */

import { ALL_DATACENTERS, levelOfMajorities } from "../../core/ring/majorities.js";
import { countOf, datacentersOf, isLocalLevel, overlappingLevel, writesLocally } from "../../core/ring/overlap.js";
import type { KnownReplication } from "../cluster/known-replication.js";
import type { KnownNodes } from "../cluster/nodes.js";
import type { Consistency } from "../types/options.js";
import { isLocalQuorum, isQuorum } from "./levels.js";
import {
  ANY_MAJORITY,
  inAllBuckets,
  type KindOfBuckets,
  type Majority,
  USUAL_MAJORITIES,
  type UsedMajorities,
} from "./used-majorities.js";

export class BucketQuorums {
  constructor(
    private readonly knownNodes: KnownNodes,
    private readonly used: UsedMajorities,
    private readonly bucket: string,
    /** The level that the application has chosen for the writes of the bucket, its session or its client. */
    private readonly chosenLevel: Consistency | undefined,
  ) {}

  /** The datacenter whose nodes get the requests now; undefined if those of several do, or if it is not known. */
  get datacenter(): string | undefined {
    const { localLevels, nodes } = this.knownNodes;
    return localLevels.isWatching ? undefined : nodes.find((node) => node.datacenter !== undefined)?.datacenter;
  }

  /**
   * The level of a write that names none: that of its bucket, raised to a quorum if the session needs that. Undefined
   * leaves it to the node, whose response tells the level.
   */
  writeLevel(needsQuorum: boolean): Consistency | undefined {
    const { knownNodes, bucket } = this;
    const level = knownNodes.consistencyOf(bucket)?.write;
    if (needsQuorum) {
      const isAboveQuorum = 2 * ((countOf(level ?? "") ?? 0) - 1) > (knownNodes.replicaCountOf(bucket) ?? 0);
      return isAboveQuorum || (isQuorum(level) && level !== "QUORUM") ? level : this.ownLevel;
    }
    if (knownNodes.isOutdated) return undefined;
    // No read sees a hint, so a session cannot write at ANY.
    return level === "ANY" ? "ONE" : level;
  }

  /** The level that finds all that the session has left at a quorum, and includes `asked` if that is a quorum. */
  readLevel(asked: Consistency | undefined): Consistency {
    const isGlobal = String(asked).toUpperCase() === "QUORUM";
    if (isQuorum(asked) && !isGlobal) return asked as Consistency;
    const { replication } = this.knownNodes.localLevels;
    if (replication !== undefined && !this.hasSeveralQuorums) return "QUORUM";

    const used = this.used.namesFor(replication && this.kindIn(replication));
    const own = isGlobal ? ALL_DATACENTERS : this.ownMajority;
    if (used.length === 0) return own === ALL_DATACENTERS ? "QUORUM" : "LOCAL_QUORUM";
    if (used.every((name) => name === ALL_DATACENTERS)) return "QUORUM";
    // The client may fall back to another datacenter before it sends the read, so even its own is named.
    if (replication?.takesMajorities) return levelOfMajorities([...used, own]);
    return used.every((name) => name === own) ? "LOCAL_QUORUM" : "EACH_QUORUM";
  }

  /** What the session must remember of a request at a quorum. `datacenter` is that of its coordinator. */
  majoritiesOf(level: Consistency | undefined, datacenter: string | undefined): readonly Majority[] {
    const { replication } = this.knownNodes.localLevels;
    if (replication === undefined) return isLocalQuorum(level) ? inAllBuckets(ANY_MAJORITY) : USUAL_MAJORITIES;
    const name = this.hasSeveralQuorums ? this.majorityAt(level, datacenter) : ALL_DATACENTERS;
    // Such a token has a format that the clients of earlier releases open too.
    if (name === ALL_DATACENTERS && !replication.hasLocalWrites) return USUAL_MAJORITIES;
    return [{ name, ...this.kindIn(replication) }];
  }

  private kindIn({ division }: KnownReplication): KindOfBuckets {
    return { isOfLocalBuckets: this.isLocalBucket, division };
  }

  private majorityAt(level: Consistency | undefined, datacenter: string | undefined): string {
    if (isLocalQuorum(level)) return datacenter ?? ANY_MAJORITY;
    // A datacenter without replicas stands for a majority of all, and does not burden the session's other buckets.
    if (datacenter !== undefined && this.isLocalBucket && !this.hasReplicasIn(datacenter)) return datacenter;
    const isAnyMajority = String(level).toUpperCase() === "QUORUM" || countOf(level ?? "") !== undefined;
    return isAnyMajority ? ALL_DATACENTERS : this.ownMajority;
  }

  private get ownLevel(): Consistency {
    const { replication } = this.knownNodes.localLevels;
    if (replication?.hasSeveralDatacenters !== true) return "QUORUM";
    const { chosenLevel, datacenter } = this;
    const writes = replication.writesOf(this.bucket);
    const level = isLocalLevel(chosenLevel) || isQuorum(chosenLevel) ? (chosenLevel as Consistency) : writes.level;
    return overlappingLevel({ ...writes, level }, replication.members, { datacenter });
  }

  private get ownMajority(): string {
    return this.ownLevel === "LOCAL_QUORUM" ? (this.datacenter as string) : ALL_DATACENTERS;
  }

  /** Whether two majorities of the bucket may have no replica in common. */
  private get hasSeveralQuorums(): boolean {
    const { replication } = this.knownNodes.localLevels;
    return replication?.spansDatacenters(this.bucket) === true && !replication.writesOf(this.bucket).isAgreed;
  }

  private get isLocalBucket(): boolean {
    const { replication } = this.knownNodes.localLevels;
    return replication !== undefined && writesLocally(replication.writesOf(this.bucket), replication.members);
  }

  private hasReplicasIn(datacenter: string): boolean {
    const { replication } = this.knownNodes.localLevels;
    if (replication === undefined) return true;
    return datacentersOf(replication.writesOf(this.bucket).replication, replication.members).includes(datacenter);
  }
}
