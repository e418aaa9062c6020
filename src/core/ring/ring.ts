/**
 * The ring says which nodes are the replicas of a key, by the latest topology that this node knows.
 *
 * A key is hashed to a *token*. The range of tokens is cut into a fixed number of equal *partitions* (Dynamo 6.2,
 * strategy 3). A *layout* is the table that gives each partition its replicas (layout.ts). The *topology* is the
 * present layout, and during rebalancing the next one too (topology.ts).
 *
 * Buckets with the same replication setting share a *placement*: one such table, and its Merkle trees. A placement
 * keeps its number for ever. New placements are numbered in the order of their canonical text, so the order of the
 * buckets in cluster.yaml does not matter.
 */

import { assert } from "../../util/assert.js";
import { type Features, NO_FEATURES } from "../config/bucket-features.js";
import type { ClusterConfig, Replication } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import { type Layout, type LayoutMember, type LayoutSpec, partitionOf, replicasIn } from "./layout.js";
import { homesOf } from "./residency.js";
import { firstTopology, PHASES, type Phase, type Topology } from "./topology.js";

/** The input of the layout, all of which is in cluster.yaml. */
export function layoutSpecOf(config: ClusterConfig): LayoutSpec {
  const members: LayoutMember[] = config.nodes.map(({ id, rack, datacenter }) => ({
    id,
    rack,
    datacenter,
    capacity: 1,
  }));
  const placements = [config.defaults, ...config.buckets.values()].map(({ replication }) => ({ replication }));
  return { partitions: config.partitions, members, placements };
}

/** The canonical text of a replication setting: `3`, or `dc1:3,dc2:2`. */
export function replicationText(replication: Replication): string {
  if (typeof replication === "number") return String(replication);
  return Object.entries(replication)
    .map(([datacenter, count]) => `${datacenter}:${count}`)
    .sort()
    .join(",");
}

/** A set of partitions across all placements, in ascending order. */
export interface PartitionSet {
  /** The numbers of the partitions, indexed by placement. */
  readonly byPlacement: readonly ReadonlySet<number>[];
  /** The same partitions as one list. */
  readonly all: readonly (readonly [placement: number, partition: number])[];
}

export class Ring {
  private present: Topology;
  private readonly first: Layout;
  private readonly listeners: ((previous: Topology) => void)[] = [];
  private readonly earlyListeners: Array<() => void> = [];
  private index: Index;

  /** `first` is the layout with which the cluster was created; `topology` the latest that this node has stored. */
  constructor(
    first: Layout,
    readonly self: NodeId,
    private readonly config: Pick<ClusterConfig, "buckets" | "defaults" | "nodes">,
    topology = firstTopology(first),
  ) {
    this.first = first;
    this.present = topology;
    this.index = indexOf(topology);
  }

  get topology(): Topology {
    return this.present;
  }

  get topologyVersion(): number {
    return this.present.step;
  }

  get phase(): Phase {
    return this.present.phase;
  }

  /** The feeds and indexes that are in effect. Listeners of `onTopology` hear when they change. */
  get features(): Features {
    return this.present.features ?? NO_FEATURES;
  }

  /** The layout whose replicas are asked by reads. */
  get layout(): Layout {
    return this.index.forReads;
  }

  /** The members of both layouts, in order of ids. */
  get members(): readonly LayoutMember[] {
    return this.index.members;
  }

  get partitions(): number {
    return this.layout.partitions;
  }

  get placements(): number {
    return this.layout.placements.length;
  }

  /** Adopts a topology, whose version may be the present one or any later one. An earlier version is ignored. */
  follow(topology: Topology): void {
    const previous = this.present;
    if (topology.step < previous.step || topology === previous) return;

    for (const listener of this.earlyListeners) listener();
    this.present = topology;
    this.index = indexOf(topology);
    for (const listener of this.listeners) listener(previous);
  }

  /**
   * Registers a listener for changes of the topology. Listeners run in the order of their registration, after the ring
   * has adopted the new topology.
   */
  onTopology(listener: (previous: Topology) => void): void {
    this.listeners.push(listener);
  }

  /** Registers a listener that runs just before each change of the topology. */
  beforeTopology(listener: () => void): void {
    this.earlyListeners.push(listener);
  }

  /** The partition of a signed token. */
  partitionOf(token: bigint): number {
    return partitionOf(this.layout.partitions, token);
  }

  placementOf(bucket: string): number {
    const { bucketPlacements } = this.present;
    const settings = this.config.buckets.get(bucket);
    const numbered = bucketPlacements?.get(bucket) ?? (settings === undefined ? bucketPlacements?.get("") : undefined);
    return numbered ?? this.placementWith((settings ?? this.config.defaults).replication);
  }

  /**
   * The placement of a bucket for which the cluster log names none. The records of such a bucket lie in the placement
   * that had its replication setting when the cluster was created.
   */
  private placementWith(replication: Replication): number {
    const known = this.index.placementBySetting.get(replication);
    if (known !== undefined) return known;

    const text = replicationText(replication);
    const placement = [this.first, this.layout]
      .map(({ placements }) => placements.findIndex((each) => replicationText(each.replication) === text))
      .find((number) => number >= 0);
    assert(placement !== undefined, "every bucket's replication has a placement");
    this.index.placementBySetting.set(replication, placement);
    return placement;
  }

  /**
   * All replicas of a partition. During rebalancing these are the replicas in both layouts, beginning with those that
   * reads ask.
   */
  replicasOf(placement: number, partition: number): readonly NodeId[] {
    return this.index.replicas[placement]?.[partition] ?? [];
  }

  /** The replicas that a read, or the prepare phase of Paxos, asks. */
  readReplicasOf(placement: number, partition: number): readonly NodeId[] {
    return replicasIn(this.layout, placement, partition);
  }

  /** The sets of replicas in each of which a write must reach its level. Reads ask the first set. */
  writeReplicaSetsOf(placement: number, partition: number): readonly (readonly NodeId[])[] {
    const forReads = this.readReplicasOf(placement, partition);
    const { other } = this.index;
    const isInBoth = other !== undefined && PHASES[this.present.phase].writes.length > 1;
    return isInBoth && this.isMoving(placement, partition)
      ? [forReads, replicasIn(other, placement, partition)]
      : [forReads];
  }

  /** Whether the running rebalancing gives a partition other replicas. A new order of the same replicas is no move. */
  isMoving(placement: number, partition: number): boolean {
    const { forReads, other } = this.index;
    if (other === undefined) return false;
    const all = this.replicasOf(placement, partition);
    return [forReads, other].some((layout) => replicasIn(layout, placement, partition).length !== all.length);
  }

  /**
   * The members that may keep hints for a partition's replicas: all in its datacenters that are not replicas
   * themselves. All coordinators choose the same node for a partition, so its hints can be merged. For each partition the
   * list begins with another member, so that the hints are spread over all nodes. A member that is about to leave gets no
   * more hints.
   */
  *hintCandidates(placement: number, partition: number): Iterable<NodeId> {
    const { members } = this.present.new ?? this.present.old;
    const replicas = this.replicasOf(placement, partition);
    for (let offset = 0; offset < members.length; offset++) {
      const { id } = members[(partition + offset) % members.length] as LayoutMember;
      if (!replicas.includes(id) && !this.isForeign(id, placement)) yield id;
    }
  }

  /** Whether a node is outside the datacenters of a placement, so that it must not store its keys: see residency.ts. */
  isForeign(node: NodeId, placement: number): boolean {
    return this.index.homes[placement]?.has(this.datacenterOf(node)) === false;
  }

  /** Whether this node is foreign to a bucket. */
  isForeignTo(bucket: string): boolean {
    return this.isForeign(this.self, this.placementOf(bucket));
  }

  /** The partitions of which a node is a replica, in ascending order. */
  ownedBy(node: NodeId, placement: number): readonly number[] {
    return this.index.owned.get(node)?.[placement] ?? [];
  }

  /** The partitions of which both this node and a peer are replicas. */
  sharedWith(peer: NodeId): PartitionSet {
    const known = this.index.shared.get(peer);
    if (known !== undefined) return known;

    const byPlacement = this.layout.placements.map((_, placement) => {
      const theirs = new Set(this.ownedBy(peer, placement));
      return new Set(this.ownedBy(this.self, placement).filter((partition) => theirs.has(partition)));
    });
    const all = byPlacement.flatMap((partitions, placement) =>
      [...partitions].map((partition) => [placement, partition] as const),
    );
    const shared = { byPlacement, all };
    this.index.shared.set(peer, shared);
    return shared;
  }

  /** The datacenter of a node. A node that is in no layout is looked up in the cluster file. */
  datacenterOf(node: NodeId): string {
    return this.index.datacenters.get(node) ?? this.config.nodes.find(({ id }) => id === node)?.datacenter ?? "";
  }
}

/** Lookup tables that are computed once for each topology. */
interface Index {
  /** The layout whose replicas reads ask. */
  readonly forReads: Layout;
  /** The other layout of a running change, whose replicas reads do not ask. */
  readonly other: Layout | undefined;
  readonly members: readonly LayoutMember[];
  readonly datacenters: ReadonlyMap<NodeId, string>;
  readonly homes: ReturnType<typeof homesOf>;
  readonly replicas: Layout["owners"];
  /** The partitions that each node owns, indexed by placement. */
  readonly owned: ReadonlyMap<NodeId, readonly number[][]>;
  readonly shared: Map<NodeId, PartitionSet>;
  readonly placementBySetting: Map<Replication, number>;
}

function indexOf(topology: Topology): Index {
  const readsAskNew = PHASES[topology.phase].reads === "new";
  const [forReads, other] = readsAskNew ? [topology.new as Layout, topology.old] : [topology.old, topology.new];
  const byId = new Map([...(other?.members ?? []), ...forReads.members].map((member) => [member.id, member]));
  const members = [...byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));

  const replicas =
    other === undefined
      ? forReads.owners
      : forReads.owners.map((partitions, placement) =>
          partitions.map((nodes, partition) => [...new Set([...nodes, ...replicasIn(other, placement, partition)])]),
        );

  const owned = new Map(members.map(({ id }) => [id, replicas.map((): number[] => [])]));
  for (const [placement, partitions] of replicas.entries()) {
    for (const [partition, nodes] of partitions.entries()) {
      for (const node of nodes) owned.get(node)?.[placement]?.push(partition);
    }
  }

  const datacenters = new Map(members.map(({ id, datacenter }) => [id, datacenter]));
  const homes = homesOf(other === undefined ? [forReads] : [forReads, other]);
  const caches = { shared: new Map(), placementBySetting: new Map() };
  return { forReads, other, members, datacenters, homes, replicas, owned, ...caches };
}
