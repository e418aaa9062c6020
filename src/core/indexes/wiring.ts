/**
 * The wiring of secondary indexes: the entries that follow from each commit, their upkeep, and both sides of a query.
 */

import type { DynamoCore } from "../dynamo-core.js";
import { Backlog } from "./backlog.js";
import { DiskGate } from "./disk-gate.js";
import type { FindDeps } from "./find.js";
import { IndexEntries } from "./index-entries.js";
import { IndexPages } from "./index-pages.js";
import { IndexUpkeep } from "./index-upkeep.js";
import { WriteCosts } from "./write-costs.js";

export interface IndexDeps {
  readonly upkeep: IndexUpkeep;
  readonly backlog: Backlog;
  readonly diskGate: DiskGate;
  readonly writeCosts: WriteCosts;
  readonly pages: IndexPages;
  readonly finds: FindDeps;
}

export function openIndexes(core: DynamoCore): IndexDeps {
  const { world, limits, ring, latticeOf } = core;
  const { incarnation, local, network, background, coordinators } = core;
  const { hybridClock, readiness, acceptorStatus, lostData } = incarnation;
  const { replica } = local;
  const writeCosts = new WriteCosts(() => indexEntries);
  const indexEntries: IndexEntries = new IndexEntries({
    world,
    ring,
    latticeOf,
    onDoubt: (index) => upkeep.doubt(index),
    onLeftToWalk: (index) => upkeep.leaveToWalk(index),
    backlog: () => backlog,
    onArrayCost: (bucket, cost, stateBytes) => writeCosts.onArrayCost(bucket, cost, stateBytes),
    onCounted: (index, change) => upkeep.count(index, change),
  });
  core.derived.add(indexEntries);
  const backlog: Backlog = new Backlog({
    ...world,
    indexEntries,
    onLeftToWalks: (bucket) => upkeep.leaveToWalks(bucket),
    onItem: (bucket) => upkeep.progressOnArrays(bucket),
    onWork: () => upkeep.backlogJob.wake(),
  });
  const upkeep: IndexUpkeep = new IndexUpkeep({
    ...world,
    limits,
    ring,
    hybridClock,
    indexEntries,
    backlog,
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
    backlog,
    replica,
    isBuilt: (index) => upkeep.isBuilt(index),
    hasAllAccepted: () => acceptorStatus.isAdmitted && network.peers.isConfirmed,
    onDamaged: (index) => void upkeep.doubt(index),
  });
  const diskGate = new DiskGate(core.turn, indexEntries);
  return {
    upkeep,
    backlog,
    diskGate,
    writeCosts,
    pages,
    finds: { ...coordinators.lists, ring, indexEntries, lostData },
  };
}
