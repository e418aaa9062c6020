/**
 * The topologies of a change of the layout, for tests that hand them to nodes in place of the cluster log.
 */

import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { PHASES, type Phase, type Topology } from "../../src/core/ring/topology.js";
import { layoutFor, type Wanted } from "../../src/sim/topologies.js";

/** The six topologies after a stable one, from `write-both` to the next `stable`. */
export function topologiesOfChange(config: ClusterConfig, from: Topology, wanted: Wanted): Topology[] {
  const layout = { ...layoutFor(config, from.old, wanted), version: from.step + 1 };
  const phases = Object.keys(PHASES).slice(1) as Phase[];
  return [
    ...phases.map((phase, index) => ({ ...from, step: layout.version + index, phase, new: layout })),
    { ...from, step: layout.version + phases.length, old: layout },
  ];
}
