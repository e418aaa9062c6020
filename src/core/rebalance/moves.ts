/**
 * Moves: this replica's part in changes of the layout, and the `Progress` that it tells the cluster log.
 *
 * In each phase of a change it scans what is stored. Then it copies what it gains (copying.ts), hands over what it
 * has lost (hand-over.ts), and reroutes hints (hint-rerouting.ts), one piece of work at a time. All of that follows
 * from the topology and the store, so it goes on after a restart. In a cluster whose layout has never changed, nothing
 * runs here.
 */

import { jitter } from "../../util/seeded-random.js";
import type { Actor } from "../crdt/stamp.js";
import { scanSize } from "../jobs/step-size.js";
import type { Cancel } from "../ports.js";
import { partitionsWhere } from "../repair/sync-scope.js";
import { ALL_AGREEMENTS, agreementKeysFrom } from "../replica/agreement/acceptor.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { positionAfter } from "../replica/storage-keys.js";
import { replicasIn } from "../ring/layout.js";
import type { PartitionSet } from "../ring/ring.js";
import { FIRST_TOPOLOGY_VERSION, isSameStage, type Progress, type Topology } from "../ring/topology.js";
import { Copying, type CopyingDeps, partitionsToCopy } from "./copying.js";
import { HandOver, type HandOverDeps, isStored } from "./hand-over.js";
import { isOutside, type ReroutingDeps, rerouteHints } from "./hint-rerouting.js";
import { PartitionDrop } from "./partition-drop.js";

type MovesDeps = CopyingDeps &
  HandOverDeps &
  ReroutingDeps & {
    readonly hybridClock: Pick<HybridClock, "actor">;
    /** Whether agreed buckets miss this replica; see agreement-join.ts. */
    readonly missesPromises: () => boolean;
    /** Whether a peer has said since the start what it remembers of this store, so that it is no old copy. */
    readonly isConfirmed: () => boolean;
  };

/** The work of one phase, in one incarnation of the store. */
interface Work {
  /** The latest topology version at which the writes of all earlier ones were durable. */
  topologyVersion: number;
  readonly topology: Topology;
  readonly actor: Actor;
  readonly old: PartitionSet;
  readonly toCopy: PartitionSet;
  /** The hand-over of records that were left from an earlier time in the partitions that this node gains. */
  readonly stale: HandOver;
  readonly lost: HandOver;
  readonly copying: Copying | undefined;
  areHintsRouted: boolean;
}

/** A piece of work. `goesOn` says that it has made progress, and the next piece may begin at once. */
type Task = (onDone: (goesOn: boolean) => void) => void;

const RETRY_SPREAD = 0.8;
/** Without progress the pauses double, up to this many times `syncRetryMs`. */
const PAUSES_MAX = 16;

export class Moves {
  private work: Work | undefined;
  private copiedBytes = 0;
  /** The version of the layout for which `copiedBytes` were copied. */
  private copiedFor: number | undefined;
  private arePromisesScanned = false;
  /** How many hints came back after a failed delete. A walk over the hints may miss those that come back during it. */
  private restoredHints = 0;
  private isRunning = false;
  private isBusy = false;
  private pauses = 1;
  private cancelTick: Cancel | undefined;
  private readonly drop: PartitionDrop;

  constructor(private readonly deps: MovesDeps) {
    this.drop = new PartitionDrop(deps);
  }

  /** Begins the work of the present topology version. The Merkle trees must be built. */
  start(): void {
    this.isRunning = true;
    this.wake();
  }

  stop(): void {
    this.isRunning = false;
    this.cancelTick?.();
  }

  /** The topology has changed, or the incarnation of the store. */
  wake(): void {
    const { ring, readiness } = this.deps;
    if (ring.topologyVersion === FIRST_TOPOLOGY_VERSION) return;
    if (this.work !== undefined && !isSameStage(this.work.topology, ring.topology)) this.work = undefined;
    // At once, so that the first write of the change counts here.
    if (ring.topology.new !== undefined && !readiness.isEmptied && this.staleNow().all.length === 0)
      readiness.markEmptied();
    this.tickAfter(0);
  }

  /** A hint that counted as rerouted may be stored again. */
  onHintRestored(): void {
    this.restoredHints++;
    if (this.work?.areHintsRouted !== true) return;
    this.work.areHintsRouted = false;
    this.tickAfter(this.deps.limits.syncRetryMs);
  }

  progress(): Progress {
    const { ring, readiness, acceptor, missesPromises } = this.deps;
    const { work } = this;
    const facts = { highestBallotUs: acceptor.highestUs, copiedBytes: this.copiedBytes };
    if (work === undefined || !this.isPresent(work)) {
      // Until the scan is done this replica tells of an earlier topology version, and promises nothing for it.
      const unknown = ring.topologyVersion === FIRST_TOPOLOGY_VERSION ? 0 : 1;
      const unreadyOld = Math.max(unknown, readiness.rebuilding);
      return { step: ring.topologyVersion - unknown, unreadyOld, unreadyNew: unknown, undropped: unknown, ...facts };
    }
    const lacking = ({ all }: PartitionSet, condition: "isReady" | "hasCopied") =>
      missesPromises()
        ? all.length
        : all.filter(([placement, partition]) => !readiness[condition](placement, partition)).length;
    return {
      step: work.topologyVersion,
      unreadyOld: lacking(work.old, "isReady"),
      unreadyNew: Math.max(lacking(work.toCopy, "hasCopied"), work.copying?.hasUntried ? 1 : 0),
      undropped: Math.max(work.stale.partitionsLeft + work.lost.partitionsLeft, this.hasHintsToMove(work) ? 1 : 0),
      ...facts,
    };
  }

  private hasHintsToMove({ areHintsRouted }: Work): boolean {
    const { ring, hints } = this.deps;
    return !areHintsRouted || (isOutside(ring) && hints.progress.hints > 0);
  }

  private isPresent({ topologyVersion, actor }: Pick<Work, "topologyVersion" | "actor">): boolean {
    return (
      this.isRunning && topologyVersion === this.deps.ring.topologyVersion && actor === this.deps.hybridClock.actor
    );
  }

  /** Whether the running piece of work is of an earlier topology version or incarnation, and has to end. */
  private get isOvertaken(): boolean {
    return this.work === undefined || !this.isPresent(this.work);
  }

  private tickAfter(delayMs: number): void {
    if (!this.isRunning || this.isBusy) return;
    this.cancelTick?.();
    this.cancelTick = this.deps.clock.after(delayMs, () => this.tick());
  }

  private tick(): void {
    const { random, limits } = this.deps;
    const task = this.nextTask();
    if (task === undefined) return;
    this.isBusy = true;
    task((goesOn) => {
      this.isBusy = false;
      const isAtOnce = goesOn || this.isOvertaken;
      this.tickAfter(isAtOnce ? 0 : jitter(random, this.pauses * limits.syncRetryMs, RETRY_SPREAD));
      this.pauses = isAtOnce ? 1 : Math.min(2 * this.pauses, PAUSES_MAX);
    });
  }

  /** The next piece of work, or undefined if nothing is left to do at this topology version. */
  private nextTask(): Task | undefined {
    const { ring, readiness, missesPromises, isConfirmed } = this.deps;
    const { work } = this;
    if (work === undefined || !this.isPresent(work)) return (onDone) => this.scanStore(() => onDone(true));
    const tasks: Task[] = [];
    if (this.hasHintsToMove(work)) tasks.push((onDone) => this.reroute(work, onDone));
    if (work.stale.partitionsLeft > 0) tasks.push((onDone) => work.stale.next(onDone));
    else if (ring.topology.new !== undefined && !readiness.isEmptied) readiness.markEmptied();
    const { copying, lost } = work;
    if (copying !== undefined) {
      tasks.push((onDone) => (readiness.isEmptied && !missesPromises() ? copying.next(onDone) : onDone(false)));
    }
    if (lost.partitionsLeft > 0) tasks.push((onDone) => (isConfirmed() ? lost.next(onDone) : onDone(false)));
    return tasks.length === 0 ? undefined : (onDone) => this.runInSequence(work, tasks, false, onDone);
  }

  private runInSequence(
    work: Work,
    [task, ...rest]: readonly Task[],
    goesOn: boolean,
    onDone: (goesOn: boolean) => void,
  ): void {
    if (task === undefined || !this.isPresent(work)) return onDone(goesOn);
    task((hasProgress) => this.runInSequence(work, rest, goesOn || hasProgress, onDone));
  }

  private reroute(work: Work, onDone: (goesOn: boolean) => void): void {
    if (!this.deps.hints.isLoaded) return onDone(false);
    const { restoredHints } = this;
    rerouteHints(
      this.deps,
      () => !this.isPresent(work),
      (areAllRerouted) => {
        work.areHintsRouted = areAllRerouted && restoredHints === this.restoredHints;
        onDone(false);
      },
    );
  }

  /**
   * Finds the work of the present topology version in the store. The scan begins when all writes of earlier versions
   * are durable, and so can be found and copied. Within a phase the work goes on, or a change would never end while
   * buckets are created.
   */
  private scanStore(onDone: () => void): void {
    const { ring, storage, hybridClock } = this.deps;
    const { topologyVersion } = ring;
    const { actor } = hybridClock;
    if (this.work?.actor !== actor) this.work = undefined;
    storage.commit([], () =>
      this.scanPromises(ALL_AGREEMENTS.from, () => {
        if (!this.isPresent({ topologyVersion, actor })) return onDone();
        this.work ??= this.workNow();
        this.work.topologyVersion = topologyVersion;
        onDone();
      }),
    );
  }

  private scanPromises(from: Uint8Array, onDone: () => void): void {
    const { storage, limits, acceptor, throttle } = this.deps;
    if (this.arePromisesScanned || !this.isRunning) return onDone();
    const { rowsMax, bytesMax } = throttle.stepSize("medium", scanSize(limits));
    const keys = agreementKeysFrom(storage, from, rowsMax, bytesMax);
    acceptor.noteStoredPromises(keys);
    const last = keys.at(-1);
    if (last !== undefined) return void throttle.soon(() => this.scanPromises(positionAfter(last), onDone));
    this.arePromisesScanned = true;
    onDone();
  }

  private workNow(): Work {
    const { deps } = this;
    const { ring, hybridClock } = deps;
    const { step: topologyVersion, phase, old, new: coming } = ring.topology;
    if (coming !== undefined && coming.version !== this.copiedFor) {
      this.copiedFor = coming.version;
      this.copiedBytes = 0;
    }
    const onPulled = (bytes: number) => {
      this.copiedBytes += bytes;
    };
    const lost = this.storedWhere((placement, partition) => !ring.replicasOf(placement, partition).includes(ring.self));
    const isOver = () => this.isOvertaken;
    return {
      topologyVersion,
      topology: ring.topology,
      actor: hybridClock.actor,
      old: partitionsWhere(ring, (placement, partition) => replicasIn(old, placement, partition).includes(ring.self)),
      toCopy: partitionsToCopy(ring),
      stale: new HandOver(deps, this.drop, this.staleNow(), isOver),
      lost: new HandOver(deps, this.drop, lost, isOver),
      copying: phase === "copy" ? new Copying(deps, onPulled) : undefined,
      areHintsRouted: false,
    };
  }

  private staleNow(): PartitionSet {
    const { readiness } = this.deps;
    return this.storedWhere(
      (placement, partition) => !readiness.isEmptied && readiness.isNewcomer(placement, partition),
    );
  }

  private storedWhere(isWanted: (placement: number, partition: number) => boolean): PartitionSet {
    const { ring, storage } = this.deps;
    return partitionsWhere(
      ring,
      (placement, partition) =>
        isWanted(placement, partition) && isStored(storage, ring.partitions, [placement, partition]),
    );
  }
}
