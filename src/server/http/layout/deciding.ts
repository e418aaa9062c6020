/**
 * How a request changes the cluster: it decides on the present state, and decides again if that has changed meanwhile.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterLogApi, ProposalOutcome } from "../../../core/cluster-log/log-api.js";
import type { ProgressReports } from "../../../core/cluster-log/next-command.js";
import { nodeOfVoter } from "../../../core/cluster-log/raft-types.js";
import { type ClusterState, type Command, refusalOf } from "../../../core/cluster-log/state.js";
import type { NodeId } from "../../../core/ports.js";
import { Problem } from "../problem.js";
import type { RouteCall } from "../routes/route.js";
import type { ClusterView } from "./cluster-view.js";

/** How often a request decides anew. The leader's own entries change the state too, a few in a row. */
const ATTEMPTS_MAX = 10;
const NEW_NODES_RETRY_MS = 100;

/** A request that does not fit the cluster as it is now. */
export function conflict(detail: string): Problem {
  return new Problem("conflict", detail);
}

/** The cluster log of this node, or a refusal while it has no state. */
export function clusterLogOf({ edge }: RouteCall): ClusterLogApi | Problem {
  const log = edge.reports.clusterLog();
  if (log?.state !== undefined) return log;
  return new Problem("unavailable", log?.whyNoState ?? "this node keeps no log of the cluster");
}

/** The cluster as this node knows it, also without a majority. */
export async function localViewOf(call: RouteCall): Promise<ClusterView | Problem> {
  const log = clusterLogOf(call);
  if (log instanceof Problem) return log;
  const { node, config, wallMs } = call.edge;
  const askedMs = wallMs();
  const reports = await new Promise<ProgressReports>((resolve) => log.collectReports(resolve));
  return {
    self: node.self,
    askedMs,
    nowMs: wallMs(),
    state: log.state as ClusterState,
    leader: log.leader,
    voters: log.voters.map(nodeOfVoter),
    known: config.nodes.map(({ id, rack, datacenter }) => ({ id, rack, datacenter, capacity: 1 })),
    config,
    reports,
  };
}

/** The cluster with all changes that were made before this request, through any node. This needs a majority. */
export async function freshViewOf(call: RouteCall): Promise<ClusterView | Problem> {
  const log = clusterLogOf(call);
  if (log instanceof Problem) return log;
  const state = await new Promise<ClusterState | undefined>((resolve) => log.read(resolve));
  return state === undefined ? noMajority(log, "nothing was changed") : localViewOf(call);
}

/**
 * Gives new nodes that do not answer a moment. One that has just started fetches the cluster's state, and then connects
 * anew, so it seems to be down in between. `ids`: nodes that are about to be staged, beside those that are.
 */
export async function awaitNewNodes(call: RouteCall, ids: readonly NodeId[] = []): Promise<void> {
  const untilMs = performance.now() + call.edge.config.limits.startSettleMs;
  const state = call.edge.reports.clusterLog()?.state;
  const isNew = (id: NodeId) => state?.topology.old.members.every((member) => member.id !== id);
  const awaited = [...ids, ...(state?.staged?.members ?? []).map(({ id }) => id)].filter(isNew);
  while (awaited.length > 0 && performance.now() < untilMs) {
    const view = await localViewOf(call);
    if (view instanceof Problem || awaited.every((id) => view.reports.has(id))) return;
    await sleep(NEW_NODES_RETRY_MS);
  }
}

/** Proposes the command that `choose` returns, unless that is undefined. Resolves to the view after the command. */
export async function decide(
  call: RouteCall,
  choose: (view: ClusterView) => Command | Problem | undefined,
): Promise<ClusterView | Problem> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const view = await freshViewOf(call);
    if (view instanceof Problem) return view;
    const command = choose(view);
    if (command === undefined || command instanceof Problem) return command ?? view;
    const refusal = refusalOf(view.state, command);
    if (refusal !== undefined) return conflict(refusal);
    const log = clusterLogOf(call) as ClusterLogApi;
    const outcome = await new Promise<ProposalOutcome>((resolve) => {
      log.propose(command, view.state.revision, operatorOf(call), resolve);
    });
    if (outcome.kind !== "stale")
      return problemOfOutcome(log, outcome) ?? { ...view, state: log.state as ClusterState };
  }
  return new Problem("unavailable", "the cluster log changes all the time, and nothing was done: try again");
}

export function problemOfOutcome(log: ClusterLogApi, outcome: ProposalOutcome): Problem | undefined {
  if (outcome.kind === "done") return undefined;
  if (outcome.kind === "refused") return conflict(outcome.message);
  return noMajority(log, "the change may still be made, and `murmur log` will show it");
}

function noMajority({ voters }: ClusterLogApi, effect: string): Problem {
  const remedy = "start them, or run `murmur log recover` if they are lost for good";
  const ids = voters.map(nodeOfVoter).join(", ");
  return new Problem("unavailable", `too few voters of the cluster log (${ids}) answer; ${effect}; ${remedy}`);
}

/** Who asks, for the log: the name of the token, and the address. */
export function operatorOf({ edge, request: { headers, socket } }: RouteCall): string {
  const token = edge.access?.tokenOf({ headers })?.id;
  const address = socket.remoteAddress?.replace(/^::ffff:/, "") ?? "unknown";
  return token === undefined ? address : `${token} at ${address}`;
}
