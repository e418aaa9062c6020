/**
 * The command that gives a running cluster one more placement, for a bucket whose replication no other bucket has.
 *
 * The placement is empty, so nothing moves, and its replicas are ready at once (core/replica/readiness.ts). A command of
 * its own then creates the bucket. During a change of the layout, both layouts get the same replicas for it.
 *
 * A member of the previous release does not know the command, and must not get a state that has come from it.
 */

import type { Replication } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import { changeLayout, type Layout, type LayoutMember, PLACEMENTS_MAX, withPlacement } from "../ring/layout.js";
import { refusalOfReplication } from "../ring/placement.js";
import { replicationText } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import type { ClusterState } from "./state.js";

export interface AddPlacement {
  readonly kind: "add-placement";
  /** The next free number, or that of an unused placement when none is free. */
  readonly placement: number;
  readonly replication: Replication;
  /** The replicas of each partition. The proposer computes them, because a later release may choose others. */
  readonly owners: readonly (readonly NodeId[])[];
}

/** Whether a placement has this replication, or will have it when the running change has ended. */
export function hasPlacementFor(topology: Topology, replication: Replication): boolean {
  const wanted = replicationText(replication);
  return (topology.new ?? topology.old).placements.some((each) => replicationText(each.replication) === wanted);
}

/**
 * The command that adds a placement, or a sentence that says why there can be none now. `unused` has the placements in
 * which no member knows of a bucket.
 */
export function placementCommand(
  state: ClusterState,
  replication: Replication,
  unused: readonly number[] = [],
): AddPlacement | string {
  const { topology } = state;
  const { partitions, placements } = topology.old;
  const placement = placements.length < PLACEMENTS_MAX ? placements.length : unused.find((each) => isFree(state, each));
  if (placement === undefined) return NO_NUMBER_LEFT;
  const refusal = membersRefusal(topology, replication);
  if (refusal !== undefined) return refusal;

  const alone = changeLayout(undefined, { partitions, members: stayingIn(topology), placements: [{ replication }] });
  return { kind: "add-placement", placement, replication, owners: (alone as Layout).owners[0] ?? [] };
}

const NO_NUMBER_LEFT =
  `the cluster has ${PLACEMENTS_MAX} different replications, and cannot have more: ` +
  "choose one that `murmur layout status` lists, or first drop all buckets that have one of them";

/** Why a bucket of the cluster file cannot get a placement now; undefined if nothing in this topology prevents it. */
export function whyNoPlacement(topology: Topology, replication: Replication): string | undefined {
  if (topology.old.placements.length < PLACEMENTS_MAX) return membersRefusal(topology, replication);
  return `${NO_NUMBER_LEFT}, and use \`murmur bucket create\``;
}

function membersRefusal(topology: Topology, replication: Replication): string | undefined {
  const ofComing = refusalOfReplication((topology.new ?? topology.old).members, replication);
  if (ofComing !== undefined) return `${ofComing}: add nodes with \`murmur layout\`, or choose another replication`;
  if (refusalOfReplication(stayingIn(topology), replication) === undefined) return undefined;
  const cause = `the replication ${replicationText(replication)} needs nodes that the running change of the layout adds`;
  return `${cause}: \`murmur layout status --wait\` awaits its end`;
}

/** The members that are in the same datacenter whether the running change ends or is cancelled. */
function stayingIn({ old, new: next = old }: Topology): LayoutMember[] {
  return next.members.filter(({ id, datacenter }) =>
    old.members.some((member) => member.id === id && member.datacenter === datacenter),
  );
}

/** Whether a placement may get other replicas without a copy, because nothing in the log depends on its records. */
function isFree({ topology, buckets }: ClusterState, placement: number): boolean {
  const users = [...buckets.values(), ...(topology.drops?.closed.values() ?? []), topology.conversion];
  const isAtRest = topology.phase === "stable" && topology.leaving.length === 0;
  return isAtRest && users.every((user) => user?.placement !== placement);
}

export function effectOfPlacement({ topology, staged }: ClusterState, command: AddPlacement): Partial<ClusterState> {
  const { placement, replication, owners } = command;
  // Nodes take requests from the topology versions beside their own. One that lacks the placement must refuse them.
  const step = topology.step + 2;
  const extended = (layout: Layout) => withPlacement(layout, placement, replication, owners);
  // What rests on the version of a layout, such as the cursors of feeds, holds as long as no partition changes its replicas.
  const isReused = placement < topology.old.placements.length;
  const old = isReused ? { ...extended(topology.old), version: step } : extended(topology.old);
  const addedAt = { ...topology.addedAt, [placement]: step };
  return {
    topology: { ...topology, step, old, new: topology.new && extended(topology.new), addedAt },
    staged: staged && { ...staged, placements: staged.placements.toSpliced(placement, 1, { replication }) },
  };
}
