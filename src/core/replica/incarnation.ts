/**
 * The present incarnation of the store, and the rules for what the store keeps when a new one begins.
 *
 * Three things hold for one incarnation only: the partitions in which the replica is ready (readiness.ts), its admission
 * as an acceptor of Paxos (acceptor-status.ts), and the knowledge that this is the node's first store (empty-disk.ts).
 * The hybrid clock begins a new incarnation (hybrid-clock.ts says when). The store keeps all three if it has certainly
 * lost nothing, and otherwise none of them.
 */

import type { ClusterConfig } from "../config/cluster.js";
import type { Actor } from "../crdt/stamp.js";
import type { NodeId, World } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import { FIRST_TOPOLOGY_VERSION, type Topology } from "../ring/topology.js";
import { AcceptorStatus } from "./agreement/acceptor-status.js";
import { Bootstrap } from "./bootstrap.js";
import { EmptyDisk } from "./empty-disk.js";
import { FeedHorizon } from "./horizon.js";
import { HybridClock } from "./hybrid-clock.js";
import { LostData } from "./lost-data.js";
import { Readiness } from "./readiness.js";

interface IncarnationDeps {
  readonly world: World;
  readonly config: Pick<ClusterConfig, "limits" | "durability">;
  readonly ring: Ring;
  /** The other members. The list changes with them. */
  readonly others: readonly NodeId[];
}

/** What an incarnation asks of the rest of its node, and tells it. The constructor calls none of these. */
interface IncarnationHost {
  storedRecords(): number;
  /** Whether a peer has said since the start what it remembers of this store, so that the store is no old copy. */
  isConfirmed(): boolean;
  /** Whether each peer that is up has said which earlier store of this node it remembers. */
  haveAllResponded(): boolean;
  /** Whether a topology has the present id of this store, which changes whenever the store may have lost writes. */
  isStoreIn(topology: Topology): boolean;
  /** The placements that only dropped buckets have had, as far as the peers tell that have responded. */
  unusedPlacements(): readonly number[];
  /** The replica has begun to rebuild, or is ready in all its partitions again. */
  onReadinessChanged(isRebuilding: boolean): void;
  /** The store may have lost acknowledged writes. `onRenewed` follows. */
  onDoubted(): void;
  /** A new incarnation has begun. */
  onRenewed(): void;
}

/** What a ping tells peers about this store: see `PeersHost` in core/membership/peers.ts. */
interface IncarnationReport {
  readonly actor: Actor;
  readonly boundUs: number;
  readonly foundBoundUs: number;
  readonly readyPartitions: readonly Uint8Array[];
}

export class Incarnation {
  readonly hybridClock: HybridClock;
  readonly emptyDisk: EmptyDisk;
  readonly readiness: Readiness;
  readonly acceptorStatus: AcceptorStatus;
  readonly lostData: LostData;
  readonly horizon: FeedHorizon;
  readonly bootstrap: Bootstrap;
  /** No peer has remembered an earlier store of this node so far, and this store has lost nothing. */
  private mayBeFirstStore: boolean;
  /** This process has begun in the incarnation of an earlier one. */
  private readonly isResumed: boolean;

  constructor(
    private readonly deps: IncarnationDeps,
    private readonly host: IncarnationHost,
  ) {
    const { world, config, ring, others } = deps;
    const { limits, durability } = config;
    const { self, placements, partitions } = ring;
    const hybridClock = new HybridClock(world, limits, durability, {
      onRenewed: (keepsReadiness) => this.onRenewed(keepsReadiness),
      recordsOfIncarnation: () => [readiness.record(), ...emptyDisk.record(), ...this.acceptorStatus.record()],
    });
    // A new incarnation has no durable bound yet.
    this.isResumed = hybridClock.boundUs > 0;
    const actor = () => hybridClock.actor;
    const nowUs = Math.floor(world.clock.wallMs() * 1000);
    const emptyDisk: EmptyDisk = new EmptyDisk(world.storage, {
      self,
      placements,
      partitions,
      others,
      actor: actor(),
      nowUs,
      unusedPlacements: () => host.unusedPlacements(),
      onLoss: (loss) => this.lostData.add(loss),
      onReplaced: () => this.onDiskReplaced(),
    });
    const onChanged = (isRebuilding: boolean) => this.onReadinessChanged(isRebuilding);
    this.horizon = new FeedHorizon(world, ring);
    const onUnvouched = () => this.horizon.onDoubt();
    const readiness: Readiness = new Readiness(world, limits, ring, { actor, onChanged, onUnvouched }, emptyDisk);
    this.hybridClock = hybridClock;
    this.emptyDisk = emptyDisk;
    this.readiness = readiness;
    if (readiness.rebuilding > 0) this.logRebuilding();
    const hasAllRecords = readiness.rebuilding === 0 && !emptyDisk.isEmpty;
    this.acceptorStatus = new AcceptorStatus(world, actor, hasAllRecords);
    this.mayBeFirstStore = emptyDisk.isFirstStore(actor());
    this.lostData = new LostData(world, partitions);
    const haveAllResponded = () => host.haveAllResponded();
    this.bootstrap = new Bootstrap({ world, limits, hybridClock, readiness, emptyDisk, haveAllResponded });
  }

  /** Whether this is the first store of its node, as far as the peers that are up remember. */
  get isFirstStore(): boolean {
    return this.mayBeFirstStore && this.host.haveAllResponded();
  }

  /**
   * Whether the disk may have been rolled back, because no peer has confirmed it since the start. A new incarnation
   * needs no confirmation, since it counts only where it has caught up.
   */
  get mayBeOldCopy(): boolean {
    return this.isResumed && !this.host.isConfirmed();
  }

  /** The ring has gone on from `previous` to another topology. */
  follow(previous: Topology): void {
    this.readiness.follow(previous, this.host.isStoreIn(previous));
  }

  /** The node was started with `--new-cluster`. A cluster whose layout has changed is not new, whatever the flag says. */
  onNewClusterFlag(): void {
    if (this.deps.ring.topologyVersion === FIRST_TOPOLOGY_VERSION) this.bootstrap.begin();
  }

  /** The fields of the report are copied one by one, because spreading an object with getters is slow. */
  report(): IncarnationReport {
    const { actor, boundUs, foundBoundUs } = this.hybridClock;
    return { actor, boundUs, foundBoundUs, readyPartitions: this.readiness.bitmaps() };
  }

  /** Changes and writes no readiness from now on. The hybrid clock is stopped later, because its record must be the last. */
  stop(): void {
    this.bootstrap.stop();
    this.readiness.stop();
  }

  private onRenewed(keepsReadiness: boolean): void {
    this.emptyDisk.onRenewed(this.hybridClock.actor);
    // Until a peer has confirmed this store, it may be an old copy. In a new incarnation no peer could recognise it as
    // one, so it must not stay ready.
    const hasLostNothing = keepsReadiness && this.host.isConfirmed();
    if (hasLostNothing) this.readiness.carryOver();
    else this.readiness.reset();
    this.acceptorStatus.onRenewed(hasLostNothing);
    this.mayBeFirstStore &&= hasLostNothing;
    if (!keepsReadiness) this.host.onDoubted();
    this.host.onRenewed();
  }

  private onDiskReplaced(): void {
    this.mayBeFirstStore = false;
    this.bootstrap.onObjected();
  }

  private onReadinessChanged(isRebuilding: boolean): void {
    if (isRebuilding) this.logRebuilding();
    else this.deps.world.log.info("all partitions of this node are complete", { rows: this.host.storedRecords() });
    this.host.onReadinessChanged(isRebuilding);
  }

  private logRebuilding(): void {
    const { rebuilding } = this.readiness;
    this.deps.world.log.info(
      `${rebuilding} partitions are not complete yet: this node gets their records from the others`,
    );
  }
}
