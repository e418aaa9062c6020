/**
 * Staging: the edits with which an operator describes the next layout, and the moves that it takes to get there.
 *
 * An edit is checked only against the members so far. Whether all edits together give a layout is checked by the plan,
 * so their order does not matter.
 */

import { nearestName } from "../../util/text.js";
import type { Replication } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import {
  changeLayout,
  isRefusal,
  type Layout,
  type LayoutMember,
  type LayoutRefusal,
  type LayoutSpec,
  replicasIn,
} from "./layout.js";
import { replicationText } from "./ring.js";

/** The properties of a member that an edit changes. One that is undefined stays as it is. */
export type Traits = { readonly [Name in "rack" | "datacenter" | "capacity"]?: LayoutMember[Name] | undefined };

export type LayoutEdit =
  | { readonly kind: "add"; readonly member: LayoutMember }
  | { readonly kind: "remove"; readonly id: NodeId }
  | { readonly kind: "set"; readonly id: NodeId; readonly traits: Traits }
  | { readonly kind: "replicate"; readonly placement: number; readonly replication: Replication };

export function applyLayoutEdits(spec: LayoutSpec, edits: readonly LayoutEdit[]): LayoutSpec | LayoutRefusal {
  let { members, placements } = spec;
  for (const edit of edits) {
    if (edit.kind === "replicate") {
      placements = placements.with(edit.placement, { replication: edit.replication });
      continue;
    }
    const id = edit.kind === "add" ? edit.member.id : edit.id;
    const member = members.find((each) => each.id === id);
    if (edit.kind === "add" && member !== undefined)
      return { refusal: `${id} is a member, or staged, already`, isMember: true };
    if (edit.kind !== "add" && member === undefined) return { refusal: noMember(id, members) };
    members = members.filter((each) => each !== member);
    if (edit.kind === "add") members = [...members, edit.member];
    if (edit.kind === "set") members = [...members, withTraits(member as LayoutMember, edit.traits)];
  }
  return { partitions: spec.partitions, members, placements };
}

export function withTraits(member: LayoutMember, traits: Traits): LayoutMember {
  const { rack = member.rack, datacenter = member.datacenter, capacity = member.capacity } = traits;
  return { id: member.id, rack, datacenter, capacity };
}

function noMember(id: NodeId, members: readonly LayoutMember[]): string {
  const ids = members.map((member) => member.id);
  const nearest = nearestName(id, ids);
  return `${id} is no member; ${nearest === undefined ? `there are ${ids.join(", ")}` : `did you mean ${nearest}?`}`;
}

/**
 * The layout for a staged spec. Newcomers inherit the partitions of those who leave if that moves less: otherwise the
 * rounding of shares can move some between members that stay.
 */
export function stagedLayout(from: Layout, spec: LayoutSpec): Layout | LayoutRefusal {
  const plain = changeLayout(from, spec);
  const missingIn =
    ({ members }: LayoutSpec) =>
    (member: LayoutMember) =>
      !members.some(({ id }) => id === member.id);
  const newcomers = spec.members.filter(missingIn(from));
  const replacements = new Map<NodeId, NodeId>();
  for (const { id, datacenter } of from.members.filter(missingIn(spec))) {
    const replacement = newcomers.find(
      (each) => each.datacenter === datacenter && ![...replacements.values()].includes(each.id),
    );
    if (replacement !== undefined) replacements.set(id, replacement.id);
  }
  if (isRefusal(plain) || replacements.size === 0) return plain;
  const replicas = from.owners.map((rows) => rows.map((row) => row.map((id) => replacements.get(id) ?? id)));
  const inherited = changeLayout({ ...from, owners: replicas }, spec) as Layout;
  const moved = (to: Layout) =>
    [...movesOf(from, to, []).values()].reduce((sum, { gains }) => sum + gains.partitions, 0);
  return moved(inherited) <= moved(plain) ? inherited : plain;
}

/** What differs between two layouts, in words: one line for each member and each placement. */
export function differencesOf(
  from: LayoutSpec,
  to: LayoutSpec,
  bucketsOf?: (placement: number) => readonly string[],
): string[] {
  const before = new Map(from.members.map((member) => [member.id, member]));
  const changed = to.members.flatMap(({ id, ...now }) => {
    const was = before.get(id);
    before.delete(id);
    if (was === undefined) return `add ${id} (rack ${now.rack}, datacenter ${now.datacenter}, weight ${now.capacity})`;
    return (["rack", "datacenter", "capacity"] as const)
      .filter((trait) => was[trait] !== now[trait])
      .map((trait) => `${trait === "capacity" ? "weight" : trait} of ${id} from ${was[trait]} to ${now[trait]}`);
  });
  const replicated = from.placements.flatMap(({ replication }, number) => {
    const [was, now] = [replication, to.placements[number]?.replication ?? replication].map(replicationText);
    const buckets = bucketsOf === undefined ? "" : ` (buckets: ${bucketsOf(number).join(", ") || "none"})`;
    return was === now ? [] : `replication from ${was} to ${now}${buckets}`;
  });
  return [...changed.sort(), ...[...before.keys()].map((id) => `remove ${id}`), ...replicated];
}

/** An amount of data. */
export interface DataAmount {
  partitions: number;
  bytes: number;
}

/** What a node has before a change, and what it gains and loses by it. */
export type Moves = Readonly<Record<"has" | "gains" | "loses", DataAmount>>;

/** The moves of all members of both layouts. `partitionBytes` has the mean size of a partition for each placement. */
export function movesOf(from: Layout, to: Layout, partitionBytes: readonly number[]): Map<NodeId, Moves> {
  const none = (): DataAmount => ({ partitions: 0, bytes: 0 });
  const ids = [...from.members, ...to.members].map(({ id }) => id);
  const moves = new Map(ids.map((id) => [id, { has: none(), gains: none(), loses: none() }]));
  for (const placement of to.placements.keys()) {
    const count = (id: NodeId, as: keyof Moves) => {
      const share = (moves.get(id) as Moves)[as];
      share.partitions++;
      share.bytes += partitionBytes[placement] ?? 0;
    };
    for (let partition = 0; partition < to.partitions; partition++) {
      const old = replicasIn(from, placement, partition);
      const coming = replicasIn(to, placement, partition);
      for (const id of old) count(id, "has");
      for (const id of old) if (!coming.includes(id)) count(id, "loses");
      for (const id of coming) if (!old.includes(id)) count(id, "gains");
    }
  }
  return moves;
}
