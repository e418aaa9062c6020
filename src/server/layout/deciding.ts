/**
 * How a request changes the cluster: it waits for the earlier changes through this node, decides on the present state,
 * and decides again if another node has changed that meanwhile.
 */

import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../api/problem.js";
import {
  ASK_ANOTHER_NODE,
  BEING_FOUNDED,
  type ClusterLogApi,
  type ProposalOutcome,
} from "../../core/cluster-log/log-api.js";
import { nodesOf, type ProgressReports } from "../../core/cluster-log/next-command.js";
import { nodeOfVoter } from "../../core/cluster-log/raft-types.js";
import { type ClusterState, type Command, commandRefusal } from "../../core/cluster-log/state.js";
import type { NodeId } from "../../core/ports.js";
import { storedNameOf } from "../../core/ring/generations.js";
import type { Credentials } from "../edge/access.js";
import type { CallerWatch } from "../edge/caller-watch.js";
import type { Edge } from "../edge/edge.js";
import { tableCommandRefusal } from "../edge/table-buckets.js";
import { ChangeQueue } from "./change-queue.js";
import type { ClusterView } from "./cluster-view.js";
import { stuckDiskOf } from "./troubles.js";

/**
 * How often a request decides again. Each lost attempt is another node's change, of which a whole queue may come first.
 */
const ATTEMPTS_MAX = 1000;
const NEW_NODES_RETRY_MS = 100;
const SPREAD_MS_MAX = 2000;

const QUEUES = new WeakMap<Edge, ChangeQueue>();

interface AtNode {
  readonly edge: Edge;
  /** The bucket about whose keys the nodes are asked for each view: see bucket-keys.ts. */
  readonly bucket?: string;
}

/** What shows who has sent a request. */
interface SentRequest {
  readonly headers: Credentials;
  readonly socket: Pick<Socket, "remoteAddress">;
}

/** Who changes the cluster: a request, or a part of the node that gives the name for the log itself. */
export type Decider = AtNode & { readonly callerWatch?: CallerWatch | undefined } & (
    | { readonly request: SentRequest }
    | { readonly by: string }
  );
type Chosen = Command | Problem | undefined;
type Choice = (view: ClusterView) => Chosen | Promise<Chosen>;

/** A request that does not fit the cluster as it is now. */
export function conflict(detail: string): Problem {
  return new Problem("conflict", detail);
}

/** The cluster log of this node, or a refusal while it has no state. */
export function clusterLogOf({ edge }: AtNode): ClusterLogApi | Problem {
  const log = edge.reports.clusterLog();
  if (log?.state !== undefined) return log;
  return new Problem("unavailable", log?.whyNoState ?? "this node keeps no log of the cluster");
}

/** The cluster as this node knows it, also without a majority. */
export async function localViewOf(call: AtNode): Promise<ClusterView | Problem> {
  const log = clusterLogOf(call);
  if (log instanceof Problem) return log;
  const { node, config, wallMs } = call.edge;
  const askedMs = wallMs();
  const asked = call.bucket === undefined ? undefined : [storedNameOf(log.state?.topology.drops, call.bucket)];
  const reports = await new Promise<ProgressReports>((resolve) => log.collectReports(resolve, asked));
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
export async function freshViewOf(call: AtNode): Promise<ClusterView | Problem> {
  const log = clusterLogOf(call);
  if (log instanceof Problem) return log;
  const withoutLeader = log.leader === undefined ? await refusalIfDiskFails(call) : undefined;
  if (withoutLeader !== undefined) return withoutLeader;

  const state = await new Promise<ClusterState | undefined>((resolve) => log.read(resolve));
  if (state !== undefined) return localViewOf(call);
  return refusalIfOutdated(log) ?? (await refusalIfDiskFails(call)) ?? noMajority(log, "nothing was changed");
}

/** A voter that cannot store a new term never learns who leads, although the others have a majority. */
async function refusalIfDiskFails(call: AtNode): Promise<Problem | undefined> {
  if (call.edge.reports.failingDisk() === undefined) return undefined;
  const view = await localViewOf(call);
  return view instanceof Problem ? undefined : refusalForOwnDisk(view);
}

/** Refuses a request about the cluster at a node that knows its own state to be outdated, and cannot change that. */
export function refusalIfOutdated(log: Pick<ClusterLogApi, "whyOutdated"> | undefined): Problem | undefined {
  const detail = log?.whyOutdated;
  return detail === undefined ? undefined : new Problem("unavailable", detail);
}

/**
 * A node that stores nothing would never learn the outcome of its proposal. It tries nonetheless if the others can do
 * no better, because a quota may let small commits pass, and a drop may be what frees the disks.
 */
function refusalForOwnDisk(view: ClusterView): Problem | undefined {
  const trouble = stuckDiskOf(view, view.self);
  const sound = view.voters.filter((id) => view.reports.has(id) && stuckDiskOf(view, id) === undefined);
  if (trouble === undefined || 2 * sound.length <= view.voters.length) return undefined;
  return new Problem("unavailable", `${trouble}, and nothing was changed: ${ASK_ANOTHER_NODE}`);
}

/**
 * Waits a moment for new nodes that do not reply. One that has just started fetches the cluster's state, and then
 * connects again, so it seems to be down in between. `ids`: nodes that are about to be staged, beside those that are.
 */
export async function awaitNewNodes(call: AtNode, ids: readonly NodeId[] = []): Promise<void> {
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

/**
 * Proposes the command that `choose` returns, unless that is undefined. Resolves to the view after the command.
 * `choose` is called again whenever the cluster has changed meanwhile, and after a new placement, which only prepares the
 * creation of a bucket.
 */
export function decide(call: Decider, choose: Choice): Promise<ClusterView | Problem> {
  const queue = QUEUES.getOrInsertComputed(call.edge, () => new ChangeQueue());
  // A socket that closes while its request waits no longer tells its address.
  const by = "by" in call ? call.by : operatorOf(call);
  return queue.add(() => decideNow(call, by, choose, queue));
}

/**
 * `decide` for a change of a bucket, whose caller may send its next request to any node. It also waits until the members
 * that reply obey the change, but not for long, since the change is made anyway.
 */
export async function decideForAll(call: Decider, choose: Choice): Promise<ClusterView | Problem> {
  const decided = await decide(call, choose);
  if (decided instanceof Problem) return decided;
  const { topology } = decided.state;
  const isAnyBehind = ({ reports }: ClusterView) =>
    nodesOf(topology).some((node) => (reports.get(node)?.step ?? topology.step) < topology.step);
  const untilMs = performance.now() + SPREAD_MS_MAX;
  for (let pauseMs = 5; performance.now() < untilMs; pauseMs *= 2) {
    const view = await localViewOf(call);
    if (view instanceof Problem || !isAnyBehind(view)) break;
    await sleep(pauseMs);
  }
  return decided;
}

async function decideNow(
  call: Decider,
  by: string,
  choose: Choice,
  queue: ChangeQueue,
): Promise<ClusterView | Problem> {
  const young = call.edge.reports.clusterLog();
  // A program may create its buckets as soon as a new cluster is ready. A read waits for the first leader.
  if (young?.state === undefined && young?.whyNoState === BEING_FOUNDED)
    await new Promise((resolve) => young.read(resolve));
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const view = await freshViewOf(call);
    if (view instanceof Problem) {
      queue.refuseWaiting(view);
      return view;
    }
    const command = await choose(view);
    if (command === undefined || command instanceof Problem) return command ?? view;
    const refusal =
      ("request" in call ? tableCommandRefusal(view.state, command) : undefined) ?? commandRefusal(view.state, command);
    if (refusal !== undefined) return conflict(refusal);
    const late = call.callerWatch?.() ?? refusalForOwnDisk(view);
    if (late !== undefined) return late;
    const log = clusterLogOf(call) as ClusterLogApi;
    const outcome = await new Promise<ProposalOutcome>((resolve) => {
      log.propose(command, view.state.revision, by, resolve, () => call.callerWatch?.() === undefined);
    });
    const isPrepared = outcome.kind === "done" && command.kind === "add-placement";
    if (outcome.kind !== "stale" && !isPrepared)
      return problemOfOutcome(log, outcome, view) ?? { ...view, state: log.state as ClusterState };
  }
  return new Problem("unavailable", "the cluster log changes all the time, and nothing was done: try again");
}

/** `view` tells of the disks, if it is known. */
export function problemOfOutcome(
  log: ClusterLogApi,
  outcome: ProposalOutcome,
  view?: ClusterView,
): Problem | undefined {
  if (outcome.kind === "done") return undefined;
  if (outcome.kind === "refused") return conflict(outcome.message);
  const effect = "the change may still be made, and `murmur log` will show it";
  const disks = view === undefined ? [] : view.voters.flatMap((id) => stuckDiskOf(view, id) ?? []);
  const detail =
    disks.length === 0
      ? noMajority(log, effect).detail
      : `the cluster log has not stored the change, and ${disks.join(", ")}; ${effect}; \`murmur status\` has the remedy`;
  return new Problem("unavailable", detail, [], { mayHaveApplied: true });
}

function noMajority({ voters }: ClusterLogApi, effect: string): Problem {
  const remedy = "start them, or run `murmur log recover` if they are lost for good";
  const ids = voters.map(nodeOfVoter).join(", ");
  return new Problem("unavailable", `too few voters of the cluster log (${ids}) answer; ${effect}; ${remedy}`);
}

/** Who asks, for the log: the name of the token, and the address. */
export function operatorOf({ edge, request: { headers, socket } }: AtNode & { readonly request: SentRequest }): string {
  const token = edge.access?.tokenOf(headers)?.id;
  const address = socket.remoteAddress?.replace(/^::ffff:/, "") ?? "unknown";
  return token === undefined ? address : `${token} at ${address}`;
}
