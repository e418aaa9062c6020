/**
 * The first state of a log: of the cluster's first one, or of one that follows a log whose majority is lost.
 *
 * Of two logs the higher name wins, and nodes leave the other one. A name has a rank, and then the time counted down.
 *
 * - All first logs have the rank 1, so the oldest wins: a node that lost its disk and founds a log alone does not
 *   replace the one that its peers have.
 * - A log that follows another has the time of its founding as its rank, so the newest wins. A count of recoveries
 *   would not do: a restore sets it back, and a node of the abandoned cluster would then bring back its layout.
 */
import { asBuffer, utf8 } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { NodeId } from "../ports.js";
import type { Topology } from "../ring/topology.js";
import type { ProgressReports } from "./next-command.js";
import { type Attribution, apply, type ClusterState } from "./state.js";

const DIGITS = 16;

export function firstState(
  topology: Topology,
  buckets: ClusterState["buckets"],
  reports: ProgressReports,
  attribution: Attribution,
  founder: NodeId,
): ClusterState {
  const members = [...reports].filter(([node]) => topology.old.members.some(({ id }) => id === node));
  const state: ClusterState = {
    logId: logIdOf(1, attribution, founder),
    revision: 0,
    topology: { ...topology, stores: Object.fromEntries(members.map(([node, { voterId }]) => [node, voterId])) },
    staged: undefined,
    change: undefined,
    departures: {},
    addresses: Object.fromEntries(members.flatMap(([node, { address }]) => (address ? [[node, address]] : []))),
    buckets,
    history: [],
  };
  return apply(state, { kind: "found", topology, ...attribution, after: 0 }) as ClusterState;
}

export function recoveredState(state: ClusterState, attribution: Attribution, founder: NodeId): ClusterState {
  const rank = Math.max(Number(state.logId.slice(0, DIGITS)) + 1, attribution.atMs);
  const renamed = { ...state, logId: `${logIdOf(rank, attribution, founder)}/${clusterIdOf(state)}` };
  return apply(renamed, { kind: "recover", ...attribution, after: state.revision }) as ClusterState;
}

/** Whether a log has never been recovered, so that it has lost no command. */
export function isFirstLog(logId: string): boolean {
  return Number(logId.slice(0, DIGITS)) === 1;
}

/**
 * What tells a cluster from others of its name: a hash of the name of its first log. The names of later logs end with
 * that hash, so it outlasts recoveries and restores, and needs no field that earlier releases lack.
 */
export function clusterIdOf({ logId }: ClusterState): string {
  return logId.split("/")[1] ?? asBuffer(hash128(0, utf8(logId))).toString("hex", 0, 8);
}

function logIdOf(rank: number, { atMs }: Attribution, founder: NodeId): string {
  const numbers = [rank, Number.MAX_SAFE_INTEGER - Math.abs(atMs)];
  return [...numbers.map((number) => String(number).padStart(DIGITS, "0")), founder].join("-");
}
