/**
 * How a store that may have forgotten promises takes part in agreements again (core/replica/agreement/acceptor.ts).
 *
 * It has lost its disk, or is an old copy of itself. The others still count on what it has promised and accepted. So
 * before it responds again:
 *
 * 1. It chooses a time that is above every ballot that it may have seen in its former life, and waits until all clocks
 *    have passed it.
 * 2. It asks the other replicas to take no ballots up to that time any more, and then to hand over their records. After
 *    that it syncs all records with them: a state may have moved from the agreement into the cell's record meanwhile.
 * 3. Once N-W+1 admitted acceptors among the other replicas have done so, or all others, one of them knew each decided
 *    state, and nothing older can be decided any more.
 *
 * An old copy has records of its own. Where N-W+1 admitted acceptors know every decided state, it deletes these, and
 * asks again: they may have states that were deleted since, and whose tombstones are forgotten.
 *
 * A new node of a new cluster has forgotten nothing, and need not wait. join-stage.ts names all stages.
 *
 * The node is not ready meanwhile, so that its operator replaces no further disk. But a store that had all its records
 * before any bucket was agreed stays ready: the first such bucket must not take all nodes of a restored cluster out of
 * service.
 */

import { unreachable } from "../../util/assert.js";
import { NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import type { StepSize } from "../jobs/step-size.js";
import { type Cancel, type NodeId, StorageDamage } from "../ports.js";
import type { AntiEntropy } from "../repair/anti-entropy.js";
import type { SyncDeps } from "../repair/blocks.js";
import {
  type Acceptor,
  ALL_AGREEMENTS,
  agreementKeysFrom,
  storageKeyOfAgreement,
} from "../replica/agreement/acceptor.js";
import type { AcceptorStatus } from "../replica/agreement/acceptor-status.js";
import { unlessUnusable } from "../replica/damage.js";
import { skewMsMax } from "../replica/entry-age.js";
import { placementsOf } from "../replica/merkle/leaves.js";
import { ownsAt } from "../replica/readiness.js";
import {
  isStorageKey,
  ownKey,
  ownRecord,
  partitionIn,
  placementIn,
  positionAfter,
  readOwnRecord,
} from "../replica/storage-keys.js";
import { isSameStage, type Topology } from "../ring/topology.js";
import type { AgreementRecord, AskRecords, RecordsReply } from "../rpc/agreement-messages.js";
import type { Refused } from "../rpc/messages.js";
import { type JoinFacts, joinStageOf } from "./join-stage.js";

export interface JoinDeps
  extends Pick<
    SyncDeps,
    "clock" | "limits" | "log" | "rpc" | "ring" | "storage" | "readiness" | "entryAges" | "isAlive" | "incarnationsWith"
  > {
  readonly jobs: SyncDeps["jobs"];
  readonly acceptor: Acceptor;
  readonly acceptorStatus: AcceptorStatus;
  readonly antiEntropy: Pick<AntiEntropy, "run">;
  /** See `Peers.isConnected`. */
  readonly isConnected: (node: NodeId) => boolean;
  /** Whether this store is the first one of its node, as far as the peers that are up remember. */
  readonly isFirstStore: () => boolean;
}

const RETRY_MS = 1000;
/**
 * The time between two tries while the replica is rebuilding. It is short, so that a new cluster takes agreed writes
 * soon after its start.
 */
const FIRST_MS = 50;
const NOBODY = new Set<NodeId>();
const OLDER_KEY = ownKey("older-than-agreed-buckets");
const NO_INCARNATION = 0n;

export class AgreementJoin {
  /** The peers that were asked, the last one at the end. */
  private readonly asked = new Set<NodeId>();
  /** The incarnation for which the other fields hold. */
  private incarnation: bigint | undefined;
  /** A time above every ballot that the former store may have promised. */
  private floorUs = 0;
  /** The peers that have raised their floors, and handed over their records. */
  private readonly synced = new Set<NodeId>();
  /** Those of them that were admitted acceptors themselves. */
  private readonly ready = new Set<NodeId>();
  /** There are records from before this incarnation. */
  private hasOldRecords = false;
  /** The incarnation that was there before any bucket was agreed. Stored, because a restart may bring the first one. */
  private olderIncarnation: bigint;
  /** A peer is being asked, or old records are being deleted. */
  private isBusy = false;
  private isStopped = false;
  private cancelTick: Cancel | undefined;

  constructor(
    private readonly deps: JoinDeps,
    private readonly others: readonly NodeId[],
    private readonly actor: () => bigint,
    /** Whether any bucket is agreed. If not, a store without all of its promises may stay so. */
    private readonly isNeeded: () => boolean,
  ) {
    const record = readOwnRecord(deps.storage, OLDER_KEY);
    this.olderIncarnation = record === undefined ? NO_INCARNATION : new Reader(record).u64();
  }

  /** What peers have told counts only for the replicas and the phase in which they did. */
  follow(previous: Topology): void {
    if (!isSameStage(previous, this.deps.ring.topology)) {
      this.synced.clear();
      this.ready.clear();
    }
    // At once: a node that has just become a replica is asked to accept from now on.
    this.stepNow();
  }

  /** Tries to get this acceptor admitted, now and whenever a new incarnation needs it. */
  start(): void {
    this.tick();
  }

  tick(): void {
    const { clock, acceptorStatus, readiness } = this.deps;
    if (!acceptorStatus.isAdmitted) this.step();
    const isStarting = this.isPending && readiness.rebuilding > 0;
    this.cancelTick = clock.after(isStarting ? FIRST_MS : RETRY_MS, () => this.tick());
  }

  /**
   * Whether agreed buckets miss this replica. Until it takes part, no other disk should be lost: that might have the
   * only copy of a state that this store had accepted.
   */
  get isPending(): boolean {
    return this.isNeeded() && !this.deps.acceptorStatus.isAdmitted && this.ownsAny;
  }

  private get ownsAny(): boolean {
    const { ring } = this.deps;
    return placementsOf(ring).some((placement) => ring.ownedBy(ring.self, placement).length > 0);
  }

  /** Why the node is not ready as long as this store takes no part, for its operator. */
  get waitsFor(): string | undefined {
    if (!this.isPending || this.olderIncarnation === this.actor()) return undefined;
    const { entryAges, isAlive } = this.deps;
    const leftMs = this.floorUs / 1000 - entryAges.passedMs;
    const down = this.others.filter((node) => !this.synced.has(node) && !isAlive(node)).sort();
    const remedy = down.length === 0 || leftMs > 0 ? "it asks the other replicas" : `start ${down.join(", ")}`;
    const delay = leftMs > 0 ? ` in ${Math.ceil(leftMs / 1000)} s` : "";
    return `it does not know what it has promised in agreed buckets; ${remedy}${delay}`;
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTick?.();
  }

  /**
   * Responds to another replica that has lost its records: raises the floor, and sends one page of this store's
   * records.
   */
  onRequest(
    from: NodeId,
    { floorUs, from: position }: AskRecords,
    reply: (reply: RecordsReply | Refused) => void,
  ): void {
    const { acceptor, entryAges, limits } = this.deps;
    // Its clock or this one is wrong: the present ballots would be refused too.
    if (floorUs > entryAges.nowUs() + limits.clockSkewMsMax * 1000)
      return reply({ kind: "refused", reason: "not-ready" });
    acceptor.raiseFloor(floorUs, (error) => {
      const page = error === undefined ? this.recordsFor(from, position, this.pageSize(floorUs)) : undefined;
      if (page === undefined) reply({ kind: "refused", reason: "not-ready" });
      else reply({ kind: "agreement-records-reply", ...page });
    });
  }

  /** A rebalancing raises no floor, and can wait. An acceptor that has lost its records cannot vote until it has all. */
  private pageSize(floorUs: number): StepSize {
    const { limits, jobs } = this.deps;
    const usual = { rowsMax: limits.scanRowsMax, bytesMax: limits.syncBatchBytesMax };
    return floorUs === 0 ? jobs.throttle.stepSize("light", usual) : usual;
  }

  /** One page of the agreements whose cells `node` owns, or undefined if the disk cannot read them. */
  private recordsFor(node: NodeId, position: Uint8Array, size: StepSize): Omit<RecordsReply, "kind"> | undefined {
    const { storage, ring, acceptorStatus } = this.deps;
    const from = position.length === 0 ? ALL_AGREEMENTS.from : position;
    const records: AgreementRecord[] = [];
    let { isAdmitted } = acceptorStatus;
    try {
      const stored = storage.scan(from, ALL_AGREEMENTS.to, size.rowsMax, size.bytesMax);
      for (const { key } of stored) {
        const storageKey = storageKeyOfAgreement(key);
        const record =
          isStorageKey(storageKey) && ownsAt(ring, storageKey, node) ? this.recordOf(storageKey) : undefined;
        // A damaged record stays so. This node does not know all that it has promised, but it must not hold up the other.
        if (record === "damaged") isAdmitted = false;
        else if (record !== undefined) records.push(record);
      }
      const last = stored.at(-1);
      return { isMember: isAdmitted, records, next: last === undefined ? undefined : positionAfter(last.key) };
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      return undefined;
    }
  }

  private recordOf(storageKey: Uint8Array): AgreementRecord | "damaged" | undefined {
    return unlessUnusable(() => this.deps.acceptor.recordOf(storageKey), "damaged");
  }

  /** Takes the next step without waiting for the next tick. */
  private stepNow(): void {
    if (!this.isStopped && this.cancelTick !== undefined && !this.deps.acceptorStatus.isAdmitted) this.step();
  }

  private step(): void {
    const { readiness, acceptorStatus } = this.deps;
    const actor = this.actor();
    if (!this.isNeeded()) this.noteOlder(actor);
    // An old copy of a store may learn only from its peers that there are agreed buckets.
    else if (readiness.rebuilding > 0) this.noteOlder(NO_INCARNATION);
    this.chooseFloor(actor);

    const stage = joinStageOf(this.facts());
    switch (stage) {
      case "rebuilding":
      case "busy":
      case "owns-nothing":
      case "not-needed":
      case "awaiting-floor":
        return;
      case "nothing-forgotten":
        return acceptorStatus.admit();
      case "asking-peers":
        return this.askNext();
      case "deleting-old-records":
        return this.deleteOldRecords(ALL_AGREEMENTS.from);
      case "caught-up":
        return this.finish();
      default:
        return unreachable(stage);
    }
  }

  /** Begins the join with a new floor in each incarnation, and after the clock was wrong or has gone back. */
  private chooseFloor(actor: bigint): void {
    const { entryAges, limits, storage } = this.deps;
    // The former store took no ballots further ahead than `clockSkewMsMax`, by a clock that was off by no more.
    const aboveAllUs = entryAges.nowUs() + (limits.clockSkewMsMax + skewMsMax(limits)) * 1000;
    if (this.incarnation !== actor || aboveAllUs < this.floorUs) {
      this.incarnation = actor;
      this.floorUs = aboveAllUs;
      this.hasOldRecords = agreementKeysFrom(storage, ALL_AGREEMENTS.from, 1, 1).length > 0;
      this.synced.clear();
      this.ready.clear();
    }
    // A floor that a wrong clock has chosen is chosen again at the next step.
    if (entryAges.isClockOff) this.incarnation = undefined;
  }

  private facts(): JoinFacts {
    const { readiness, entryAges, isFirstStore } = this.deps;
    return {
      isRebuilding: readiness.rebuilding > 0,
      isBusy: this.isBusy,
      ownsAny: this.ownsAny,
      isAlone: this.others.length === 0,
      isFirstStore: isFirstStore(),
      isNeeded: this.isNeeded(),
      isClockOff: entryAges.isClockOff,
      hasFloorPassed: entryAges.passedMs * 1000 >= this.floorUs,
      isCovered: this.isCovered(),
      hasOldRecords: this.hasOldRecords,
    };
  }

  private noteOlder(incarnation: bigint): void {
    if (incarnation === this.olderIncarnation) return;
    this.olderIncarnation = incarnation;
    this.deps.storage.commit([ownRecord(OLDER_KEY, new Writer(8).u64(incarnation).finish())], () => {});
  }

  /**
   * Deletes the records of earlier incarnations from a position on, page by page. Then all others are asked again,
   * because what they have told is deleted too.
   */
  private deleteOldRecords(from: Uint8Array): void {
    const { storage, limits } = this.deps;
    const keys = agreementKeysFrom(storage, from, limits.scanRowsMax, limits.scanBytesMax);
    const last = keys.at(-1);
    if (last === undefined) {
      this.hasOldRecords = false;
      this.synced.clear();
      this.ready.clear();
      return this.onProgress();
    }
    this.isBusy = true;
    const known = keys.filter((key) => this.isKnownToAcceptors(storageKeyOfAgreement(key)));
    const deletes = known.map((key) => ({ key, value: undefined }));
    storage.commit(deletes, (error) => {
      if (error !== undefined || this.isStopped) this.onAsked();
      else this.deleteOldRecords(positionAfter(last));
    });
  }

  /** Whether enough admitted acceptors were asked to know each decided state of a record. */
  private isKnownToAcceptors(storageKey: Uint8Array): boolean {
    const { ring, readiness } = this.deps;
    if (!isStorageKey(storageKey) || !ownsAt(ring, storageKey)) return true;
    const placement = placementIn(storageKey);
    const partition = partitionIn(storageKey, ring.partitions);
    const isSole = ring.readReplicasOf(placement, partition).every((replica) => replica === ring.self);
    return !isSole && readiness.isCovered(placement, partition, { synced: NOBODY, ready: this.ready });
  }

  private finish(): void {
    const { acceptor, log, acceptorStatus } = this.deps;
    // What this store may have promised lies below the floor too. The two commits become durable in this order.
    acceptor.raiseFloor(this.floorUs, () => {});
    log.info("this node takes part in the consensus of agreed buckets again");
    acceptorStatus.admit();
  }

  private isCovered(): boolean {
    const { synced, ready } = this;
    const { ring, readiness } = this.deps;
    for (let placement = 0; placement < ring.placements; placement++) {
      const partitions = ring.ownedBy(ring.self, placement);
      if (!partitions.every((partition) => readiness.isCovered(placement, partition, { synced, ready }))) return false;
    }
    return true;
  }

  private askNext(): void {
    const { isAlive, isConnected } = this.deps;
    const inOrder = [...this.others.filter((other) => !this.asked.has(other)), ...this.asked];
    const node = inOrder.find((other) => !this.synced.has(other) && isAlive(other) && isConnected(other));
    if (node === undefined) return;
    this.asked.delete(node);
    this.asked.add(node);
    const { topologyVersion } = this.deps.ring;
    const incarnations = this.deps.incarnationsWith(node);
    const { floorUs } = this;
    this.isBusy = true;
    this.ask(node, NO_BYTES, true, (isAdmitted) => {
      if (isAdmitted === undefined) return this.onAsked();
      this.deps.antiEntropy.run({ peer: node, isCheck: false, bucket: undefined, isWhole: true }, (end) => {
        const isSame = incarnations === this.deps.incarnationsWith(node) && floorUs === this.floorUs;
        if (end !== "complete" || !isSame || topologyVersion !== this.deps.ring.topologyVersion) return this.onAsked();
        this.synced.add(node);
        if (isAdmitted) this.ready.add(node);
        this.onProgress();
      });
    });
  }

  private onAsked(): void {
    this.isBusy = false;
  }

  /** Only a try that has failed waits for the next tick. Otherwise each peer would add a second to the node's outage. */
  private onProgress(): void {
    this.onAsked();
    this.stepNow();
  }

  /** Takes over the records of one peer, page by page. `onDone` gets undefined if that failed. */
  private ask(
    node: NodeId,
    from: Uint8Array,
    wasAdmitted: boolean,
    onDone: (isAdmitted: boolean | undefined) => void,
  ): void {
    const { rpc, limits, acceptor } = this.deps;
    const request = { kind: "agreement-records", floorUs: this.floorUs, from } as const;
    rpc.call(node, request, limits.syncDeadlineMs, (reply) => {
      if (reply?.kind !== "agreement-records-reply") return onDone(undefined);
      const isAdmitted = wasAdmitted && reply.isMember;
      acceptor.takeOver(reply.records, (error) => {
        if (error !== undefined) onDone(undefined);
        else if (reply.next === undefined) onDone(isAdmitted);
        else this.ask(node, reply.next, isAdmitted, onDone);
      });
    });
  }
}
