/**
 * Disputes: buckets to which two nodes give different definitions, and which no command has created.
 *
 * A line comes into the cluster file of one node after the other, so disputes are normal during a rolling restart. No
 * node reads or writes a disputed bucket. A dispute ends when the files are equal, or when the nodes' records decide
 * it.
 */

import { type Holding, nodesOf } from "../cluster-log/next-command.js";
import type { LoggedBucket } from "../cluster-log/state.js";
import { kindOfRecords } from "../cluster-log/state.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import { declaredIn, isDeclaredIn, PINNED_PLACEMENT, type SharedSettings } from "../membership/shared-settings.js";
import type { NodeId } from "../ports.js";
import { type Definition, isSameDefinition } from "../replica/buckets/stored-buckets.js";
import type { Topology } from "../ring/topology.js";

/** What one node knows about the definitions at the other nodes. */
export interface DisputeDeps {
  readonly ring: { readonly topology: Topology };
  readonly peerSettings: PeerSettings | undefined;
  /** What the cluster log has of the bucket with this public name. */
  readonly logged: (name: string) => LoggedBucket | undefined;
  readonly isAlive: (node: NodeId) => boolean;
}

/** The members whose cluster files this node has not seen since its start. */
export function unheardMembers({ ring, peerSettings, isAlive }: DisputeDeps): NodeId[] {
  if (peerSettings === undefined) return [];
  return nodesOf(ring.topology).filter((node) => peerSettings.of(node) === undefined && !isAlive(node));
}

export function hasHeardMajority(deps: DisputeDeps): boolean {
  return 2 * unheardMembers(deps).length < nodesOf(deps.ring.topology).length;
}

/** Why a bucket is in dispute, with both definitions; undefined if it is not. */
export function disputeOf(deps: DisputeDeps, name: string): string | undefined {
  const { peerSettings, ring, isAlive } = deps;
  const candidates = peerSettings?.withOtherLine.get(name);
  if (peerSettings === undefined || candidates === undefined) return undefined;
  const { self, own } = peerSettings;
  const settingsAt = (node: NodeId) => peerSettings.of(node) as SharedSettings;
  const differing = candidates.filter((node) => !areEqual(deps, name, own, settingsAt(node)));

  // A silent peer may still run. This node goes on without it only if its own file is the more credible one.
  const isCredible = isDeclaredIn(own, name) && 2 * differing.length <= nodesOf(ring.topology).length;
  const opponents = (isCredible ? differing.filter(isAlive) : differing).sort();
  const [first] = opponents;
  if (first === undefined) return undefined;

  const both = `it is ${describe(own, name)} at ${self}, and ${describe(settingsAt(first), name)} at ${first}`;
  const lacking = [self, ...peerSettings.peers]
    .filter((node) => (node === self || isAlive(node)) && !isDeclaredIn(settingsAt(node), name))
    .sort();
  if (lacking.length === 0) {
    return `the bucket ${name} has another type or replication at ${opponents.join(", ")}: restart all nodes with the same cluster.yaml; ${both}`;
  }
  const [verb, them] = lacking.length === 1 ? ["does", "it"] : ["do", "them"];
  return `${lacking.join(", ")} ${verb} not know the bucket ${name} yet: give ${them} the same cluster.yaml and restart ${them}; ${both}`;
}

function areEqual({ logged }: DisputeDeps, name: string, ours: SharedSettings, theirs: SharedSettings): boolean {
  // Once the log has the placement of a line, the replication in that line is only a wish.
  const announcedPlacement = (settings: SharedSettings) => {
    const fields = declaredIn(settings, name);
    if (logged(name) === undefined) return fields.get("replication");
    return fields.get(PINNED_PLACEMENT) ?? String(logged(isDeclaredIn(settings, name) ? name : "")?.placement);
  };
  return kindIn(ours, name) === kindIn(theirs, name) && announcedPlacement(ours) === announcedPlacement(theirs);
}

function kindIn(settings: SharedSettings, name: string): string {
  const fields = declaredIn(settings, name);
  return kindOfRecords({ type: fields.get("type") ?? "", cells: fields.get("cells"), isAgreed: fields.has("writes") });
}

function describe(settings: SharedSettings, name: string): string {
  return `${kindIn(settings, name)} (replication ${declaredIn(settings, name).get("replication")})`;
}

/**
 * How the nodes' records settle a dispute for this node: it adopts a definition, moves its own records to the shelf, or
 * waits. `others` has what each other member holds, and undefined for a silent one.
 */
export function settlementOf(own: Holding, others: readonly (Holding | undefined)[]): Definition | "shelve" | "wait" {
  const stored = others.flatMap((holding) => holding?.stored ?? []);
  const [first] = stored;
  if (first === undefined) return "wait";
  const isLineInUse = stored.some((each) => isSameDefinition(each, own.inFile));

  if (own.stored === undefined) {
    const isUnanimous = stored.every((each) => isSameDefinition(each, first));
    return isUnanimous && !isLineInUse ? first : "wait";
  }

  // Records exist in two definitions. Only the operator may choose between them, by giving all members the same line.
  const haveAllThisLine = others.every((holding) => holding && isSameDefinition(holding.inFile, own.inFile));
  return haveAllThisLine && isLineInUse && !isSameDefinition(own.stored, own.inFile) ? "shelve" : "wait";
}
