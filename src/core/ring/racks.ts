/**
 * Warnings about racks: where two replicas of a partition can fail together.
 */
import type { LayoutMember, LayoutSpec } from "./layout.js";

/** The members among which each replication spreads its replicas, and the number of those. */
export function replicaGroupsOf({ members, placements }: LayoutSpec): { members: LayoutMember[]; replicas: number }[] {
  return placements.flatMap(({ replication }) =>
    typeof replication === "number"
      ? [{ members: [...members], replicas: replication }]
      : Object.entries(replication).map(([name, replicas]) => ({
          members: members.filter(({ datacenter }) => datacenter === name),
          replicas,
        })),
  );
}

/**
 * One warning for each group of members that has fewer racks than replicas. A node without a rack has one of its own,
 * so only racks that are given can be too few.
 */
export function rackWarningsOf(spec: LayoutSpec): string[] {
  const sentences = replicaGroupsOf(spec).flatMap(({ members, replicas }) => {
    const racks = [...new Set(members.map(({ datacenter, rack }) => `${datacenter}/${rack}`))];
    if (racks.length >= replicas || racks.length === 0) return [];
    const ids = members.map(({ id }) => id).join(", ");
    return racks.length === 1
      ? `${ids} are all in the rack ${racks[0]}, so racks protect nothing; name what fails together, or leave rack out`
      : `${replicas} replicas have only ${racks.length} racks (${racks.join(", ")}), so some of them fail together; spread the nodes over ${replicas} racks`;
  });
  return [...new Set(sentences)];
}
