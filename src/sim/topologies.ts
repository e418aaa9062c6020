/**
 * The topologies of a change of the layout, for tests that hand them to nodes in place of the cluster log.
 */

import type { ClusterConfig, Replication } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { changeLayout, isRefusal, type Layout } from "../core/ring/layout.js";
import { layoutSpecOf } from "../core/ring/ring.js";
import { PHASES, type Phase, type Topology } from "../core/ring/topology.js";
import { assert } from "../util/assert.js";

/** What a change leads to. `replication` is that of the first placement. */
export interface Wanted {
  readonly members: readonly NodeId[];
  readonly replication?: Replication | undefined;
}

/** The six topologies after a stable one, from `write-both` to the next `stable`. */
export function topologiesOfChange(config: ClusterConfig, from: Topology, wanted: Wanted): Topology[] {
  const layout = { ...layoutFor(config, from.old, wanted), version: from.step + 1 };
  const phases = Object.keys(PHASES).slice(1) as Phase[];
  return [
    ...phases.map((phase, index) => ({ ...from, step: layout.version + index, phase, new: layout })),
    { ...from, step: layout.version + phases.length, old: layout },
  ];
}

export function layoutFor(config: ClusterConfig, old: Layout, wanted: Wanted): Layout {
  const members = layoutSpecOf(config).members.filter(({ id }) => wanted.members.includes(id));
  const { replication } = wanted;
  const placements = replication === undefined ? old.placements : [{ replication }, ...old.placements.slice(1)];
  const changed = changeLayout(old, { partitions: old.partitions, members, placements });
  assert(!isRefusal(changed), "a simulated change has a possible layout");
  return changed;
}
