/**
 * The status of the layout: who is a member, what is staged, and how far a change has come.
 */

import type { LayoutReport } from "../../api/reports/layout-reports.js";
import { awaited, indispensable, nodesOf } from "../../core/cluster-log/next-command.js";
import { isBeingRemoved } from "../../core/cluster-log/state.js";
import type { NodeId } from "../../core/ports.js";
import type { Layout } from "../../core/ring/layout.js";
import { differencesOf, movesOf } from "../../core/ring/staging.js";
import { canBeCancelled, type Topology } from "../../core/ring/topology.js";
import { bucketsOf, type ClusterView, factsOf } from "./cluster-view.js";
import {
  cutLinks,
  flappingLinks,
  fullDisks,
  lackingBuckets,
  stuckDiskOf,
  stuckDisks,
  wrongClocks,
} from "./troubles.js";

const START = "start it (with a new data directory if its disk is lost)";

export function statusOf(view: ClusterView): LayoutReport {
  const { self, state, reports } = view;
  const { topology, staged } = state;
  const { old, new: coming } = topology;
  const namesOf = (placement: number) => bucketsOf(state, placement);
  const moves = movesOf(old, old, []);
  const waiting = view.known.filter(({ id }) => reports.has(id) || topology.leaving.includes(id));
  const all = new Map([...waiting, ...(coming?.members ?? []), ...old.members].map((each) => [each.id, each]));
  const members = [...all.values()].map(({ id, rack, datacenter, capacity }) => ({
    node: id,
    role: roleOf(topology, id),
    state: reports.has(id) ? ("up" as const) : ("down" as const),
    rack,
    datacenter,
    weight: capacity,
    partitions: moves.get(id)?.has.partitions ?? 0,
    log:
      id === view.leader ? ("leader" as const) : view.voters.includes(id) ? ("voter" as const) : ("learner" as const),
  }));
  const settled = coming === undefined && topology.leaving.length === 0;
  const obstacles = settled ? [] : obstaclesOf(view);
  return {
    node: self,
    version: old.version,
    step: topology.step,
    settled,
    members: members.sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true })),
    placements: old.placements.map(({ replication }, number) => ({ replication, buckets: namesOf(number) })),
    staged: staged === undefined ? [] : differencesOf(coming ?? old, staged, namesOf),
    change: coming && changeOf(view, coming, obstacles.length > 0),
    waitsFor: awaited(state, reports).map(({ node, why }) => ({
      node,
      reason: reports.has(node) ? why + unreadiness(view, node) : `${why}: ${remedyFor(view, node, START)}`,
    })),
    obstacles,
  };
}

/** Why a change does not advance, beside nodes that are down. */
function obstaclesOf(view: ClusterView): string[] {
  const { state, reports, voters } = view;
  const nodes = nodesOf(state.topology).filter((id) => reports.has(id));
  const silent = voters.filter((id) => !reports.has(id));
  const remedy = "start them, or run `murmur log recover` if they are lost for good";
  const noMajority = `the cluster log decides nothing while its voters ${silent.join(", ")} do not answer: ${remedy}`;
  return [
    ...(silent.length > 0 && 2 * silent.length >= voters.length ? [noMajority] : []),
    ...lackingBuckets(view, nodes, nodes),
    ...wrongClocks(view, nodes),
    ...fullDisks(view, nodes),
    ...stuckDisks(view, nodes, (node) => remedyAfterStop(view, node)),
    ...cutLinks(view, nodes),
    ...flappingLinks(view, nodes),
  ];
}

/**
 * Says why a node is not ready, since it holds up the change until it is. A wrong clock is reported as an obstacle
 * instead.
 */
function unreadiness(view: ClusterView, node: NodeId): string {
  const stuckDisk = stuckDiskOf(view, node);
  if (stuckDisk !== undefined) return `, because ${stuckDisk}`;
  const { waitsFor, refusing } = factsOf(view, node);
  return waitsFor === undefined || refusing !== undefined ? "" : `, and is not ready (${waitsFor})`;
}

/** What an operator can do about a node that is waited for, and down. `start` says how it should come back. */
function remedyFor({ state, reports }: ClusterView, node: NodeId, start: string): string {
  const { topology } = state;
  const { new: coming, dead } = topology;
  const down = nodesOf(topology).filter((id) => isBeingRemoved(topology, id) && !reports.has(id));
  const canGiveUp = down.includes(node) && !dead?.includes(node) && !indispensable(state, reports, down).includes(node);
  if (coming === undefined || canGiveUp) return `${start}, or give it up with \`murmur layout remove ${node}\``;
  return canBeCancelled(topology) ? `${start}, or run \`murmur layout cancel\`` : start;
}

function remedyAfterStop(view: ClusterView, node: NodeId): string {
  const reports = new Map([...view.reports].filter(([id]) => id !== node));
  return remedyFor({ ...view, reports }, node, "start it with a working disk");
}

function roleOf(topology: Topology, id: NodeId): LayoutReport["members"][number]["role"] {
  const [is, stays] = [topology.old, topology.new ?? topology.old].map(({ members }) =>
    members.some((member) => member.id === id),
  );
  if (stays) return is ? "member" : "joining";
  return is || topology.leaving.includes(id) ? "leaving" : "waiting";
}

/** Describes the change under way. If it `isHeldUp`, the speed so far says nothing about the time that is left. */
function changeOf(view: ClusterView, coming: Layout, isHeldUp: boolean): LayoutReport["change"] {
  const { state, reports, nowMs } = view;
  const { topology, change: begun } = state;
  const { phase, old, dead = [] } = topology;
  const canCancel = canBeCancelled(topology);
  const done = canCancel ? copiedShare(view, coming) : 1;
  return {
    phase,
    version: coming.version,
    changes: [
      ...differencesOf(old, coming, (placement) => bucketsOf(state, placement)),
      ...dead.map((id) => `${id} is removed as dead`),
    ],
    begunAt: begun && new Date(begun.atMs).toISOString(),
    by: begun?.by,
    done,
    copiedBytes: reports.values().reduce((sum, { copiedBytes }) => sum + copiedBytes, 0),
    leftMs:
      begun && done > 0 && !isHeldUp ? Math.max(0, Math.round(((nowMs - begun.atMs) * (1 - done)) / done)) : undefined,
    canCancel,
  };
}

/** The share of the copying that is done. Only new replicas have much to fetch, so only their partitions count. */
function copiedShare({ state: { topology }, reports }: ClusterView, coming: Layout): number {
  let all = 0;
  let left = 0;
  for (const [id, { gains }] of movesOf(topology.old, coming, [])) {
    const told = reports.get(id);
    all += gains.partitions;
    const isCopying = topology.phase === "copy" && told?.step === topology.step;
    left += isCopying ? Math.min(gains.partitions, told.unreadyNew) : gains.partitions;
  }
  return all === 0 ? 0 : 1 - left / all;
}
