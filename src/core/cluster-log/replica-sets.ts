/**
 * The sets of replicas on which a change of the layout waits.
 *
 * During a change the leader polls the nodes without a pause, and needs these sets after each poll. To find them takes
 * a pass over all partitions, so they are kept for as long as their layout is.
 */

import type { NodeId } from "../ports.js";
import { type Layout, replicasIn } from "../ring/layout.js";
import { replicationText } from "../ring/ring.js";

/** Replicas among which a level is counted: all of a partition, or those in one datacenter. */
interface CountedSet {
  readonly nodes: readonly NodeId[];
  readonly isOfDatacenter: boolean;
}

const COUNTED_SETS = new WeakMap<Layout, readonly (readonly CountedSet[])[]>();
const CHANGED_REPLICAS = new WeakMap<Layout, WeakMap<Layout, ReadonlySet<NodeId>>>();

/** The distinct sets of each placement. */
export function countedSetsOf(layout: Layout): readonly (readonly CountedSet[])[] {
  return COUNTED_SETS.getOrInsertComputed(layout, () => {
    const datacenters = datacentersOf(layout);
    return layout.placements.map(({ replication }, placement) => {
      const names = typeof replication === "number" ? [] : Object.keys(replication);
      const sets = (layout.owners[placement] ?? []).flatMap((all): CountedSet[] => [
        { nodes: all, isOfDatacenter: false },
        ...names.map((name) => ({ nodes: all.filter((node) => datacenters.get(node) === name), isOfDatacenter: true })),
      ]);
      const byContent = new Map(sets.map((set) => [JSON.stringify([set.isOfDatacenter, set.nodes.toSorted()]), set]));
      return [...byContent.values()];
    });
  });
}

/** The old and new replicas of all partitions in which a level is counted differently after the change. */
export function replicasOfChangedPartitions(old: Layout, next: Layout): ReadonlySet<NodeId> {
  const byNextLayout = CHANGED_REPLICAS.getOrInsertComputed(old, () => new WeakMap());
  return byNextLayout.getOrInsertComputed(next, () => {
    const nodes = new Set<NodeId>();
    const [before, after] = [describerOf(old), describerOf(next)];
    for (const [placement, partitions] of old.owners.entries()) {
      for (const [partition, replicas] of partitions.entries()) {
        if (before(placement, partition) === after(placement, partition)) continue;
        for (const node of [...replicas, ...replicasIn(next, placement, partition)]) nodes.add(node);
      }
    }
    return nodes;
  });
}

/** Returns a function that gives all on which the levels of a partition depend, as a text. */
function describerOf(layout: Layout): (placement: number, partition: number) => string {
  const datacenters = datacentersOf(layout);
  const replications = layout.placements.map(({ replication }) => replicationText(replication));
  return (placement, partition) => {
    const replicas = replicasIn(layout, placement, partition).map((id) => `${id} ${datacenters.get(id)}`);
    return [replications[placement], ...replicas.sort()].join();
  };
}

function datacentersOf({ members }: Layout): ReadonlyMap<NodeId, string> {
  return new Map(members.map(({ id, datacenter }) => [id, datacenter]));
}
