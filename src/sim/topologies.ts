/**
 * The layout to which a simulated change leads.
 */

import type { ClusterConfig, Replication } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { changeLayout, isRefusal, type Layout } from "../core/ring/layout.js";
import { layoutSpecOf } from "../core/ring/ring.js";
import { assert } from "../util/assert.js";

/** What a change leads to. `replication` is that of the first placement. */
export interface Wanted {
  readonly members: readonly NodeId[];
  readonly replication?: Replication | undefined;
}

export function layoutFor(config: ClusterConfig, old: Layout, wanted: Wanted): Layout {
  const members = layoutSpecOf(config).members.filter(({ id }) => wanted.members.includes(id));
  const { replication } = wanted;
  const placements = replication === undefined ? old.placements : [{ replication }, ...old.placements.slice(1)];
  const changed = changeLayout(old, { partitions: old.partitions, members, placements });
  assert(!isRefusal(changed), "a simulated change has a possible layout");
  return changed;
}
