/**
 * Which datacenters a request for a page of a feed needs, and which of them it has failed to reach.
 */

import type { ClusterConfig } from "../config/cluster.js";
import { IS_DOWN } from "../coordinator/ask-all.js";
import type { CoordinatorDeps } from "../coordinator/deps.js";
import { type Failure, failureBeforeSending } from "../coordinator/requests.js";
import type { NodeId } from "../ports.js";
import { publicNameOf } from "../ring/generations.js";
import { ALL_DATACENTERS } from "../ring/majorities.js";
import { type BucketWrites, datacentersOf, overlappingLevel, writesLocally } from "../ring/overlap.js";
import type { Ring } from "../ring/ring.js";
import type { ChangesRequest } from "./feed-api.js";
import type { Cursor, Round } from "./feed-cursor.js";
import { withMajority } from "./feed-majorities.js";

export interface ReachDeps {
  readonly many: Pick<CoordinatorDeps, "self" | "limits" | "entryAges" | "clusterVersion">;
  readonly config: Pick<ClusterConfig, "buckets" | "defaults">;
  readonly ring: Pick<Ring, "members" | "datacenterOf">;
  /** Whether all members are up and ready, and have had the time to make up for their outages. */
  readonly isCalm: () => boolean;
}

/** Why each node has no page in a round, as words that follow its name. */
export type Missing = ReadonlyMap<NodeId, string>;

export class FeedReach {
  constructor(
    private readonly deps: ReachDeps,
    private readonly request: Pick<ChangesRequest, "bucket" | "isRoaming">,
  ) {}

  /** The cursor with the majority at which this node reads for it. */
  entered(cursor: Cursor): Cursor {
    // Consensus leaves each state on a majority of all replicas, and so does a conversion.
    if (this.writes.isAgreed) return { ...cursor, majorities: undefined };
    const { entryAges, limits } = this.deps.many;
    const nowUs = entryAges.nowUs();
    const spreadBeforeUs = this.deps.isCalm() ? nowUs - 1000 * limits.writeAgeMsMax : 0;
    return withMajority(cursor, { majority: this.ownMajority(cursor), nowUs, spreadBeforeUs });
  }

  /** The failure of a round to which so few nodes have responded that the others may go on taking writes without them. */
  cutOffFailure(cursor: Cursor, { pages, nodes }: Round, missing: Missing): Failure | undefined {
    const majority = this.ownMajority(cursor);
    const datacenters = majority === ALL_DATACENTERS ? this.datacenters : [majority];
    const needed = this.nodesIn(datacenters, nodes);
    const alive = needed.filter((node) => pages.has(node)).length;
    if (2 * alive > needed.length) return undefined;

    const where = needed.length === nodes.length ? "" : ` in ${datacenters.join(", ")}`;
    const reasons = reasonsIn(new Map([...missing].filter(([node]) => needed.includes(node))));
    const detail = `a feed needs more than half of the ${needed.length} nodes${where}, but ${reasons}`;
    return failureBeforeSending("unavailable", "QUORUM", detail, { required: (needed.length >> 1) + 1, alive });
  }

  /** The datacenters that may have acknowledged writes of which no node in this round knows. */
  unreachableIn({ nodes }: Round, missing: Missing): string[] {
    if (missing.size === 0 || !writesLocally(this.writes, this.deps.ring.members)) return [];
    return this.datacenters.filter((datacenter) => {
      const there = this.nodesIn([datacenter], nodes);
      return 2 * there.filter((node) => missing.get(node) === IS_DOWN).length > there.length;
    });
  }

  private ownMajority({ majorities }: Cursor): string {
    const { many, ring } = this.deps;
    // A node of the previous release would drop the majorities of a cursor. One that has some shows that none is left.
    const mayBeLocal = !this.request.isRoaming && (Boolean(majorities?.length) || many.clusterVersion.has(13));
    const datacenter = mayBeLocal ? ring.datacenterOf(many.self) : undefined;
    const isLocal = overlappingLevel(this.writes, ring.members, { datacenter }) === "LOCAL_QUORUM";
    return isLocal ? (datacenter as string) : ALL_DATACENTERS;
  }

  /** A node that has left the layout has no datacenter any more, and counts only for the whole cluster. */
  private nodesIn(datacenters: readonly string[], nodes: readonly NodeId[]): NodeId[] {
    const { members } = this.deps.ring;
    const elsewhere = new Set(members.flatMap(({ id, datacenter }) => (datacenters.includes(datacenter) ? [] : id)));
    const isWhole = elsewhere.size === 0;
    return nodes.filter((node) => !elsewhere.has(node) && (isWhole || members.some(({ id }) => id === node)));
  }

  private get datacenters(): string[] {
    return datacentersOf(this.writes.replication, this.deps.ring.members);
  }

  private get writes(): BucketWrites {
    const { buckets, defaults } = this.deps.config;
    const { replication, consistency, isAgreed = false } = buckets.get(publicNameOf(this.request.bucket)) ?? defaults;
    return { replication, level: consistency.write, isAgreed };
  }
}

export function reasonsIn(missing: Missing): string {
  return [...missing].map(([node, reason]) => `${node} ${reason}`).join(", ");
}
