/**
 * The configuration that a running node obeys: its cluster file, corrected by the cluster log.
 *
 * The log decides who is a member, where the rows of each bucket lie, and which buckets operators have made. For those
 * things the file is only a wish. Addresses, limits and the other settings of buckets come from the file, unless an
 * operator has overridden them.
 */

import { nodesOf } from "../cluster-log/next-command.js";
import { type ClusterState, kindOfRows, type LoggedBucket } from "../cluster-log/state.js";
import { withOverrides } from "../config/bucket-overrides.js";
import {
  type BucketConfig,
  type ClusterConfig,
  type Consistency,
  fixedCountOf,
  type Hedge,
  type NodeConfig,
  ownersCount,
  type Replication,
} from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import type { NodeId, PeerAddress } from "../ports.js";
import { storedNameOf } from "../ring/generations.js";
import type { Layout } from "../ring/layout.js";
import { type Ring, replicationText } from "../ring/ring.js";
import { PHASES, type Topology } from "../ring/topology.js";

type Buckets = Pick<ClusterConfig, "buckets" | "defaults">;

export class LiveConfig {
  /**
   * The configuration to obey. Its `nodes`, `buckets` and `defaults` change with the cluster log, but `buckets` stays
   * the same map.
   */
  readonly config: ClusterConfig;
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
    this.fileBuckets = placedBuckets(file, first, undefined);
    const nodes = { get: () => this.nodes(), enumerable: true };
    const defaults = { get: () => this.defaults, enumerable: true };
    this.config = Object.defineProperties({ ...file, buckets: this.buckets }, { nodes, defaults });
  }

  /**
   * Obeys a state. Returns its topology, with the features by stored names, and with the placements of all buckets that
   * this node knows under both of their names.
   */
  follow(state: ClusterState): Topology {
    const { topology } = state;
    this.state = state;
    this.fileBuckets = placedBuckets(this.file, this.first, state);
    const all = allBuckets(this.fileBuckets, state);
    const { buckets, defaults } = replicatedAs(topology[PHASES[topology.phase].reads] as Layout, all);
    this.defaults = defaults;
    this.buckets.clear();
    for (const [name, bucket] of buckets) this.buckets.set(name, withInherited(bucket, defaults));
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
    return (fixedCountOf(level) ?? 0) > ownersCount(bucket.replication) ? "ALL" : level;
  };
  const hedgeFor = (part: keyof Hedge): Hedge =>
    (inherits.includes("hedge") || inherits.includes(`hedge.${part}`) ? defaults : bucket).hedge;
  const hedge = { after: hedgeFor("after").after, budgetPercent: hedgeFor("budgetPercent").budgetPercent };
  return { ...bucket, consistency: { read: levelOf("read"), write: levelOf("write") }, hedge };
}

/** The address of a member that no cluster file names, and that has never run. */
const NO_ADDRESS = { host: "unknown.invalid", http: 0, peer: 0 };

/**
 * The buckets, with the replications that their placements had in the first layout. Those never change, so they name
 * the placements in the checks of stored rows.
 */
export function asAtFirst(file: ClusterConfig, first: Layout, state: ClusterState | undefined): ClusterConfig {
  if (state === undefined) return file;
  return { ...file, ...replicatedAs(first, allBuckets(placedBuckets(file, first, state), state)) };
}

/**
 * The buckets of `asAtFirst` as handshakes announce them. Those that operators have made are left out, since the
 * cluster log tells all nodes about them. So are those that were dropped, whose type may change.
 */
export function asAnnounced(file: ClusterConfig, first: Layout, state: ClusterState | undefined): ClusterConfig {
  const config = asAtFirst(file, first, state);
  const isFixed = (name: string) => !isMade(state?.buckets.get(name)) && !state?.topology.drops?.generations.has(name);
  return { ...config, buckets: new Map([...config.buckets].filter(([name]) => isFixed(name))) };
}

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

/** A reason why a node does not start with a cluster file. */
export interface StartRefusal {
  /** The keys that lead to the setting in the file, such as `["buckets", "carts"]`. */
  readonly at: readonly (string | number)[];
  readonly sentence: string;
}

/** All reasons why a node with this file cannot be part of the cluster that has this state. */
export function contradictions(file: ClusterConfig, first: Layout, state: ClusterState): StartRefusal[] {
  if (file.partitions !== first.partitions) {
    const sentence = `the cluster has ${first.partitions} partitions, and the cluster file says ${file.partitions}: set it back`;
    return [{ at: ["partitions"], sentence }];
  }
  return [...placedBuckets(file, first, state)].flatMap(([name, { settings, placement }]) => {
    const logged = state.buckets.get(name);
    const at = ["buckets", name];
    if (placement < 0) {
      const remedy = "give it that of another bucket; `murmur layout set` changes a replication";
      return {
        at,
        sentence: `no bucket has the replication ${replicationText(settings.replication)} of the new bucket ${name}: ${remedy}`,
      };
    }
    if (!isMade(logged) || kindOfRows(logged.settings) === kindOfRows(settings)) return [];
    const made = `the bucket ${name} was made as ${kindOfRows(logged.settings)}`;
    return {
      at,
      sentence: `${made}, and the cluster file says ${kindOfRows(settings)}: remove it from the file, or use a new bucket`,
    };
  });
}

export function isMade(bucket: LoggedBucket | undefined): bucket is LoggedBucket {
  return bucket !== undefined && bucket.isFromFile !== true;
}

/** The buckets of the file. One that the log does not know yet lies with those that have the same replication. */
function placedBuckets(file: Buckets, first: Layout, state: ClusterState | undefined): Map<string, LoggedBucket> {
  const named = [["", file.defaults] as const, ...file.buckets];
  const byText = new Map<string, number>();
  const note = (replication: Replication, placement: number | undefined) => {
    const text = replicationText(replication);
    if (placement !== undefined && !byText.has(text)) byText.set(text, placement);
  };
  for (const [name, { replication }] of named) note(replication, state?.buckets.get(name)?.placement);
  for (const { placements } of [state?.topology.old ?? first, first]) {
    for (const [placement, { replication }] of placements.entries()) note(replication, placement);
  }
  return new Map(
    named.map(([name, settings]) => {
      const placement = state?.buckets.get(name)?.placement ?? byText.get(replicationText(settings.replication)) ?? -1;
      return [name, { settings, placement, isFromFile: true }];
    }),
  );
}

/** A file may give other settings to a bucket that an operator has made, but not another type, and none to a table. */
function allBuckets(fileBuckets: ClusterState["buckets"], state: ClusterState): ClusterState["buckets"] {
  const all = new Map(fileBuckets);
  for (const [name, logged] of state.buckets) {
    const inFile = all.get(name);
    const fits = inFile !== undefined && kindOfRows(inFile.settings) === kindOfRows(logged.settings);
    if (isMade(logged) && (!fits || logged.settings.dynamodb !== undefined)) all.set(name, logged);
  }
  return all;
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
