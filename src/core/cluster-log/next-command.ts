/**
 * What the leader does next, decided from the state and from what the nodes report.
 */

import { type Declarations, NO_FEATURES } from "../config/bucket-features.js";
import type { Limits } from "../config/limits.js";
import type { NodeAddress } from "../membership/shared-settings.js";
import type { NodeId } from "../ports.js";
import type { Definition } from "../replica/buckets/stored-buckets.js";
import type { Layout } from "../ring/layout.js";
import { canBeCancelled, givenUpIn, type Progress, type Topology } from "../ring/topology.js";
import { declaredChanges } from "./alter.js";
import { nextDropCommand } from "./drop.js";
import type { VoterId } from "./raft-types.js";
import { countedSetsOf, replicasOfChangedPartitions } from "./replica-sets.js";
import type { ClusterState, Command, Position } from "./state.js";

/** What a node replies when it is polled: how far it is with the layout, and with the cluster log. */
export interface ProgressReport extends Progress {
  readonly voterId: VoterId;
  readonly address: NodeAddress | undefined;
  /** The position of the node's state. */
  readonly position: Position;
  /** The voters of the log `position.logId`, as far as the node knows; empty if its Raft runs another log. */
  readonly voters: readonly VoterId[];
  /** Term and index of the node's last Raft entry; undefined if its Raft runs another log than `position.logId`. */
  readonly last?: { readonly term: number; readonly index: number } | undefined;
  /** The log whose messages the node takes, if that is a later log of which it has no state yet. */
  readonly joinedLogId?: string | undefined;
  /** What operators want to know of the node's store, from `NodeOptions.storeFacts`. The leader does not ask for it. */
  readonly facts?: string | undefined;
  /** The feeds and indexes that the node's cluster file declares; undefined if it says nothing of them. */
  readonly declarations?: Declarations | undefined;
  /** What the node holds of the buckets about which it was asked, by stored name. */
  readonly holdings?: ReadonlyMap<string, Holding> | undefined;
}

/** What a node holds of one generation of a bucket. */
export interface Holding {
  /** The definition in which records were stored; undefined if the node knows of none. */
  readonly stored: Definition | undefined;
  /** False if the node's partitions may have records of which it does not know. */
  readonly isCertain: boolean;
  /** Set if the node keeps writes of the bucket for other nodes. It tells that only with a reservation. */
  readonly hasHints?: boolean;
  /** The definition that the node's cluster file gives the bucket. */
  readonly inFile: Definition;
}

/** The latest report of each node that responds. */
export type ProgressReports = ReadonlyMap<NodeId, ProgressReport>;

export interface Awaited {
  readonly node: NodeId;
  /** What follows the node's name in a sentence, such as "does not answer". */
  readonly why: string;
}

/**
 * The nodes whose stores the log keeps track of: the members of both layouts, and those who still hand records over.
 */
export function nodesOf(topology: Topology): NodeId[] {
  const members = [...topology.old.members, ...(topology.new?.members ?? [])];
  return [...new Set([...members.map(({ id }) => id), ...topology.leaving])].sort();
}

/** The command that the leader proposes next; undefined if it has to wait. */
export function nextCommand(state: ClusterState, reports: ProgressReports): Command | undefined {
  const { topology } = state;
  // A new disk counts from its entry on. Otherwise the votes that were lost with the former one would be counted.
  for (const node of nodesOf(topology)) {
    const { voterId, address } = reports.get(node) ?? {};
    if (voterId !== undefined && voterId !== topology.stores[node]) return { kind: "disk", store: voterId };
    const hasMoved = address !== undefined && JSON.stringify(address) !== JSON.stringify(state.addresses[node]);
    if (hasMoved) return { kind: "address", node, address };
  }
  const ofDrop = nextDropCommand(topology, (node) => presentReport(topology, reports, node));
  if (ofDrop !== undefined) return ofDrop;
  if (topology.phase === "stable") {
    const node = topology.leaving.find((each) => presentReport(topology, reports, each)?.undropped === 0);
    return node === undefined ? undefined : { kind: "left", node };
  }
  if (awaited(state, reports).length > 0) return undefined;
  // Ballots that only old replicas know must never win later. So the new ones begin above all of them.
  return { kind: "next", aboveUs: topology.phase === "pause" ? highestOldBallotUs(topology, reports) : 0 };
}

/** The command that the cluster files ask for; undefined if they ask for none, or a member does not respond. */
export function declaredCommand({ topology }: ClusterState, reports: ProgressReports): Command | undefined {
  const members = livingNodesOf(topology);
  if (!members.every((node) => reports.has(node))) return undefined;
  const files = members.map((node): Declarations => reports.get(node)?.declarations ?? new Map());
  const changes = declaredChanges(topology.features ?? NO_FEATURES, files);
  return changes.length === 0 ? undefined : { kind: "alter", changes };
}

/** The nodes of `nodesOf` without those that the running change removes as dead. */
export function livingNodesOf(topology: Topology): NodeId[] {
  return nodesOf(topology).filter((node) => !topology.dead?.includes(node));
}

/**
 * A time that no ballot exceeds which a majority of old replicas has promised. It is the lowest that is sure: one node
 * whose clock is hours ahead must not lift it, because all others would refuse such ballots for those hours.
 */
export function highestOldBallotUs(topology: Topology, reports: ProgressReports): number {
  const timesUs = [...reports.values()].map(({ highestBallotUs }) => highestBallotUs).sort((a, b) => a - b);
  const isSure = (timeUs: number) => {
    const isBelow = (node: NodeId) => {
      const report = presentReport(topology, reports, node);
      return report?.unreadyOld === 0 && report.highestBallotUs <= timeUs;
    };
    // Agreements count no datacenters, so these may do without any node.
    return lacking(topology.old, isBelow, nodesOf(topology), topology).size === 0;
  };
  return timesUs.find(isSure) ?? timesUs.at(-1) ?? 0;
}

/**
 * Why the change must not be cancelled yet; undefined if it may be. Acceptors refuse ballots that are far ahead of their
 * clocks. So if a wrong clock would lift new ballots into the future, agreed buckets would fail until that time, and it
 * is better to wait for the old replicas whose reports may show that a lower bound is enough.
 */
export function whyCancelWaits(
  topology: Topology,
  reports: ProgressReports,
  nowUs: number,
  { clockSkewMsMax }: Pick<Limits, "clockSkewMsMax">,
): string | undefined {
  // Two trusted clocks differ by up to twice the limit, and an acceptor takes ballots that are ahead by the limit.
  const latestSaneUs = nowUs + 3 * clockSkewMsMax * 1000;
  if (!canBeCancelled(topology) || highestOldBallotUs(topology, reports) <= latestSaneUs) return undefined;
  const missing = topology.old.members
    .map(({ id }) => id)
    .filter((node) => !topology.dead?.includes(node) && presentReport(topology, reports, node)?.unreadyOld !== 0);
  if (missing.length === 0) return undefined;
  return (
    "a node's clock is or was far ahead, and a cancel would now make agreed buckets fail until that time; " +
    `cancel when these nodes answer and are ready: ${missing.join(", ")}`
  );
}

/**
 * The nodes that keep the change from going on. After a change, these are the nodes with records still to hand over.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export function awaited({ topology }: ClusterState, reports: ProgressReports): Awaited[] {
  const { phase, old, new: next, leaving, dead } = topology;
  const reportOf = (node: NodeId) => presentReport(topology, reports, node);
  const explained = (nodes: readonly NodeId[], why: (report: ProgressReport) => string) =>
    nodes.map((node) => {
      const report = reportOf(node);
      if (report !== undefined) return { node, why: why(report) };
      return { node, why: reports.has(node) ? "has not learnt of this phase yet" : "does not answer" };
    });
  if (next === undefined) return explained(leaving, ({ undropped }) => `has ${partitionsText(undropped)} to hand over`);
  const isHere = (node: NodeId) => reportOf(node) !== undefined;
  const nodes = new Set([...lacking(old, isHere, dead, topology), ...lacking(next, isHere)]);
  const spared = absentBystanders(old, next, reports);
  if (phase === "copy") for (const id of idsOf(next, spared)) if (reportOf(id)?.unreadyNew !== 0) nodes.add(id);
  // Majorities are not enough for ONE and ALL. A write at ONE may be on any old replica, so all are copied from. And
  // one that still takes itself for asked would respond at ONE without the writes that only the new replicas get.
  if (phase === "copy" || phase === "pause")
    for (const id of idsOf(old, spared)) if (!isHere(id) && !dead?.includes(id)) nodes.add(id);
  const isReadyOld = (node: NodeId) => reportOf(node)?.unreadyOld === 0;
  if (phase === "pause") for (const node of lacking(old, isReadyOld, dead, topology)) nodes.add(node);
  const givenUp = areOldReplicasNeeded(topology, reports) ? [] : (dead ?? []).filter((node) => nodes.has(node));
  for (const node of givenUp) nodes.delete(node);
  // No majority of the old replicas is left to tell its highest ballot. So all nodes that may know it have to tell
  // theirs.
  if (phase === "pause" && givenUp.length > 0) for (const { id } of next.members) if (!isHere(id)) nodes.add(id);
  const unready = (report: ProgressReport) => (phase === "copy" ? report.unreadyNew : report.unreadyOld);
  return explained([...nodes].sort(), (report) => `has ${partitionsText(unready(report))} to copy`);
}

/** The nodes among `nodes` that the running change could not do without, if all of `nodes` were given up as dead. */
export function indispensable(
  { topology }: ClusterState,
  reports: ProgressReports,
  nodes: readonly NodeId[],
): NodeId[] {
  if (!areOldReplicasNeeded(topology, reports)) return [];
  const dead = [...(topology.dead ?? []), ...nodes];
  const needed = lacking(topology.old, (node) => !dead.includes(node), dead, { ...topology, dead });
  return nodes.filter((node) => needed.has(node));
}

/**
 * The members that do not respond, and that a change can do without: nothing changes in any partition that they own,
 * and enough other replicas respond there. Such a node has nothing to copy or to hand over. If it is only cut off, the
 * replicas of moving partitions have gone on, and refuse the requests of its earlier topology version.
 */
export function absentBystanders(old: Layout, next: Layout, reports: ProgressReports): NodeId[] {
  const absent = idsOf(old, []).filter((id) => !reports.has(id) && next.members.some((each) => each.id === id));
  if (absent.length === 0) return [];
  const needed = lacking(old, (node) => reports.has(node));
  const affected = replicasOfChangedPartitions(old, next);
  return absent.filter((id) => !needed.has(id) && !affected.has(id));
}

function idsOf({ members }: Layout, except: readonly NodeId[]): NodeId[] {
  return members.map(({ id }) => id).filter((id) => !except.includes(id));
}

/** Whether a change runs whose new replicas do not have all records yet. */
function areOldReplicasNeeded(topology: Topology, reports: ProgressReports): boolean {
  const { phase, old, new: next } = topology;
  if (phase !== "copy" || next === undefined) return canBeCancelled(topology);
  const hasCopied = (id: NodeId) => presentReport(topology, reports, id)?.unreadyNew === 0;
  return !idsOf(next, absentBystanders(old, next, reports)).every(hasCopied);
}

/** A node's report, if it is of the present topology version and has the voter id that the state knows. */
function presentReport(
  { step: topologyVersion, stores }: Topology,
  reports: ProgressReports,
  node: NodeId,
): ProgressReport | undefined {
  const report = reports.get(node);
  return report !== undefined && report.step >= topologyVersion && report.voterId === stores[node] ? report : undefined;
}

/**
 * The replicas for which `counts` is false, in those partitions in which they are a majority by themselves. The
 * majority of one datacenter may be `dead`, but not that of all replicas, unless the `change` has given them up.
 */
function lacking(
  layout: Layout,
  counts: (node: NodeId) => boolean,
  dead: readonly NodeId[] = [],
  change?: Topology,
): Set<NodeId> {
  const absent = new Set(layout.members.map(({ id }) => id).filter((node) => !counts(node)));
  const found = new Set<NodeId>();
  if (absent.size === 0) return found;
  for (const [placement, sets] of countedSetsOf(layout).entries()) {
    const givenUp = change === undefined ? [] : givenUpIn(change, placement);
    for (const { nodes, isOfDatacenter } of sets) {
      const missing = nodes.filter((node) => absent.has(node));
      if (missing.length * 2 <= nodes.length) continue;
      const spared = isOfDatacenter ? dead : givenUp;
      for (const node of missing.filter((each) => !spared.includes(each))) found.add(node);
    }
  }
  return found;
}

function partitionsText(count: number): string {
  return count === 1 ? "1 partition" : `${count} partitions`;
}
