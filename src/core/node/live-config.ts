/**
 * The configuration that a running node obeys: its cluster file, corrected by the cluster log.
 *
 * Three sources make it up:
 *
 * - The cluster log decides the members, the replication of each bucket, and the buckets and settings that operators
 *   have created or overridden by commands. An edit of the file does not change these.
 * - With the first record of a bucket, the node stores a *note* of the bucket's type and placement. If the file later
 *   says otherwise, the note wins, and the bucket is called *pinned* (bucket-definitions.ts).
 * - The cluster file gives the rest: addresses, limits and the other settings of buckets.
 *
 * In the maps of definitions, the name "" stands for the default settings.
 */

import { nodesOf } from "../cluster-log/next-command.js";
import type { ClusterState } from "../cluster-log/state.js";
import { withOverrides } from "../config/bucket-overrides.js";
import {
  type BucketConfig,
  type ClusterConfig,
  type Consistency,
  fixedCountOf,
  type Hedge,
  type NodeConfig,
  replicationFactor,
} from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import {
  type NodeAddress,
  PINNED_PLACEMENT,
  type SharedSettings,
  sharedSettingsOf,
} from "../membership/shared-settings.js";
import type { NodeId, PeerAddress } from "../ports.js";
import type { Definition, StoredBucket } from "../replica/buckets/stored-buckets.js";
import { storedNameOf } from "../ring/generations.js";
import type { Layout } from "../ring/layout.js";
import { type Ring, replicationText } from "../ring/ring.js";
import { firstTopology, PHASES, type Topology } from "../ring/topology.js";
import { type Definitions, definitionIn, definitionsOf, isMade, placedBuckets } from "./bucket-definitions.js";

type Buckets = Pick<ClusterConfig, "buckets" | "defaults">;

export class LiveConfig {
  /**
   * The configuration to obey. Its `nodes`, `buckets` and `defaults` change with the cluster log, but `buckets` stays
   * the same map.
   */
  readonly config: ClusterConfig;
  /** The type and placement of each bucket, as of the last `follow`. */
  definitions: Definitions;
  /** The buckets of the file in the form of the cluster log, corrected where the file is overruled. */
  fileBuckets: ClusterState["buckets"];
  private state: ClusterState | undefined;
  private readonly buckets: Map<string, BucketConfig>;
  private defaults: BucketConfig;

  constructor(
    readonly file: ClusterConfig,
    private readonly firstLayout: Layout,
    private readonly self: NodeId,
    private readonly peerSettings: PeerSettings | undefined,
  ) {
    this.buckets = new Map(file.buckets);
    this.defaults = file.defaults;
    this.definitions = definitionsOf(file, firstLayout, undefined, []);
    this.fileBuckets = this.definitions.inFile;

    // The parts of the node keep `config` for good, so the fields that change are getters.
    const nodes = { get: () => this.nodes(), enumerable: true };
    const defaults = { get: () => this.defaults, enumerable: true };
    this.config = Object.defineProperties({ ...file, buckets: this.buckets }, { nodes, defaults });
  }

  /**
   * Updates `config` from a state of the cluster log, which is undefined until the node has one, and from the notes.
   * Returns the topology that the ring must follow.
   */
  follow(state: ClusterState | undefined, notes: Iterable<StoredBucket> = []): Topology {
    const topology = state?.topology ?? firstTopology(this.firstLayout);
    this.state = state;
    this.definitions = definitionsOf(this.file, this.firstLayout, state, notes);

    const { all, inFile } = this.definitions;
    // The placement is -1 if the file asks for a replication that the cluster does not have.
    const placed = [...inFile].filter(([, { placement }]) => placement >= 0);
    this.fileBuckets = new Map(
      placed.map(([name, declared]) => [name, this.isOverruled(name) ? (all.get(name) ?? declared) : declared]),
    );

    const { buckets, defaults } = withReplicationsOf(topology[PHASES[topology.phase].reads] as Layout, all);
    this.defaults = defaults;
    this.buckets.clear();
    for (const [name, bucket] of buckets) this.buckets.set(name, withInherited(bucket, defaults));
    if (state === undefined) return topology;

    const placements = new Map([...all].map(([name, { placement }]) => [name, placement]));
    for (const [name, { overrides }] of state.buckets) {
      if (overrides === undefined) continue;
      this.buckets.set(name, withOverrides(this.buckets.get(name) ?? defaults, overrides));
      if (!placements.has(name)) placements.set(name, placements.get("") as number);
    }
    return withPlacements(topology, placements);
  }

  /**
   * The configuration that nodes compare when they connect. It must not depend on how far a node has followed the
   * cluster log. So it has the replications of the first layout, and omits buckets that commands have created or dropped.
   */
  announced(): ClusterConfig {
    const { state } = this;
    const { buckets, defaults } = this.asAnnounced();
    const isFixed = (name: string) =>
      !isMade(state?.buckets.get(name)) && !state?.topology.drops?.generations.has(name);
    return { ...this.file, defaults, buckets: new Map([...buckets].filter(([name]) => isFixed(name))) };
  }

  /** The settings that this node sends to its peers. A pinned bucket has the definition from its note. */
  sharedSettings(address?: NodeAddress): SharedSettings {
    const { all, pinned } = this.definitions;
    const { buckets } = this.asAnnounced();
    const declared = new Map([...this.file.buckets, ...[...buckets].filter(([name]) => pinned.has(name))]);
    const placements = new Map([...pinned].map((name) => [name, definitionIn(all, name).placement]));
    return sharedSettingsOf(this.announced(), address, declared, placements);
  }

  /** Whether an earlier result of `sharedSettings` names exactly the buckets that are pinned now. */
  isAnnouncedIn({ buckets, redeclared = new Map() }: SharedSettings): boolean {
    const { pinned } = this.definitions;
    const announced = [...buckets, ...redeclared].filter(([, fields]) => fields.has(PINNED_PLACEMENT));
    return announced.length === pinned.size && announced.every(([name]) => pinned.has(name));
  }

  /** The definition that the cluster file asks for. */
  definitionInFile(name: string): Definition {
    const { all, inFile, misconfigured } = this.definitions;
    return definitionIn(misconfigured.has(name) ? inFile : all, name);
  }

  /** A line that waits for its placement has its own replication here, as it will have afterwards. */
  private asAnnounced(): Buckets {
    const { all, unplaced } = this.definitions;
    return withReplicationsOf(this.firstLayout, new Map([...all, ...unplaced]));
  }

  private isOverruled(name: string): boolean {
    return this.definitions.pinned.has(name) || this.definitions.misconfigured.has(name);
  }

  /** The members, and then the nodes that run and wait to be added. */
  private nodes(): readonly NodeConfig[] {
    const { state, file, self, peerSettings } = this;
    if (state === undefined) return file.nodes;
    const { old, new: next } = state.topology;
    const members = nodesOf(state.topology);
    const inFile = file.nodes.map(({ id }) => id).filter((id) => members.includes(id));
    return [...new Set([...inFile, ...members, self, ...(peerSettings?.peers ?? [])])].map((id) => {
      const declared = file.nodes.find((node) => node.id === id);
      const placed = [...(next?.members ?? []), ...old.members].find((member) => member.id === id);
      const { rack = "", datacenter = "" } = placed ?? peerSettings?.placeOf(id) ?? declared ?? {};
      const { host, http, peer } = declared ?? peerSettings?.addressOf(id) ?? state.addresses[id] ?? NO_ADDRESS;
      return { bind: host, ...declared, id, host, http, peer, rack, datacenter };
    });
  }
}

/**
 * Adds the placement of each bucket to a topology. After a drop, a bucket's stored name differs from its public name
 * (core/ring/generations.ts). Placements are then found under both names, and feeds and indexes under the stored name.
 */
function withPlacements(topology: Topology, placements: ReadonlyMap<string, number>): Topology {
  const { drops, features } = topology;
  if (drops === undefined) return { ...topology, bucketPlacements: placements };
  const byStoredName = <Value>(all: ReadonlyMap<string, Value>) =>
    [...all].map(([name, value]) => [storedNameOf(drops, name), value] as const);
  const bucketPlacements = new Map([...placements, ...byStoredName(placements)]);
  return { ...topology, bucketPlacements, ...(features && { features: new Map(byStoredName(features)) }) };
}

/** A bucket with the present values of the settings in which it follows the defaults. */
function withInherited(bucket: BucketConfig, defaults: BucketConfig): BucketConfig {
  const { inherits } = bucket;
  if (inherits === undefined) return bucket;
  const levelOf = (use: keyof Consistency): Level => {
    if (!inherits.includes(use)) return bucket.consistency[use];
    const level = defaults.consistency[use];
    // The bucket may have fewer replicas than the defaults, and the checks of a cluster file do not know it.
    return (fixedCountOf(level) ?? 0) > replicationFactor(bucket.replication) ? "ALL" : level;
  };
  const hedgeFor = (part: keyof Hedge): Hedge =>
    (inherits.includes("hedge") || inherits.includes(`hedge.${part}`) ? defaults : bucket).hedge;
  const hedge = { after: hedgeFor("after").after, budgetPercent: hedgeFor("budgetPercent").budgetPercent };
  return { ...bucket, consistency: { read: levelOf("read"), write: levelOf("write") }, hedge };
}

/** The address of a member that no cluster file names, and that has never run. */
const NO_ADDRESS = { host: "unknown.invalid", http: 0, peer: 0 };

/** The other members when a node starts. Without a cluster log the nodes of the cluster file count too. */
export function othersAtStart(config: ClusterConfig, ring: Ring, hasLog: boolean): NodeId[] {
  const ids = hasLog ? nodesOf(ring.topology) : [...ring.members, ...config.nodes].map(({ id }) => id);
  return [...new Set(ids)].filter((id) => id !== ring.self);
}

/** The nodes to dial: the members, at the addresses of the file, or else at those that they have reported. */
export function peersOf(file: ClusterConfig, state: ClusterState | undefined): PeerAddress[] {
  const placed = state && [...state.topology.old.members, ...(state.topology.new?.members ?? [])];
  return (state ? nodesOf(state.topology) : file.nodes.map(({ id }) => id)).flatMap((id) => {
    const address = file.nodes.find((node) => node.id === id) ?? state?.addresses[id];
    const datacenter = (placed ?? file.nodes).find((node) => node.id === id)?.datacenter ?? "";
    return address === undefined ? [] : { id, host: address.host, port: address.peer, datacenter };
  });
}

/**
 * A warning about a replication in the cluster file that is not in effect, because the operator may count on those
 * replicas. Undefined if there is none.
 */
export function wishOf(file: ClusterConfig, first: Layout, state: ClusterState): string | undefined {
  const { placements } = state.topology.new ?? state.topology.old;
  for (const [name, { settings, placement }] of placedBuckets(file, first, state)) {
    const wished = replicationText(settings.replication);
    const present = replicationText(placements[placement]?.replication ?? settings.replication);
    if (wished === present) continue;
    const subject = name === "" ? "the default replication" : `the replication of ${name}`;
    return `${subject} is ${present}, though the cluster file says ${wished}: only \`murmur layout\` changes it`;
  }
  return undefined;
}

/** The settings of all buckets, each with the replication that its placement has in this layout. */
function withReplicationsOf({ placements }: Layout, all: ClusterState["buckets"]): Buckets {
  const buckets = new Map<string, BucketConfig>();
  for (const [name, { settings, placement }] of all) {
    buckets.set(name, { ...settings, replication: placements[placement]?.replication ?? settings.replication });
  }
  const defaults = buckets.get("") as BucketConfig;
  buckets.delete("");
  return { buckets, defaults };
}
