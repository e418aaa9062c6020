/**
 * Changes of the layout. Edits are staged in the cluster log; the plan shows what they would move; a commit begins it.
 */

import { isDeepStrictEqual } from "node:util";
import { COUNT_SCHEMA } from "../../../api/json-schemas.js";
import { badRequest, Problem, quoted } from "../../../api/problem.js";
import { LAYOUT, type LayoutReport, MEMBERS, PLAN } from "../../../api/reports/layout-reports.js";
import { indispensable } from "../../../core/cluster-log/next-command.js";
import { type Command, isBeingRemoved } from "../../../core/cluster-log/state.js";
import type { NodeId } from "../../../core/ports.js";
import {
  applyLayoutEdits,
  differencesOf,
  type LayoutEdit,
  type Traits,
  withTraits,
} from "../../../core/ring/staging.js";
import type { ClusterView } from "../../layout/cluster-view.js";
import { awaitNewNodes, conflict, decide, freshViewOf, localViewOf, refusalIfOutdated } from "../../layout/deciding.js";
import { deadOf, planOf } from "../../layout/plan.js";
import { statusOf } from "../../layout/status.js";
import { NODES, nameParameter, REPLICATION, requiredName, SOME_NODES, TRAITS } from "./layout-parameters.js";
import { type Route, type RouteCall, route } from "./route.js";

const CHANGING = {
  method: "POST",
  role: "admin",
  response: { schema: LAYOUT, description: "The status afterwards." },
  problems: ["bad-request", "forbidden", "conflict", "unavailable"],
} as const;

export const LAYOUT_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/members",
    role: "token",
    name: "getMembers",
    summary: "The addresses of the present members.",
    response: { schema: MEMBERS },
    handle({ edge }) {
      const { step: topologyVersion = 1, nodes } = edge.reports.cluster();
      return { step: topologyVersion, nodes: nodes.map(({ node, host, http }) => ({ node, host, http })) };
    },
  }),
  route({
    method: "GET",
    path: "/v1/layout",
    role: "metrics",
    name: "getLayout",
    summary: "The members, the staged changes, the progress of a change, and the nodes that it is waiting for.",
    response: { schema: LAYOUT },
    problems: ["unavailable"],
    handle: (call) => refusalIfOutdated(call.edge.reports.clusterLog()) ?? reported(localViewOf(call)),
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/add",
    name: "addMembers",
    summary: "Stages new members. By default they have the rack and the datacenter of their cluster files.",
    parameters: { node: NODES, ...TRAITS },
    async handle(call) {
      await awaitNewNodes(call, call.query.node);
      return stage(call, (view) => call.query.node.map((id) => addition(view, id, traitsOf(call.query))));
    },
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/remove",
    name: "removeMembers",
    destroys: true,
    summary: "Stages the removal of members. A member that has died while it was leaving is removed at once.",
    parameters: { node: NODES },
    async handle(call) {
      const ids = new Set(call.query.node);
      for (const node of call.query.node) {
        const view = await decide(call, (view) => {
          if (!hasDiedLeaving(view, node)) return undefined;
          const died = call.query.node.filter((each) => hasDiedLeaving(view, each));
          const needed = indispensable(view.state, view.reports, died);
          if (needed.length > 0) return cannotGiveUp(needed);
          // Giving up a node cannot be undone, so it waits until the removal of the others is known to be possible.
          const others = [...ids].filter((id) => !died.includes(id));
          const staged = staging(view, others.map(removal));
          if (staged instanceof Problem) return staged;
          ids.delete(node);
          return view.state.topology.dead?.includes(node) ? undefined : { kind: "left", node, isDead: true };
        });
        if (view instanceof Problem) return view;
      }
      return stage(call, () => [...ids].map(removal));
    },
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/replace",
    name: "replaceMember",
    destroys: true,
    summary: "Stages the replacement of a member by a new node, which gets its weight.",
    parameters: {
      member: requiredName("member", "The one that leaves."),
      node: requiredName("node", "The one that comes."),
      ...TRAITS,
    },
    async handle(call) {
      const { member, node, weight } = call.query;
      if (member === node)
        return badRequest(
          `${node} needs no change to get a new disk: once \`murmur ok-to-stop ${node} --disk\` agrees, start it on the new disk with an empty folder`,
        );
      await awaitNewNodes(call, [node]);
      return stage(call, (view) => {
        const { members } = view.state.staged ?? view.state.topology.old;
        const capacity = weight ?? members.find(({ id }) => id === member)?.capacity;
        return [{ kind: "remove", id: member }, addition(view, node, { ...traitsOf(call.query), capacity })];
      });
    },
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/set",
    name: "setLayout",
    destroys: true,
    summary: "Stages a new rack, datacenter or weight for members, or a new replication factor.",
    parameters: {
      node: SOME_NODES,
      ...TRAITS,
      replication: REPLICATION,
      of: nameParameter("of", "The replication of this bucket and all that share it. Default: that of the defaults."),
    },
    handle(call) {
      const { node: ids, replication, of } = call.query;
      const traits = traitsOf(call.query);
      const hasTraits = Object.values(traits).some((trait) => trait !== undefined);
      if (hasTraits !== ids.length > 0 || (replication === undefined && (!hasTraits || of !== undefined))) {
        return badRequest("set takes nodes with a rack, a datacenter or a weight; or a replication");
      }
      return stage(call, ({ state: { buckets } }) => {
        const edits = ids.map((id): LayoutEdit => ({ kind: "set", id, traits }));
        if (replication === undefined) return edits;
        const placement = buckets.get(of ?? "")?.placement;
        if (placement !== undefined) return [...edits, { kind: "replicate", placement, replication }];
        return [conflict(`the bucket ${of} has no settings of its own: leave it out, to change those of the defaults`)];
      });
    },
  }),
  route({
    method: "GET",
    path: "/v1/layout/plan",
    role: "metrics",
    name: "getPlan",
    summary: "What each node would gain and lose by the staged changes, and any reason why they cannot be committed.",
    response: { schema: PLAN },
    problems: ["unavailable"],
    async handle(call) {
      await awaitNewNodes(call);
      const view = await freshViewOf(call);
      return view instanceof Problem ? view : planOf(view).report;
    },
  }),
  route({
    ...CHANGING,
    method: "DELETE",
    path: "/v1/layout/plan",
    name: "dropPlan",
    destroys: true,
    summary: "Discards the staged changes.",
    handle: (call) => reported(decide(call, ({ state }) => state.staged && UNSTAGE)),
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/commit",
    name: "commitPlan",
    destroys: true,
    summary: "Applies the staged changes. The data moves afterwards, without downtime.",
    parameters: {
      plan: {
        description: "The number of the plan: refuse if it is another by now.",
        schema: COUNT_SCHEMA,
        parse: ([text]) =>
          text === undefined || /^\d{1,9}$/.test(text)
            ? text
            : badRequest(`plan takes the number that the plan has, not ${quoted(text)}`),
      },
    },
    async handle(call) {
      await awaitNewNodes(call);
      return reported(decide(call, (view) => commitment(view, call.query.plan)));
    },
  }),
  route({
    ...CHANGING,
    path: "/v1/layout/cancel",
    name: "cancelChange",
    destroys: true,
    summary: "Discards the staged changes, or cancels a running change that is still copying data.",
    handle: (call) => reported(decide(call, ({ state }) => (state.staged ? UNSTAGE : { kind: "cancel" }))),
  }),
];

const UNSTAGE: Command = { kind: "stage", wanted: undefined };

async function reported(pending: Promise<ClusterView | Problem>): Promise<LayoutReport | Problem> {
  const view = await pending;
  return view instanceof Problem ? view : statusOf(view);
}

function stage(
  call: RouteCall,
  editsFor: (view: ClusterView) => (LayoutEdit | Problem)[],
): Promise<LayoutReport | Problem> {
  return reported(decide(call, (view) => staging(view, editsFor(view))));
}

function staging(view: ClusterView, edits: readonly (LayoutEdit | Problem)[]): Command | Problem | undefined {
  const { staged, topology } = view.state;
  const refusal = edits.find((edit) => edit instanceof Problem);
  if (refusal !== undefined || edits.length === 0) return refusal;
  // Edits on top of a change that is cancelled later would bring it back.
  if (topology.new !== undefined) return conflict(UNDER_WAY);

  // An operator repeats a removal whose response was lost, and must not be advised to remove another node.
  const leaving = topology.old.members.filter(({ id }) => staged?.members.every((member) => member.id !== id));
  const repeated = leaving.find(({ id }) => edits.some((edit) => isDeepStrictEqual(edit, removal(id))));
  if (repeated !== undefined)
    return conflict(`${repeated.id} is staged to leave already: \`murmur layout plan\` shows the plan`);

  const wanted = applyLayoutEdits(staged ?? topology.old, edits as LayoutEdit[]);
  if ("refusal" in wanted) return conflict(wanted.refusal).about({ existing: wanted.isMember && "member" });
  return differencesOf(topology.old, wanted).length > 0 ? { kind: "stage", wanted } : staged && UNSTAGE;
}

function removal(id: NodeId): LayoutEdit {
  return { kind: "remove", id };
}

const UNDER_WAY = "a change is under way: `murmur layout status --wait` awaits its end, `murmur layout cancel` ends it";

function traitsOf(query: Omit<Traits, "capacity"> & { readonly weight: number | undefined }): Traits {
  return { rack: query.rack, datacenter: query.datacenter, capacity: query.weight };
}

function addition({ known, state }: ClusterView, id: NodeId, traits: Traits): LayoutEdit | Problem {
  const member = [...state.topology.old.members, ...known].find((each) => each.id === id);
  if (member !== undefined) return { kind: "add", member: withTraits(member, traits) };
  return conflict(
    `${id} has not connected: give it a line in its cluster.yaml, and run \`murmur node ${id}\` on its host`,
  );
}

function hasDiedLeaving({ state: { topology }, reports }: ClusterView, node: NodeId): boolean {
  const isMember = [...topology.old.members, ...(topology.new?.members ?? [])].some(({ id }) => id === node);
  const isLeaving = isBeingRemoved(topology, node) || (topology.leaving.includes(node) && !isMember);
  return isLeaving && !reports.has(node);
}

function cannotGiveUp(nodes: readonly NodeId[]): Problem {
  const ids = nodes.join(", ");
  const cause = `the new replicas have not copied all records yet, and without ${ids} too few replicas are left to copy from`;
  const remedy = `start ${ids} (if the data are gone, with an empty folder), or run \`murmur layout cancel\``;
  return conflict(`${cause}: ${remedy}`);
}

function commitment(view: ClusterView, number: string | undefined): Command | Problem {
  if (view.state.topology.new !== undefined) return conflict(UNDER_WAY);
  const { report, layout } = planOf(view);
  if (report.changes.length === 0)
    return conflict("nothing is staged: `murmur layout add`, `remove`, `replace` and `set` do that");
  if (number !== undefined && Number(number) !== report.number) {
    return conflict(
      `the plan is not ${number} any more, and nothing was done: \`murmur layout plan\` shows the present one`,
    );
  }
  if (layout === undefined || report.obstacles.length > 0) return conflict(report.obstacles.join("; "));
  return { kind: "plan", layout, dead: deadOf(view, layout) };
}
