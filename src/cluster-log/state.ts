/**
 * The state of the cluster, and the entries that change it. All nodes apply the same entries in the same order, so
 * `apply` is pure, and a release must never change what a known entry does.
 */
import type { BucketConfig } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import type { Layout, LayoutSpec } from "../ring/layout.js";
import { replicationText } from "../ring/ring.js";
import { PHASES, type Phase, type Topology } from "../ring/topology.js";
import { nodeOfStore, type StoreId } from "./raft-types.js";

/** Who did something, and when in milliseconds since 1970. */
export interface Signature {
  readonly by: string;
  readonly atMs: number;
}

export interface LoggedBucket {
  /** Its `replication` is that of the day it was made: the placement has the present one. */
  readonly settings: BucketConfig;
  /** The number with which the addresses of its rows begin. */
  readonly placement: number;
}

export interface ClusterState {
  /** The number of entries that had an effect. */
  readonly revision: number;
  readonly topology: Topology;
  /** The layout that operators have asked for, and not committed yet. Its placements are given by their numbers. */
  readonly staged: LayoutSpec | undefined;
  /** The running change. `dead`: the members that it removes without waiting for them. */
  readonly change: (Signature & { readonly dead: readonly NodeId[] }) | undefined;
  /** The stores of members that were removed as dead. They have missed deletes, so they must never come back. */
  readonly barred: readonly StoreId[];
  /** By name. Under "" are the settings of all buckets without a name of their own. */
  readonly buckets: ReadonlyMap<string, LoggedBucket>;
}

export type Command =
  /** The first command of a log. */
  | { readonly kind: "found"; readonly topology: Topology; readonly buckets: ClusterState["buckets"] }
  | { readonly kind: "stage"; readonly wanted: LayoutSpec | undefined }
  /** Begins a change, and clears what is staged. The layout gets its version here. */
  | { readonly kind: "plan"; readonly layout: Layout; readonly dead: readonly NodeId[] }
  /** The next phase. */
  | { readonly kind: "next"; readonly aboveUs: number }
  | { readonly kind: "cancel"; readonly aboveUs?: number }
  /** A node has a new store: what its former one has said is void. */
  | { readonly kind: "disk"; readonly store: StoreId }
  /** A node has handed over all that it no longer owns. With `isDead` it is gone, and its store is barred instead. */
  | { readonly kind: "left"; readonly node: NodeId; readonly isDead?: boolean }
  /** Makes a bucket, or changes those of its settings on which its stored rows do not depend. */
  | { readonly kind: "bucket"; readonly name: string; readonly settings: BucketConfig };

/** A command as the log has it. It has no effect unless `after` is the revision: two may decide on the same state. */
export type Decision = Command & Signature & { readonly after: number };

export function firstState(topology: Topology): ClusterState {
  return { revision: 0, topology, staged: undefined, change: undefined, barred: [], buckets: new Map() };
}

/** The state after a decision; the same object if it has no effect. */
export function apply(state: ClusterState, decision: Decision): ClusterState {
  if (decision.after !== state.revision || refusalOf(state, decision) !== undefined) return state;
  return { ...state, ...effectOf(state, decision), revision: state.revision + 1 };
}

/** Why a command does not fit the state, as a sentence for the operator; undefined: it fits. */
export function refusalOf(state: ClusterState, command: Command): string | undefined {
  const { phase, old } = state.topology;
  if ((command.kind === "found") !== (state.revision === 0)) return "a log is founded once, by its first command";
  if (command.kind === "bucket") return bucketRefusal(state, command.name, command.settings);
  if (command.kind === "plan") {
    if (phase !== "stable") return "a change of the layout is running: wait for its end, or cancel it";
    const { partitions, placements } = command.layout;
    const fits = partitions === old.partitions && placements.length === old.placements.length;
    return fits ? undefined : "a change of the layout keeps the partitions and the placements";
  }
  if (command.kind !== "next" && command.kind !== "cancel") return undefined;
  if (phase === "stable") return "no change of the layout is running";
  if (command.kind === "next" || PHASES[phase].asked === "old") return undefined;
  return "the new owners answer reads already: let the change end, and then change the layout back";
}

function effectOf(state: ClusterState, decision: Decision): Partial<ClusterState> {
  const { topology } = state;
  const step = topology.step + 1;
  switch (decision.kind) {
    case "found":
      return withBuckets(decision.topology, decision.buckets);
    case "stage":
      return { staged: decision.wanted };
    case "plan": {
      const { layout, dead, by, atMs } = decision;
      const planned: Topology = { ...topology, step, phase: "write-both", new: { ...layout, version: step } };
      return { topology: planned, staged: undefined, change: { by, atMs, dead } };
    }
    case "next": {
      const aboveUs = Math.max(topology.aboveUs, decision.aboveUs);
      const phase = PHASE_ORDER[PHASE_ORDER.indexOf(topology.phase) + 1];
      if (phase === undefined) return ended(state, topology.new as Layout, aboveUs);
      return { topology: { ...topology, step, phase, aboveUs } };
    }
    case "cancel":
      return ended(state, topology.old, Math.max(topology.aboveUs, decision.aboveUs ?? 0));
    case "disk":
      return {
        topology: { ...topology, stores: { ...topology.stores, [nodeOfStore(decision.store)]: decision.store } },
      };
    case "left":
      return without(state, topology, [decision.node], decision.isDead === true);
    case "bucket": {
      const { name, settings } = decision;
      const placement = placementFor(state, name, settings);
      return withBuckets(topology, new Map(state.buckets).set(name, { settings, placement }));
    }
  }
}

const PHASE_ORDER = Object.keys(PHASES) as Phase[];

/** The end of a change, after which `layout` alone counts. Who had a partition in the other one is leaving. */
function ended(state: ClusterState, layout: Layout, aboveUs: number): Partial<ClusterState> {
  const { topology, change } = state;
  const other = layout === topology.old ? (topology.new as Layout) : topology.old;
  const leaving = new Set(topology.leaving);
  for (const [placement, partitions] of other.owners.entries()) {
    for (const [partition, owners] of partitions.entries()) {
      for (const node of owners) if (!layout.owners[placement]?.[partition]?.includes(node)) leaving.add(node);
    }
  }
  const step = topology.step + 1;
  const stable: Topology = { ...topology, step, phase: "stable", old: layout, new: undefined, aboveUs };
  const dead = (change?.dead ?? []).filter((node) => !layout.members.some(({ id }) => id === node));
  return { ...without(state, { ...stable, leaving: [...leaving].sort() }, dead, true), change: undefined };
}

/** These nodes are not waited for any more. */
function without(state: ClusterState, topology: Topology, nodes: readonly NodeId[], areDead: boolean) {
  const members = [...topology.old.members, ...(topology.new?.members ?? [])].map(({ id }) => id);
  const isGone = (node: NodeId) => nodes.includes(node) && !members.includes(node);
  const entries = Object.entries(topology.stores) as [NodeId, StoreId][];
  const stores = Object.fromEntries(entries.filter(([node]) => !isGone(node)));
  const barred = areDead ? entries.flatMap(([node, store]) => (isGone(node) ? [store] : [])) : [];
  const leaving = topology.leaving.filter((node) => !nodes.includes(node));
  return { topology: { ...topology, stores, leaving }, barred: [...state.barred, ...barred] };
}

function withBuckets(topology: Topology, buckets: ClusterState["buckets"]): Partial<ClusterState> {
  const bucketPlacements = new Map([...buckets].map(([name, { placement }]) => [name, placement]));
  return { topology: { ...topology, bucketPlacements }, buckets };
}

/** A bucket keeps its placement. A new one shares that of the defaults if it can: it may have rows there already. */
function placementFor({ buckets, topology }: ClusterState, name: string, { replication }: BucketConfig): number {
  const known = buckets.get(name);
  if (known !== undefined) return known.placement;
  const texts = (topology.new ?? topology.old).placements.map((each) => replicationText(each.replication));
  const ofDefaults = buckets.get("")?.placement ?? 0;
  return texts[ofDefaults] === replicationText(replication) ? ofDefaults : texts.indexOf(replicationText(replication));
}

function bucketRefusal(state: ClusterState, name: string, settings: BucketConfig): string | undefined {
  const known = state.buckets.get(name)?.settings;
  if (known !== undefined && kindOfRows(known) !== kindOfRows(settings)) {
    const subject = name === "" ? "the default type" : `the type of the bucket ${name}`;
    return `${subject} is ${kindOfRows(known)}, and cannot become ${kindOfRows(settings)}: use a new bucket`;
  }
  if (placementFor(state, name, settings) >= 0) return undefined;
  const { placements } = state.topology.new ?? state.topology.old;
  const present = [...new Set(placements.map(({ replication }) => replicationText(replication)))].join(" or ");
  return `no bucket has the replication ${replicationText(settings.replication)}: give ${name} ${present}`;
}

/** The settings on which stored rows depend, in the words of the cluster file. */
export function kindOfRows({ type, cells, isAgreed }: BucketConfig): string {
  return `${type}${cells === undefined ? "" : ` of ${cells}`}${isAgreed ? " with agreed writes" : ""}`;
}
