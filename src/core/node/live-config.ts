/**
 * The configuration that a running node obeys: its cluster file, corrected by the cluster log.
 *
 * The log decides who is a member, where the rows of each bucket lie, and which buckets operators have made. For those
 * things the file is only a wish. Addresses, limits and the other settings of buckets come from the file, unless an
 * operator has overridden them.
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
import type { Definition, StoredBucket } from "../replica/stored-buckets.js";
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
  /** The buckets of the file as the cluster log would keep them. The defaults have the name "". */
  fileBuckets: ClusterState["buckets"];
  private state: ClusterState | undefined;
  private readonly buckets: Map<string, BucketConfig>;
  private defaults: BucketConfig;

  constructor(
    readonly file: ClusterConfig,
    private readonly first: Layout,
    private readonly self: NodeId,
    private readonly peerSettings: PeerSettings | undefined,
  ) {
    this.buckets = new Map(file.buckets);
    this.defaults = file.defaults;
    this.definitions = definitionsOf(file, first, undefined, []);
    this.fileBuckets = this.definitions.inFile;
    const nodes = { get: () => this.nodes(), enumerable: true };
    const defaults = { get: () => this.defaults, enumerable: true };
    this.config = Object.defineProperties({ ...file, buckets: this.buckets }, { nodes, defaults });
  }

  /**
   * Obeys a state and the notes of stored buckets. Returns the topology, with the features by stored names, and with the
   * placements of all buckets that this node knows under both of their names.
   */
  follow(state: ClusterState | undefined, notes: Iterable<StoredBucket> = []): Topology {
    const topology = state?.topology ?? firstTopology(this.first);
    this.state = state;
    this.definitions = definitionsOf(this.file, this.first, state, notes);
    const { all, inFile } = this.definitions;
    const placed = [...inFile].filter(([, { placement }]) => placement >= 0);
    this.fileBuckets = new Map(
      placed.map(([name, line]) => [name, this.isOverruled(name) ? (all.get(name) ?? line) : line]),
    );

    const { buckets, defaults } = replicatedAs(topology[PHASES[topology.phase].reads] as Layout, all);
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
    const { drops, features } = topology;
    if (drops === undefined) return { ...topology, bucketPlacements: placements };
    const byStoredName = <Value>(all: ReadonlyMap<string, Value>) =>
      [...all].map(([name, value]) => [storedNameOf(drops, name), value] as const);
    const bucketPlacements = new Map([...placements, ...byStoredName(placements)]);
    return { ...topology, bucketPlacements, ...(features && { features: new Map(byStoredName(features)) }) };
  }

  /**
   * The buckets as handshakes announce them, with the replications that their placements had in the first layout, which
   * never change. Created buckets are left out, since the cluster log tells all nodes about them. So are dropped ones,
   * whose type may change.
   */
  announced(): ClusterConfig {
    const { state } = this;
    const { buckets, defaults } = replicatedAs(this.first, this.definitions.all);
    const isFixed = (name: string) =>
      !isMade(state?.buckets.get(name)) && !state?.topology.drops?.generations.has(name);
    return { ...this.file, defaults, buckets: new Map([...buckets].filter(([name]) => isFixed(name))) };
  }

  /** The settings that peers are told. Where a note has overruled the file, they have the note's definition. */
  sharedSettings(address?: NodeAddress): SharedSettings {
    const { all, pinned } = this.definitions;
    const { buckets } = replicatedAs(this.first, all);
    const lines = new Map([...this.file.buckets, ...[...buckets].filter(([name]) => pinned.has(name))]);
    const placements = new Map([...pinned].map((name) => [name, definitionIn(all, name).placement]));
    return sharedSettingsOf(this.announced(), address, lines, placements);
  }

  /** Whether earlier `sharedSettings` still hold. The file of a process never changes, but its notes do. */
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
      const own = file.nodes.find((node) => node.id === id);
      const placed = [...(next?.members ?? []), ...old.members].find((member) => member.id === id);
      const { rack = "", datacenter = "" } = placed ?? peerSettings?.placeOf(id) ?? own ?? {};
      const { host, http, peer } = own ?? peerSettings?.addressOf(id) ?? state.addresses[id] ?? NO_ADDRESS;
      return { bind: host, ...own, id, host, http, peer, rack, datacenter };
    });
  }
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

function replicatedAs({ placements }: Layout, all: ClusterState["buckets"]): Buckets {
  const buckets = new Map<string, BucketConfig>();
  for (const [name, { settings, placement }] of all) {
    buckets.set(name, { ...settings, replication: placements[placement]?.replication ?? settings.replication });
  }
  const defaults = buckets.get("") as BucketConfig;
  buckets.delete("");
  return { buckets, defaults };
}
