/**
 * Starts and stops the parts of a node, from one list.
 */

import type { ClusterLog } from "../cluster-log/cluster-log.js";
import type { NodeDeps } from "./wiring.js";

/** A part with timers or unfinished work. One that only acts when it is asked has no `start`. */
interface Service {
  start?(): void;
  /** A job has no `stop`, because the runner stops all jobs. */
  stop?(): void;
  /**
   * The service reads the Merkle trees or depends on one that does, so it starts when they cover all stored records.
   */
  readonly needsTrees?: true;
}

/**
 * The services start in this order, and stop in the reverse one. So the cluster log transfers its leadership before peers
 * hear of the stop, and all parts can send messages until they have stopped.
 */
function servicesOf(
  deps: NodeDeps,
  clusterLog: ClusterLog | undefined,
  conversion: Service,
  definitions: Service = {},
): readonly Service[] {
  const { incarnation, local, network, background, coordinators, agreement, tokens, feeds, pubsub } = deps;
  return [
    { stop: () => network.rpc.close() },
    coordinators.batched.copies,
    incarnation,
    local.restoredRecords,
    background.jobs,
    definitions,
    agreement.agreedCells,
    agreement.backupHold,
    coordinators.increments,
    background.flushes,
    background.hintDelivery,
    feeds.responses,
    feeds.readers,
    feeds.upkeep,
    pubsub,
    deps.indexes.upkeep,
    background.repair,
    background.storeRebuild,
    background.recordRepair,
    background.surplusIds,
    network.lag,
    { start: () => network.peers.tick(), stop: () => network.peers.stop() },
    // The search for stored hints ends by itself.
    { start: () => local.hints.load(), stop() {} },
    tokens.exchange,
    conversion,
    { start: () => clusterLog?.tick(), stop: () => clusterLog?.stop() },
    afterTrees(background.antiEntropy),
    afterTrees(background.scrub),
    afterTrees(background.scheduleWalk),
    afterTrees(background.tombstoneCollection),
    afterTrees(agreement.expirySweep),
    afterTrees(background.purge),
    afterTrees(local.directory),
    afterTrees(local.shelf),
    afterTrees(background.bucketPurge),
    afterTrees(background.missedConversions),
    afterTrees(agreement.closedBuckets),
    afterTrees(agreement.join),
    afterTrees(agreement.upkeep),
    afterTrees(background.moves),
  ];
}

function afterTrees(service: Service & { start(): void }): Service {
  return { start: () => service.start(), stop: () => service.stop?.(), needsTrees: true };
}

export class Lifecycle {
  private readonly services: readonly Service[];
  private isStopped = false;

  constructor(
    private readonly deps: NodeDeps,
    clusterLog: ClusterLog | undefined,
    definitions: Service | undefined,
    conversion: Service,
  ) {
    this.services = servicesOf(deps, clusterLog, conversion, definitions);
  }

  /** `onStarted` is called when the Merkle trees are built and all services run. */
  start(onStarted: () => void): void {
    const { local, background } = this.deps;
    for (const service of this.services) if (!service.needsTrees) service.start?.();
    local.merkle.build(
      () => {
        // A build may end while the node stops. Its background work would then go on for ever.
        if (this.isStopped) return;
        for (const service of this.services) if (service.needsTrees) service.start?.();
        onStarted();
      },
      (from, slice) => background.scrub.onReadAtStart(from, slice),
    );
  }

  /** `onStopped` is called when the disk has the record of a clean stop. */
  stop(onStopped: () => void): void {
    const { local, incarnation } = this.deps;
    this.isStopped = true;
    for (const service of this.services.toReversed()) service.stop?.();
    // The record of a clean stop must be the last write.
    local.merkle.stop(() => incarnation.hybridClock.stop(onStopped));
  }
}
