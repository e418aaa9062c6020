/**
 * Who votes in the log: one, three or five members, in as many datacenters and racks as possible.
 */
import type { NodeId } from "../ports.js";
import type { LayoutMember } from "../ring/layout.js";
import { canBeCancelled, type Topology } from "../ring/topology.js";
import type { Reports } from "./next-command.js";
import { nodeOfStore, type StoreId } from "./raft-types.js";

/** The voters of a new log, among the members that answer. The founder is one, because only it has the log. */
export function foundersOf(topology: Topology, founder: NodeId, reports: Reports): NodeId[] {
  const members = membersOf(topology).filter(({ id }) => id === founder || reports.has(id));
  const founders = [founder];
  while (founders.length < votersAmong(members.length))
    founders.push(mostApart(members, founders, () => true) as NodeId);
  return founders;
}

/**
 * The store that the leader adds to the voters, or removes from them; undefined: none. A member that is only down stays
 * a voter. None is removed before its successor is there, or if those who answer would be no majority afterwards.
 *
 * While a change can be cancelled, the old members that answer stay a majority by themselves: a cancel is needed most
 * when the new nodes have died. To make room for a new node, a voter that is lost for good then goes first.
 */
export function voterToToggle(topology: Topology, voters: readonly StoreId[], reports: Reports): StoreId | undefined {
  const members = membersOf(topology);
  const storeOf = (node: NodeId) => reports.get(node)?.store;
  const answers = (voter: StoreId) => storeOf(nodeOfStore(voter)) === voter;
  const hasAnotherStore = (voter: StoreId) => reports.has(nodeOfStore(voter)) && !answers(voter);
  const isFit = (voter: StoreId) => members.some(({ id }) => id === nodeOfStore(voter)) && !hasAnotherStore(voter);
  const dependable = dependableOf(topology, reports);
  const mayJoin = (node: NodeId) => {
    const store = storeOf(node);
    return store !== undefined && (dependable.has(node) || isMajority([...voters, store], dependable));
  };
  const fit = voters.filter(isFit);
  const wanted = votersAmong(members.length);
  const added = fit.length < wanted ? mostApart(members, fit.map(nodeOfStore), mayJoin) : undefined;
  if (added !== undefined) return storeOf(added);
  const isLost = (voter: StoreId) => hasAnotherStore(voter) || topology.dead?.includes(nodeOfStore(voter));
  const lost = canBeCancelled(topology) ? voters.find(isLost) : undefined;
  const spare = fit.length > wanted ? (fit.find((voter) => !answers(voter)) ?? fit.at(-1)) : undefined;
  const removed = lost ?? voters.find((voter) => !isFit(voter)) ?? spare;
  const rest = voters.filter((voter) => voter !== removed);
  return (rest.length >= wanted || lost !== undefined) && isMajority(rest, dependable) ? removed : undefined;
}

/** The reports of the nodes on which the log's majority may depend. */
function dependableOf(topology: Topology, reports: Reports): Reports {
  if (!canBeCancelled(topology)) return reports;
  return new Map([...reports].filter(([node]) => topology.old.members.some(({ id }) => id === node)));
}

/** Whether the stores that answer are a majority of these voters. */
export function isMajority(voters: readonly StoreId[], reports: Reports): boolean {
  return voters.filter((voter) => reports.get(nodeOfStore(voter))?.store === voter).length * 2 > voters.length;
}

/** Voters follow a change from its beginning, so that a dead one is replaced while the others still are a majority. */
function membersOf(topology: Topology): readonly LayoutMember[] {
  return (topology.new ?? topology.old).members;
}

function votersAmong(members: number): number {
  return [5, 3].find((voters) => voters <= members) ?? 1;
}

/** The member that shares its datacenter, and then its rack, with the fewest of those chosen. */
function mostApart(members: readonly LayoutMember[], chosen: readonly NodeId[], may: (node: NodeId) => boolean) {
  const closeness = ({ datacenter, rack }: LayoutMember) => {
    const near = members.filter((each) => chosen.includes(each.id) && each.datacenter === datacenter);
    return near.length * members.length + near.filter((each) => each.rack === rack).length;
  };
  const candidates = members.filter(({ id }) => !chosen.includes(id) && may(id));
  return candidates.sort((a, b) => closeness(a) - closeness(b))[0]?.id;
}
