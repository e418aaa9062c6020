/**
 * The first state of a log: of the cluster's first one, or of one that follows a log whose majority is lost.
 *
 * Of two logs the higher name wins, and nodes leave the other one. A name has the number of recoveries, and then the
 * time counted down. So a node that lost its disk and founds a log alone does not replace the one that its peers have.
 */
import type { NodeId } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { Reports } from "./next-command.js";
import { apply, type ClusterState, type Signature } from "./state.js";

const DIGITS = 16;

export function firstState(
  topology: Topology,
  buckets: ClusterState["buckets"],
  reports: Reports,
  signature: Signature,
  founder: NodeId,
): ClusterState {
  const members = [...reports].filter(([node]) => topology.old.members.some(({ id }) => id === node));
  const state: ClusterState = {
    logId: logIdAfter("", signature, founder),
    revision: 0,
    topology: { ...topology, stores: Object.fromEntries(members.map(([node, { store }]) => [node, store])) },
    staged: undefined,
    change: undefined,
    departures: {},
    addresses: Object.fromEntries(members.flatMap(([node, { address }]) => (address ? [[node, address]] : []))),
    buckets,
    history: [],
  };
  return apply(state, { kind: "found", topology, ...signature, after: 0 }) as ClusterState;
}

export function recoveredState(state: ClusterState, signature: Signature, founder: NodeId): ClusterState {
  const renamed = { ...state, logId: logIdAfter(state.logId, signature, founder) };
  return apply(renamed, { kind: "recover", ...signature, after: state.revision }) as ClusterState;
}

function logIdAfter(former: string, { atMs }: Signature, founder: NodeId): string {
  const numbers = [Number(former.slice(0, DIGITS)) + 1, Number.MAX_SAFE_INTEGER - Math.abs(atMs)];
  return [...numbers.map((number) => String(number).padStart(DIGITS, "0")), founder].join("-");
}
