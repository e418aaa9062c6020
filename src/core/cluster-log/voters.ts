/**
 * Who votes in the cluster log: one, three or five members, in as many datacenters and racks as possible.
 */
import type { NodeId } from "../ports.js";
import type { LayoutMember } from "../ring/layout.js";
import { canBeCancelled, type Topology } from "../ring/topology.js";
import type { ProgressReports } from "./next-command.js";
import { nodeOfVoter, type VoterChange, type VoterId } from "./raft-types.js";

/** The voters of a new log, among the members that respond. The founder is one, because only it has the log. */
export function foundersOf(topology: Topology, founder: NodeId, reports: ProgressReports): NodeId[] {
  const members = membersOf(topology).filter(({ id }) => id === founder || reports.has(id));
  const founders = [founder];
  while (founders.length < votersAmong(members.length))
    founders.push(mostDistant(members, founders, () => true) as NodeId);
  return founders;
}

/**
 * The voter that the leader adds or removes next; undefined if there is none. A member that is only down stays a voter.
 * No voter is removed before its successor is there, or if those who respond would be no majority afterwards.
 *
 * While a change of the layout can be cancelled, the old members that respond stay a majority by themselves: a cancel
 * is needed most when the new nodes have died. To make room for a new node, a voter that is lost for good then goes
 * first.
 */
export function nextVoterChange(
  topology: Topology,
  voters: readonly VoterId[],
  reports: ProgressReports,
): VoterChange | undefined {
  const members = membersOf(topology);
  const voterIdOf = (node: NodeId) => reports.get(node)?.voterId;
  const isResponding = (voter: VoterId) => voterIdOf(nodeOfVoter(voter)) === voter;
  const hasAnotherId = (voter: VoterId) => reports.has(nodeOfVoter(voter)) && !isResponding(voter);
  const isFit = (voter: VoterId) => members.some(({ id }) => id === nodeOfVoter(voter)) && !hasAnotherId(voter);
  const dependable = dependableOf(topology, reports);
  const mayJoin = (node: NodeId) => {
    const voterId = voterIdOf(node);
    return voterId !== undefined && (dependable.has(node) || isMajority([...voters, voterId], dependable));
  };
  const fit = voters.filter(isFit);
  const wanted = votersAmong(members.length);
  const added = fit.length < wanted ? mostDistant(members, fit.map(nodeOfVoter), mayJoin) : undefined;
  if (added !== undefined) return { kind: "add-voter", voterId: voterIdOf(added) as VoterId };
  const isLost = (voter: VoterId) => hasAnotherId(voter) || topology.dead?.includes(nodeOfVoter(voter));
  const lost = canBeCancelled(topology) ? voters.find(isLost) : undefined;
  const spare = fit.length > wanted ? (fit.find((voter) => !isResponding(voter)) ?? fit.at(-1)) : undefined;
  const removed = lost ?? voters.find((voter) => !isFit(voter)) ?? spare;
  if (removed === undefined) return undefined;
  const rest = voters.filter((voter) => voter !== removed);
  const isSafe = (rest.length >= wanted || lost !== undefined) && isMajority(rest, dependable);
  return isSafe ? { kind: "remove-voter", voterId: removed } : undefined;
}

/**
 * The reports of the nodes on which the log's majority may depend. A poll can take a second, so it may have a report from
 * a member that has been declared dead since.
 */
function dependableOf(topology: Topology, reports: ProgressReports): ProgressReports {
  const mayLeaveByCancel = (node: NodeId) =>
    canBeCancelled(topology) && !topology.old.members.some(({ id }) => id === node);
  return new Map([...reports].filter(([node]) => !topology.dead?.includes(node) && !mayLeaveByCancel(node)));
}

/** Whether a majority of these voters has reported, each under the id with which it is a voter. */
export function isMajority(voters: readonly VoterId[], reports: ProgressReports): boolean {
  return voters.filter((voter) => reports.get(nodeOfVoter(voter))?.voterId === voter).length * 2 > voters.length;
}

/**
 * The members among which voters are chosen. During a change these are the new ones, so that a dead voter is replaced
 * while the others still are a majority.
 */
function membersOf(topology: Topology): readonly LayoutMember[] {
  return (topology.new ?? topology.old).members;
}

function votersAmong(members: number): number {
  return [5, 3].find((voters) => voters <= members) ?? 1;
}

/** The member that shares its datacenter, and then its rack, with the fewest of those chosen. */
function mostDistant(members: readonly LayoutMember[], chosen: readonly NodeId[], may: (node: NodeId) => boolean) {
  const closeness = ({ datacenter, rack }: LayoutMember) => {
    const near = members.filter((each) => chosen.includes(each.id) && each.datacenter === datacenter);
    return near.length * members.length + near.filter((each) => each.rack === rack).length;
  };
  const candidates = members.filter(({ id }) => !chosen.includes(id) && may(id));
  return candidates.sort((a, b) => closeness(a) - closeness(b))[0]?.id;
}
