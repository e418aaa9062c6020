/**
 * The wiring of secondary indexes: the entries that follow from each commit, their upkeep, and both sides of a query.
 */

import type { FindParts } from "../indexes/find.js";
import { IndexEntries } from "../indexes/index-entries.js";
import { IndexPages } from "../indexes/index-pages.js";
import { IndexUpkeep } from "../indexes/index-upkeep.js";
import type { NodeBase, NodeParts } from "./wiring.js";

export interface IndexParts {
  readonly upkeep: IndexUpkeep;
  readonly pages: IndexPages;
  readonly finds: FindParts;
}

export function openIndexes(
  node: NodeBase,
  opened: Pick<NodeParts, "incarnation" | "local" | "network" | "background" | "coordinators">,
): IndexParts {
  const { world, limits, ring, latticeOf } = node;
  const { incarnation, local, network, background, coordinators } = opened;
  const { hybridClock, readiness, acceptorStatus, lostData } = incarnation;
  const { replica } = local;
  const indexEntries = new IndexEntries({ world, ring, latticeOf, onDoubt: (index) => upkeep.doubt(index) });
  node.derived.add(indexEntries);
  const upkeep: IndexUpkeep = new IndexUpkeep({
    ...world,
    limits,
    ring,
    hybridClock,
    indexEntries,
    jobs: node.jobs,
    onDamaged: (row) => replica.onDamaged(row),
    onDisorder: () => background.storeRebuild.begin(),
  });
  const pages = new IndexPages({
    world,
    limits,
    ring,
    readiness,
    latticeOf,
    indexEntries,
    replica,
    isBuilt: (index) => upkeep.isBuilt(index),
    hasAllAccepted: () => acceptorStatus.isAdmitted && network.peers.isConfirmed,
    onDamaged: (index) => void upkeep.doubt(index),
  });
  return { upkeep, pages, finds: { ...coordinators.lists, ring, indexEntries, lostData } };
}
