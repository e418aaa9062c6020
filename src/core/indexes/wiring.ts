/**
 * The wiring of secondary indexes: the entries that follow from each commit, their upkeep, and both sides of a query.
 */

import type { DynamoCore } from "../dynamo-core.js";
import type { FindDeps } from "./find.js";
import { IndexEntries } from "./index-entries.js";
import { IndexPages } from "./index-pages.js";
import { IndexUpkeep } from "./index-upkeep.js";

export interface IndexDeps {
  readonly upkeep: IndexUpkeep;
  readonly pages: IndexPages;
  readonly finds: FindDeps;
}

export function openIndexes(core: DynamoCore): IndexDeps {
  const { world, limits, ring, latticeOf } = core;
  const { incarnation, local, network, background, coordinators } = core;
  const { hybridClock, readiness, acceptorStatus, lostData } = incarnation;
  const { replica } = local;
  const indexEntries = new IndexEntries({
    world,
    ring,
    latticeOf,
    onDoubt: (index) => upkeep.doubt(index),
    onCounted: (index, change) => upkeep.count(index, change),
  });
  core.derived.add(indexEntries);
  const upkeep: IndexUpkeep = new IndexUpkeep({
    ...world,
    limits,
    ring,
    hybridClock,
    indexEntries,
    directory: local.directory,
    agreementDirectory: local.acceptor.directory,
    jobs: core.jobs,
    onDamaged: (storageKey) => replica.onDamaged(storageKey),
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
