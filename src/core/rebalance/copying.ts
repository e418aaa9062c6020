/**
 * Copying: how a new replica gets a moving partition, in the phase `copy` of a change of the layout.
 *
 * It meets the old replicas one after the other. From each it takes the agreements, and then syncs the records:
 * a state may move from the agreement into the cell's record meanwhile. The first sync fetches the records, and the
 * later ones only what differs. A partition is copied when N-W+1 ready old replicas were met, because one of them has
 * each write at QUORUM. Only replicas in this phase respond, and they take no more writes that the new replicas are not
 * sent.
 *
 * A write at ONE may be on any old replica, and a read at ALL must find it. So all others are met too, unless
 * the operator has given them up as dead.
 *
 * A node copies from one peer at a time. If one of three old replicas is dead and a second loses its disk, the copy
 * waits until a node is started with the dead one's id.
 */

import { NO_BYTES } from "../../util/bytes.js";
import { shuffled } from "../../util/seeded-random.js";
import type { NodeId } from "../ports.js";
import type { AntiEntropy } from "../repair/anti-entropy.js";
import type { SyncDeps } from "../repair/blocks.js";
import type { Move, SessionEnd } from "../repair/exchange.js";
import { partitionsWhere } from "../repair/sync-scope.js";
import type { Acceptor } from "../replica/agreement/acceptor.js";
import type { SyncedPeers } from "../replica/readiness.js";
import { isStorageKey, partitionIn, placementIn } from "../replica/storage-keys.js";
import { replicasIn } from "../ring/layout.js";
import type { PartitionSet, Ring } from "../ring/ring.js";

export interface CopyingDeps extends SyncDeps {
  readonly antiEntropy: Pick<AntiEntropy, "run">;
  readonly acceptor: Acceptor;
  /** Whether any bucket is agreed. */
  readonly hasAgreements: () => boolean;
}

/**
 * A source may have a damaged record that nobody can repair. So after this many sessions, what they lack is left out.
 */
const FLAWED_MAX = 3;

/** The moving partitions of which this node is a new replica, also if it is an old one. */
export function partitionsToCopy(ring: Ring): PartitionSet {
  const { new: coming } = ring.topology;
  return partitionsWhere(
    ring,
    (placement, partition) =>
      coming !== undefined &&
      ring.isMoving(placement, partition) &&
      replicasIn(coming, placement, partition).includes(ring.self),
  );
}

/** The copying of one change, in one incarnation of the store. */
export class Copying {
  /**
   * The topology version at which the present meeting began. A later version ends the meeting, but what it has achieved
   * stays.
   */
  private topologyVersion = 0;
  private readonly wanted: PartitionSet;
  /** The other old replicas, with the next to be met first. */
  private readonly sources: NodeId[];
  /**
   * The sources with which a session was complete, or with which `FLAWED_MAX` sessions have compared all but some
   * records.
   */
  private readonly tried = new Set<NodeId>();
  private readonly flawed = new Map<NodeId, number>();
  /** The sources whose records are here, with the incarnations in which they came. */
  private readonly recorded = new Map<NodeId, string>();
  /** The sources with which each partition was synced, by placement and partition. */
  private readonly syncedPeers: Map<number, SyncedPeers>[];

  constructor(
    private readonly deps: CopyingDeps,
    private readonly onPulled: (bytes: number) => void,
  ) {
    const { ring, random } = deps;
    this.wanted = partitionsToCopy(ring);
    this.syncedPeers = this.wanted.byPlacement.map(() => new Map());
    const replicas = new Set(
      this.wanted.all.flatMap(([placement, partition]) => ring.readReplicasOf(placement, partition)),
    );
    replicas.delete(ring.self);
    this.sources = shuffled(random, [...replicas]);
  }

  /** Whether an old replica that is not dead has not been met yet. */
  get hasUntried(): boolean {
    const { dead } = this.deps.ring.topology;
    return this.sources.some((source) => !this.tried.has(source) && !dead?.includes(source));
  }

  /** Meets one old replica, if any is needed. `onDone` says whether it is worth going on at once. */
  next(onDone: (goesOn: boolean) => void): void {
    const { ring, readiness, isAlive } = this.deps;
    this.topologyVersion = ring.topologyVersion;
    const missing = this.wanted.all.filter(([placement, partition]) => !readiness.hasCopied(placement, partition));
    // A replica that stays may be all the old replicas that it needs.
    for (const [placement, partition] of missing) this.check(placement, partition);
    const up = this.sources.filter(isAlive);
    const untried = up.filter((source) => !this.tried.has(source));
    // The first source sends nearly all records, so it is one in this datacenter if possible.
    const nearest = untried.filter((source) => ring.datacenterOf(source) === ring.datacenterOf(ring.self));
    const source =
      nearest[0] ??
      untried[0] ??
      up.find((each) => missing.some(([placement, partition]) => this.needs(each, placement, partition)));
    if (source === undefined) return onDone(false);
    this.sources.push(...this.sources.splice(this.sources.indexOf(source), 1));
    this.copyFrom(source, (end) => {
      if (end === "flawed") this.flawed.set(source, (this.flawed.get(source) ?? 0) + 1);
      if (end === "complete" || this.flawed.get(source) === FLAWED_MAX) this.tried.add(source);
      onDone(end === "complete" && untried.length > 1);
    });
  }

  /**
   * Whether to sync a partition with a source. Until a session is complete, it takes all that the source has not vouched
   * for. Later ones take only what is still missing.
   */
  private needs(source: NodeId, placement: number, partition: number): boolean {
    const { ring, readiness } = this.deps;
    if (!this.wanted.byPlacement[placement]?.has(partition)) return false;
    if (!ring.readReplicasOf(placement, partition).includes(source)) return false;
    if (this.syncedPeersIn(placement, partition).ready.has(source)) return false;
    return !this.tried.has(source) || !readiness.hasCopied(placement, partition);
  }

  private copyFrom(source: NodeId, onEnd: (end: SessionEnd | "flawed") => void): void {
    const { ring, antiEntropy, hasAgreements, incarnationsWith } = this.deps;
    const partitions = partitionsWhere(ring, (placement, partition) => this.needs(source, placement, partition));
    const incarnations = incarnationsWith(source);
    const syncRecords = (isAdmitted: boolean) => {
      const onSynced: Move["onSynced"] = (placement, partition, isReady) => {
        if (incarnationsWith(source) !== incarnations) return;
        const { synced, ready } = this.syncedPeersIn(placement, partition);
        synced.add(source);
        if (isReady && isAdmitted) ready.add(source);
        this.check(placement, partition);
      };
      const move: Move = {
        kind: "copy",
        topologyVersion: this.topologyVersion,
        partitions,
        onSynced,
        onPulled: this.onPulled,
      };
      antiEntropy.run({ peer: source, isCheck: false, bucket: undefined, isWhole: true, move }, (end, report) =>
        onEnd(end === "broken" && report.partitions === partitions.all.length ? "flawed" : end),
      );
    };
    if (!hasAgreements() || this.recorded.get(source) === incarnations) return syncRecords(true);
    this.isAtVersion(source, (isAtVersion) => {
      if (!isAtVersion) return onEnd("busy");
      this.copyRecords(source, partitions, NO_BYTES, (isAdmitted) => {
        if (isAdmitted === undefined) return onEnd("broken");
        if (isAdmitted) this.recorded.set(source, incarnations);
        syncRecords(isAdmitted);
      });
    });
  }

  /**
   * Finds out whether a source is at this topology version, by a sync of no partitions. Records that a source sent
   * before this phase could lack later states.
   */
  private isAtVersion(source: NodeId, onKnown: (isAtVersion: boolean) => void): void {
    const { antiEntropy, ring } = this.deps;
    const move: Move = {
      kind: "copy",
      topologyVersion: this.topologyVersion,
      partitions: partitionsWhere(ring, () => false),
      onSynced() {},
      onPulled() {},
    };
    antiEntropy.run({ peer: source, isCheck: false, bucket: undefined, move }, (end) => onKnown(end === "complete"));
  }

  /**
   * Copies the records of a source's acceptor, page by page. `onDone` gets whether the source remembers all its
   * promises, or undefined after a failure.
   */
  private copyRecords(
    source: NodeId,
    partitions: PartitionSet,
    from: Uint8Array,
    onDone: (isAdmitted: boolean | undefined) => void,
  ): void {
    const { rpc, ring, limits, acceptor, throttle } = this.deps;
    const isWanted = (storageKey: Uint8Array) =>
      isStorageKey(storageKey) &&
      partitions.byPlacement[placementIn(storageKey)]?.has(partitionIn(storageKey, ring.partitions)) === true;
    rpc.call(source, { kind: "agreement-records", floorUs: 0, from }, limits.syncDeadlineMs, (reply) => {
      if (reply?.kind !== "agreement-records-reply" || ring.topologyVersion !== this.topologyVersion)
        return onDone(undefined);
      const { records, next, isMember: isAdmitted } = reply;
      const onRest = (rest: boolean | undefined) => onDone(rest && isAdmitted);
      acceptor.copy(
        records.filter(({ storageKey }) => isWanted(storageKey)),
        (error) => {
          if (error !== undefined) onDone(undefined);
          else if (next === undefined) onDone(isAdmitted);
          else throttle.soon(() => this.copyRecords(source, partitions, next, onRest));
        },
      );
    });
  }

  private check(placement: number, partition: number): void {
    const { ring, readiness } = this.deps;
    if (readiness.hasCopied(placement, partition)) return;
    const syncedPeers = this.syncedPeersIn(placement, partition);
    const isOldReplica = ring.readReplicasOf(placement, partition).includes(ring.self);
    if (isOldReplica && readiness.isReady(placement, partition)) syncedPeers.ready.add(ring.self);
    if (readiness.isCovered(placement, partition, syncedPeers)) readiness.markCopied(placement, partition);
  }

  private syncedPeersIn(placement: number, partition: number): SyncedPeers {
    const ofPlacement = this.syncedPeers[placement] as Map<number, SyncedPeers>;
    return ofPlacement.getOrInsertComputed(partition, () => ({ synced: new Set(), ready: new Set() }));
  }
}
