/**
 * Readiness: in which of its partitions a replica counts toward a quorum.
 *
 * A replica that is new, wiped or in a new incarnation is *rebuilding*: it stores what it is sent, but counts toward no
 * level, because "absent" from a wiped replica would break R+W>N. It becomes ready in a partition once it has synced
 * with enough other replicas to have every acknowledged write: with N-W+1 ready ones, W being QUORUM, or with all
 * others. (At a cluster's first start all others are empty.) The same count applies within its own datacenter, where
 * LOCAL_QUORUM must intersect too.
 *
 * Readiness is stored together with the incarnation's actor before it counts, and ends with that incarnation, unless
 * nothing acknowledged can be missing.
 *
 * In a change of the layout the count applies to the replicas that reads ask. Each new replica of a moving partition
 * must also have *copied* it (core/rebalance/copying.ts) before it is asked. So must one that stays: the majorities of
 * the old and the new replicas need not meet. A replica that has left stays ready until it has handed its records over
 * (core/rebalance/hand-over.ts), which tells that they are not those of an old disk.
 *
 * A placement that is added to a running cluster begins empty. A store that is older than it, and has lost nothing, is
 * ready in it at once.
 *
 * bootstrap.ts makes a node ready at once when its operator says that the cluster is new.
 */

import { clearBit, hasBit, lastingCopy, MalformedBytes, NO_BYTES, Reader, setBit, Writer } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { Actor } from "../crdt/stamp.js";
import type { Cancel, NodeId, Storage, World, Write } from "../ports.js";
import { replicasIn } from "../ring/layout.js";
import type { Ring } from "../ring/ring.js";
import { givenUpIn, isSameStage, layoutForReads, PHASES, type Topology } from "../ring/topology.js";
import { type EmptyDisk, READINESS_KEY } from "./empty-disk.js";
import { readBitmaps, writeBitmaps } from "./lost-data.js";
import { ownRecord, partitionIn, placementIn, readOwnRecord } from "./storage-keys.js";

const RECORD_FORMAT = 1;
const NO_BITMAPS: readonly Uint8Array[] = [];

/** The partition assignment of the layout; see core/ring/ring.ts. */
export interface Ownership {
  readonly self: NodeId;
  readonly partitions: number;
  readonly placements: number;
  /** The replicas of a partition, in preference order. */
  replicasOf(placement: number, partition: number): readonly NodeId[];
  /** The partitions of a placement that `node` owns, in ascending order. */
  ownedBy(node: NodeId, placement: number): readonly number[];
  datacenterOf(node: NodeId): string;
}

/** The partition assignment together with the change of the layout that may be under way. */
export type ChangingOwnership = Ownership & Pick<Ring, "topology" | "readReplicasOf" | "isMoving">;

/**
 * Whether the layout makes a node a replica of a storage key or position. False for a placement that does not exist.
 */
export function ownsAt(ownership: Ownership, storageKey: Uint8Array, node = ownership.self): boolean {
  const placement = placementIn(storageKey);
  if (placement >= ownership.placements) return false;
  const replicas = ownership.replicasOf(placement, partitionIn(storageKey, ownership.partitions));
  // Not by `includes`, which calls into V8's runtime to compare two texts.
  return replicas.some((replica) => replica === node);
}

/** The nodes with which a partition was synced in this incarnation, and which of them were ready then. */
export interface SyncedPeers {
  readonly synced: Set<NodeId>;
  readonly ready: Set<NodeId>;
}

interface OwnProgress extends SyncedPeers {
  /** The synced peers that had started on an empty disk and were not ready. */
  readonly empty: Set<NodeId>;
}

/** How far this store has come in one change of the layout. */
interface LayoutProgress {
  /** The version of the new layout, or 0 if there is no change. */
  readonly version: number;
  /** Nothing from an earlier time is left in the partitions that this node gains. */
  isEmptied: boolean;
  /**
   * The partitions that are copied, as one bitmap per placement. `durable` has those for which the disk says so too.
   */
  readonly copied: Uint8Array[];
  durable: Uint8Array[];
}

type Disk = Pick<EmptyDisk, "isEmpty" | "onReady" | "onConfirmedNew" | "onReadyDurably" | "record">;

interface ReadinessHost {
  /** The actor of the store's present incarnation. */
  actor(): Actor;
  /** Called when this node starts to rebuild, or is ready in all its partitions again. The constructor does not call it. */
  onChanged(isRebuilding: boolean): void;
  /** Called before a partition becomes ready although too few ready replicas vouch for its records. */
  onUnvouched(): void;
}

export class Readiness {
  /**
   * The partitions that are ready, as one bitmap per placement. Only those in `durable`, for which the disk says so
   * too, count.
   */
  private readonly granted: Uint8Array[];
  private durable: Uint8Array[];
  private readonly progress: Map<number, OwnProgress>[];
  private change: LayoutProgress;
  /** While true no partition becomes ready, because the store may still lose records. */
  isBlocked = false;
  private cancelPersist: Cancel | undefined;
  private isStopped = false;
  private missing = 0;
  /** How often added placements have become ready, which does not wait for the disk. */
  private additions = 0;
  /** When this process started, or when the replica last ceased to be ready. */
  private notReadySinceMs: number;

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    private readonly ownership: ChangingOwnership,
    private readonly host: ReadinessHost,
    private readonly disk: Disk,
  ) {
    this.notReadySinceMs = world.clock.nowMs();
    const stored = readRecord(readOwnRecord(world.storage, READINESS_KEY), host.actor());
    this.progress = [];
    this.granted = stored?.granted ?? [];
    this.durable = copyOfAll(this.granted);
    this.change = stored?.change ?? changeTo(0);
    this.adapt(ownership.topology);
    this.missing = this.countMissing();
    this.grantLoneReplicas();
  }

  /** Whether this node is ready in a partition. */
  isReady(placement: number, partition: number): boolean {
    return hasBit(this.durable[placement] ?? NO_BYTES, partition);
  }

  /**
   * Whether what this node stores in a partition counts for a write. That of a new replica counts before it is ready.
   */
  countsForWrites(placement: number, partition: number): boolean {
    if (this.isReady(placement, partition)) return true;
    return this.change.isEmptied && !this.isBlocked && this.isNewcomer(placement, partition);
  }

  /** Whether this node gains a partition in the present change, and reads do not ask it yet. */
  isNewcomer(placement: number, partition: number): boolean {
    const { self, topology } = this.ownership;
    if (topology.new === undefined || this.areNewAsked) return false;
    const isIn = (replicas: readonly NodeId[]) => replicas.includes(self);
    return (
      isIn(replicasIn(topology.new, placement, partition)) && !isIn(this.ownership.readReplicasOf(placement, partition))
    );
  }

  /** Whether the partitions that this node gains have no records from an earlier time. */
  get isEmptied(): boolean {
    return this.change.isEmptied;
  }

  markEmptied(): void {
    this.change.isEmptied = true;
    this.schedulePersist(0);
  }

  /** Whether this node may be asked as a new replica of a moving partition. */
  hasCopied(placement: number, partition: number): boolean {
    return hasBit(this.change.durable[placement] ?? NO_BYTES, partition) && this.isReady(placement, partition);
  }

  /** Notes that a partition contains everything that enough of its old replicas had. */
  markCopied(placement: number, partition: number): void {
    if (this.isBlocked) return;
    setBit(this.change.copied[placement] as Uint8Array, partition);
    if (this.isNewcomer(placement, partition)) setBit(this.granted[placement] as Uint8Array, partition);
    this.schedulePersist(0);
  }

  /** This node has handed a partition over, and deletes it now. */
  release(placement: number, partition: number): void {
    this.revoke(placement, partition);
    this.schedulePersist(0);
  }

  /**
   * The ring has gone on from `previous` to another topology. `isSameStore` says that the cluster log knew this store in
   * `previous`, and that it has lost no write since.
   */
  follow(previous: Topology, isSameStore = false): void {
    this.adapt(previous);
    if (isSameStore && this.missing === 0) this.grantAdded(previous);
    // Syncs count only for the replicas and the phase in which they were made.
    if (!isSameStage(previous, this.ownership.topology)) for (const progress of this.progress) progress.clear();
    this.recount();
    this.grantLoneReplicas();
    this.schedulePersist(0);
  }

  /** Whether this node is ready in a partition, or has at least synced it with a ready replica in this incarnation. */
  hasSyncedWithReady(placement: number, partition: number): boolean {
    return this.isReady(placement, partition) || (this.progress[placement]?.get(partition)?.ready.size ?? 0) > 0;
  }

  /** If a partition is not ready, it has not been ready for at least this time. */
  get notReadyMs(): number {
    return this.world.clock.nowMs() - this.notReadySinceMs;
  }

  /** How many owned partitions are not ready yet, without those that it still copies as a newcomer. */
  get rebuilding(): number {
    return this.missing;
  }

  /** The ready partitions as pongs and sync replies report them: no bitmaps if all owned ones are ready. */
  bitmaps(): readonly Uint8Array[] {
    return this.missing === 0 ? NO_BITMAPS : this.durable;
  }

  /** Notes that a partition contains everything that `peer` had when their sync began. */
  markSynced(placement: number, partition: number, peer: NodeId, isPeerReady: boolean, isPeerEmpty = false): void {
    if (this.isBlocked || hasBit(this.granted[placement] as Uint8Array, partition)) return;
    const ofPlacement = this.progress[placement] as Map<number, OwnProgress>;
    const progress = ofPlacement.getOrInsert(partition, { synced: new Set(), ready: new Set(), empty: new Set() });
    progress.synced.add(peer);
    if (isPeerReady) progress.ready.add(peer);
    if (isPeerEmpty && !isPeerReady) progress.empty.add(peer);
    else progress.empty.delete(peer);
    if (!this.isCovered(placement, partition, progress)) return;
    ofPlacement.delete(partition);
    if (this.doReadyCover(placement, partition, progress)) this.grant(placement, partition, 0);
    else this.grantUnvouched(placement, partition, progress.empty.size);
  }

  /** Makes all partitions ready: the operator says that the cluster is new, so nothing can be missing. */
  makeAllReady(): void {
    this.disk.onConfirmedNew();
    this.forEachOwned((placement, partition) => {
      if (!hasBit(this.granted[placement] as Uint8Array, partition)) this.grantUnvouched(placement, partition, 0);
    });
  }

  /**
   * Keeps readiness in a new incarnation that has lost nothing acknowledged. `record` is written together with the new
   * actor, so that no crash between the two loses it.
   */
  carryOver(): void {
    // A pending record of the former incarnation is ignored when it is durable, and must be written again.
    this.schedulePersist(0);
  }

  /** All ready partitions, with the actor of the present incarnation. */
  record(): Write {
    const writer = new Writer().u8(RECORD_FORMAT).u64(this.host.actor()).u8(this.granted.length);
    for (const bits of this.granted) writer.long(bits);
    const { version, isEmptied, copied } = this.change;
    if (version > 0) writeBitmaps(writer.u32(version).u8(isEmptied ? 1 : 0), copied);
    return ownRecord(READINESS_KEY, writer.finish());
  }

  /** Ends readiness: a new incarnation that may have lost data is rebuilt. */
  reset(): void {
    this.notReadySinceMs = this.world.clock.nowMs();
    for (const bits of [...this.granted, ...this.durable]) bits.fill(0);
    for (const progress of this.progress) progress.clear();
    this.change = changeTo(0);
    this.adapt(this.ownership.topology);
    this.recount();
    this.grantLoneReplicas();
  }

  /** Writes nothing from now on, so that the store can be closed. */
  stop(): void {
    this.isStopped = true;
    this.cancelPersist?.();
  }

  /** Whether these other replicas together have everything that this one ever acknowledged. */
  isCovered(placement: number, partition: number, progress: SyncedPeers): boolean {
    const { self } = this.ownership;
    const replicas = this.sourcesOf(placement, partition);
    if (replicas.every((replica) => replica === self || progress.synced.has(replica))) return true;
    return this.doReadyCover(placement, partition, progress);
  }

  /** The replicas that reads ask, without those that the running change has given up. */
  private sourcesOf(placement: number, partition: number): readonly NodeId[] {
    const replicas = this.ownership.readReplicasOf(placement, partition);
    const givenUp = givenUpIn(this.ownership.topology, placement);
    return givenUp.length === 0 ? replicas : replicas.filter((replica) => !givenUp.includes(replica));
  }

  /** Whether the ready ones among these replicas are enough to have every acknowledged write. */
  private doReadyCover(placement: number, partition: number, progress: SyncedPeers): boolean {
    const { self } = this.ownership;
    const replicas = this.ownership.readReplicasOf(placement, partition);
    const home = this.ownership.datacenterOf(self);
    const homeReplicas = replicas.filter((replica) => this.ownership.datacenterOf(replica) === home);
    const covers = (group: readonly NodeId[], unable: readonly NodeId[]) => {
      const quorum = Math.floor(group.length / 2) + 1;
      const ready = group.filter((replica) => progress.ready.has(replica)).length;
      const able = group.filter((replica) => progress.ready.has(replica) || !unable.includes(replica)).length;
      return ready >= Math.min(group.length - quorum + 1, able);
    };
    // The operator has given up what only dead members had. It may have been a majority of one datacenter.
    return covers(replicas, [self]) && covers(homeReplicas, [self, ...(this.ownership.topology.dead ?? [])]);
  }

  private get areNewAsked(): boolean {
    return PHASES[this.ownership.topology.phase].reads === "new";
  }

  /** Ends readiness where it does not hold in the present topology. This node may have skipped the steps between. */
  private adapt(previous: Topology): void {
    const { self, topology, placements, partitions } = this.ownership;
    const before = this.change;
    const version = topology.new?.version ?? 0;
    if (version !== before.version) this.change = changeTo(version);
    for (const bitmaps of [this.granted, this.durable, this.change.copied, this.change.durable]) {
      while (bitmaps.length < placements) bitmaps.push(new Uint8Array(Math.ceil(partitions / 8)));
    }
    while (this.progress.length < placements) this.progress.push(new Map());
    for (let placement = 0; placement < placements; placement++) {
      for (const partition of this.ownership.ownedBy(self, placement)) {
        if (!this.staysReady(placement, partition, previous, before)) this.revoke(placement, partition);
      }
    }
  }

  private staysReady(placement: number, partition: number, previous: Topology, before: LayoutProgress): boolean {
    const isCopiedIn = ({ copied }: LayoutProgress) => hasBit(copied[placement] ?? NO_BYTES, partition);
    const asked = this.ownership.readReplicasOf(placement, partition);
    if (!asked.includes(this.ownership.self)) return !this.isNewcomer(placement, partition) || isCopiedIn(this.change);
    if (this.areNewAsked && this.ownership.isMoving(placement, partition)) return isCopiedIn(this.change);
    const hasAsked = (layout: Topology["new"]) => {
      const replicas = layout === undefined ? [] : replicasIn(layout, placement, partition);
      return replicas.length === asked.length && replicas.every((replica) => asked.includes(replica));
    };
    return hasAsked(layoutForReads(previous)) || (hasAsked(previous.new) && isCopiedIn(before));
  }

  private revoke(placement: number, partition: number): void {
    for (const bitmaps of [this.granted, this.durable]) clearBit(bitmaps[placement] as Uint8Array, partition);
  }

  /**
   * Makes the placements ready that were added after `previous`: this node has acknowledged no write in them. If it
   * crashes before that is stored, it merely syncs them after its start.
   */
  private grantAdded(previous: Topology): void {
    const { topology } = this.ownership;
    if (topology.addedAt === undefined) return;
    this.forEachOwned((placement, partition) => {
      const addedAt = topology.addedAt?.[placement] ?? 0;
      // A change that was planned later may have made this node a replica, which must then copy the records.
      const hasFirstReplicas = topology.old.version <= addedAt && !this.ownership.isMoving(placement, partition);
      if (addedAt <= previous.step || !hasFirstReplicas) return;
      for (const bitmaps of [this.granted, this.durable]) setBit(bitmaps[placement] as Uint8Array, partition);
      this.additions++;
    });
  }

  private grantLoneReplicas(): void {
    this.forEachOwned((placement, partition) => {
      const replicas = this.sourcesOf(placement, partition);
      if (replicas.length === 1 && replicas[0] === this.ownership.self) this.grantUnvouched(placement, partition, 0);
    });
  }

  private forEachOwned(visit: (placement: number, partition: number) => void): void {
    for (let placement = 0; placement < this.ownership.placements; placement++) {
      for (const partition of this.ownership.ownedBy(this.ownership.self, placement)) {
        if (mustBeReady(this.ownership, placement, partition)) visit(placement, partition);
      }
    }
  }

  private grantUnvouched(placement: number, partition: number, othersEmpty: number): void {
    if (!hasBit(this.granted[placement] as Uint8Array, partition)) this.host.onUnvouched();
    this.grant(placement, partition, othersEmpty);
  }

  /**
   * Makes a partition ready. `othersEmpty` is the number of other replicas that had an empty disk, or 0 if enough ready
   * replicas had every acknowledged write.
   */
  private grant(placement: number, partition: number, othersEmpty: number): void {
    setBit(this.granted[placement] as Uint8Array, partition);
    // The new replicas have everything once they are asked, so a sync with them is as good as a copy.
    if (this.areNewAsked) setBit(this.change.copied[placement] as Uint8Array, partition);
    const replicas = this.ownership.readReplicasOf(placement, partition).length;
    if (this.disk.isEmpty) this.disk.onReady(placement, partition, replicas, 1 + othersEmpty);
    // One commit serves all partitions that become ready in this turn, because its record is made after the turn.
    this.schedulePersist(0);
  }

  private schedulePersist(delayMs: number): void {
    if (!this.isStopped) this.cancelPersist ??= this.world.clock.after(delayMs, () => this.persist());
  }

  private persist(): void {
    this.cancelPersist = undefined;
    const actor = this.host.actor();
    const { change, additions } = this;
    const bits = copyOfAll(this.granted);
    const copied = copyOfAll(change.copied);
    this.world.storage.commit([this.record(), ...this.disk.record()], (error) => {
      if (actor !== this.host.actor()) return;
      // A partition is ready only once that is durable. A full disk may have room later.
      if (error !== undefined) return this.schedulePersist(this.limits.syncRetryMs);
      // This record lacks a placement that counts already. The next one is on its way.
      if (additions !== this.additions) return;
      this.durable = intersection(this.granted, bits);
      change.durable = intersection(change.copied, copied);
      this.recount();
    });
  }

  private recount(): void {
    const wasRebuilding = this.missing > 0;
    this.missing = this.countMissing();
    this.disk.onReadyDurably(this.missing === 0);
    if (this.missing > 0 !== wasRebuilding) this.host.onChanged(!wasRebuilding);
  }

  private countMissing(): number {
    let missing = 0;
    this.forEachOwned((placement, partition) => {
      if (!this.isReady(placement, partition)) missing++;
    });
    return missing;
  }
}

/**
 * Whether this node's responses in a partition count only if it is ready: reads ask it, or it is an old replica that
 * writes still need.
 */
export function mustBeReady(ownership: ChangingOwnership, placement: number, partition: number): boolean {
  const { self, topology } = ownership;
  if (ownership.readReplicasOf(placement, partition).includes(self)) return true;
  return topology.phase !== "write-new" && replicasIn(topology.old, placement, partition).includes(self);
}

function changeTo(version: number): LayoutProgress {
  return { version, isEmptied: false, copied: [], durable: [] };
}

function copyOfAll(bitmaps: readonly Uint8Array[]): Uint8Array[] {
  return bitmaps.map((bits) => Uint8Array.from(bits));
}

/** The bits that are set now and were stored. */
function intersection(present: readonly Uint8Array[], stored: readonly Uint8Array[]): Uint8Array[] {
  return present.map((bits, placement) => Uint8Array.from(bits, (byte, at) => byte & (stored[placement]?.[at] ?? 0)));
}

/**
 * Whether a node that reported these bitmaps is ready in a partition. A node that reports no bitmaps is ready in all
 * that it owns. `bitmaps` is undefined if the node has not reported.
 */
export function isReadyIn(bitmaps: readonly Uint8Array[] | undefined, placement: number, partition: number): boolean {
  return bitmaps !== undefined && (bitmaps.length === 0 || hasBit(bitmaps[placement] ?? NO_BYTES, partition));
}

/** The partitions in which a store was last ready, as one bitmap per placement. It is for backups, which have no actor. */
export function lastReadyIn(storage: Pick<Storage, "durable">): readonly Uint8Array[] {
  return readRecord(readOwnRecord(storage, READINESS_KEY), "any")?.granted ?? [];
}

/** The incarnation in which a store was ready in the partitions of `lastReadyIn`. */
export function lastReadyActorIn(storage: Pick<Storage, "durable">): Actor | undefined {
  const bytes = readOwnRecord(storage, READINESS_KEY);
  return bytes?.[0] === RECORD_FORMAT ? new Reader(bytes.subarray(1)).u64() : undefined;
}

function readRecord(
  bytes: Uint8Array | undefined,
  actor: Actor | "any",
): { granted: Uint8Array[]; change: LayoutProgress } | undefined {
  if (bytes === undefined) return undefined;
  const reader = new Reader(bytes);
  if (reader.u8() !== RECORD_FORMAT)
    throw new MalformedBytes(
      "the stored record of ready partitions has an unknown format: another version may have written it",
    );
  if (reader.u64() !== actor && actor !== "any") return undefined;
  const granted = Array.from({ length: reader.u8() }, () => lastingCopy(reader.long()));
  if (reader.remaining === 0) return { granted, change: changeTo(0) };
  const version = reader.u32();
  const isEmptied = reader.u8() === 1;
  const copied = copyOfAll(readBitmaps(reader));
  return { granted, change: { version, isEmptied, copied, durable: copyOfAll(copied) } };
}

interface RebuildingDeps {
  readonly readiness: Readiness;
  readonly ownership: ChangingOwnership;
  readonly isAlive: (node: NodeId) => boolean;
  /** The ready partitions that a peer reported; see `isReadyIn`. */
  readonly readyPartitionsOf: (node: NodeId) => readonly Uint8Array[] | undefined;
}

/**
 * What a rebuilding node waits for, as its operator reads it: `412 of 615 partitions are here; start n3`. It names the
 * nodes to start if too few are up. Undefined when all partitions are ready.
 */
export function rebuildingText({
  readiness,
  ownership,
  isAlive,
  readyPartitionsOf,
}: RebuildingDeps): string | undefined {
  if (readiness.rebuilding === 0) return undefined;
  const toStart = new Set<NodeId>();
  let owned = 0;
  for (let placement = 0; placement < ownership.placements; placement++) {
    const partitions = ownership
      .ownedBy(ownership.self, placement)
      .filter((each) => mustBeReady(ownership, placement, each));
    owned += partitions.length;
    for (const partition of partitions) {
      if (readiness.isReady(placement, partition)) continue;
      const others = ownership.readReplicasOf(placement, partition).filter((node) => node !== ownership.self);
      const synced = new Set(others.filter(isAlive));
      const ready = new Set([...synced].filter((node) => isReadyIn(readyPartitionsOf(node), placement, partition)));
      if (readiness.isCovered(placement, partition, { synced, ready })) continue;
      for (const other of others) if (!synced.has(other)) toStart.add(other);
    }
  }
  const remedy = toStart.size === 0 ? "the others are being fetched" : `start ${[...toStart].sort().join(", ")}`;
  return `${owned - readiness.rebuilding} of ${owned} partitions are here; ${remedy}`;
}
