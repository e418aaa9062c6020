/**
 * The faults of a script, applied to a simulated cluster.
 *
 * A fault that is impossible when its time comes is skipped. So a script is still valid after steps were left out
 * (shrink.ts). Faults that no store could survive are skipped too:
 *
 * - A disk is wiped only while all other nodes are ready. With two empty disks among three replicas, a write that a
 *   majority stored could be lost.
 * - A snapshot is restored only while all peers have every record that it lacks, because the node does not know that it
 *   lost data. Until a peer tells it (`OldCopy`), its disk counts as an empty one, clients do not use the node, and no
 *   link is cut.
 * - Where tombstones are collected within seconds, one node that was running when the snapshot was restored keeps
 *   running until then, because only such a peer can tell.
 */

import { DEFAULT_LIMITS } from "../core/config/limits.js";
import { latticesOf } from "../core/node/buckets.js";
import type { NodeId } from "../core/ports.js";
import { ALL_RECORDS, bucketIn, isSoundRecord } from "../core/replica/storage-keys.js";
import { publicNameOf } from "../core/ring/generations.js";
import { unreachable } from "../util/assert.js";
import type { Random } from "../util/seeded-random.js";
import { DROP_BUCKETS } from "./cells.js";
import { ClockHistory, PRECISION_MS } from "./clock-history.js";
import type { CopyKind, Tail } from "./disk.js";
import { areEqual, mayDropHints, SIM_ENTRIES_MAX } from "./invariants.js";
import { LossHistory } from "./loss-history.js";
import { SimRandom } from "./random.js";
import { DEAD_MEMBER } from "./script/draw-faults.js";
import type { Fault } from "./script/script.js";
import type { SimCluster } from "./sim-cluster.js";
import { CALM } from "./transport.js";

/** Faults that end the process of a running node. */
const ENDS_PROCESS: ReadonlySet<Fault["kind"]> = new Set(["crash", "power", "stop", "wipe", "restore"]);

/** Faults after which a disk may have other contents than its node has written. */
const HARMS_DISK: ReadonlySet<Fault["kind"]> = new Set([
  "power",
  "wipe",
  "restore",
  "disk",
  "reads",
  "unreadable",
  "flip",
  "flip-key",
]);

/** Faults of one process or its disk. */
type FaultOfNode = Extract<Fault, { readonly node: number }>;

export class Faults {
  /** How often each kind happened, by its name in draw-faults.ts. */
  readonly counts = new Map<string, number>();
  /** The nodes to whose disks something has happened. */
  readonly harmed = new Set<NodeId>();
  /** The nodes at which a flipped bit has flipped back, so that a damaged record has become sound without a repair. */
  readonly flippedBack = new Set<NodeId>();
  readonly clocks: ClockHistory;
  readonly losses: LossHistory;
  private readonly failingReads = new Set<NodeId>();
  private readonly paused = new Map<NodeId, number>();
  /** The total length of each node's pauses that have ended. */
  private readonly pausedMs = new Map<NodeId, number>();
  private readonly stopping = new Set<NodeId>();
  /** The node that no fault starts, because it is removed as dead. */
  private dead: NodeId | undefined;
  private isHealed = false;
  /** Whether some link is cut. */
  private isCut = false;
  /** The last snapshot that was restored. */
  private oldCopy: OldCopy | undefined;
  private readonly random: Random;

  /** `isQuiet` tells whether no write is under way. `onGone` is called when a process has died with its requests. */
  constructor(
    private readonly cluster: SimCluster,
    seed: number,
    private readonly isQuiet: () => boolean,
    private readonly onGone: (node: NodeId) => void,
  ) {
    this.random = new SimRandom(`${seed}/disks`);
    this.clocks = new ClockHistory(cluster);
    this.losses = new LossHistory(cluster, () => mayDropHints(cluster, this.clocks.offMs(0)));
  }

  /** Applies a fault; false if it was skipped. */
  inject(fault: Fault, drawnFor: string): boolean {
    if (this.isHealed) return false;
    const struck = "node" in fault ? this.applyToNode(fault, this.nodeOf(fault.node)) : this.applyToAll(fault);
    if (struck && !isHarmless(fault)) this.counts.set(drawnFor, (this.counts.get(drawnFor) ?? 0) + 1);
    if (struck && "node" in fault && HARMS_DISK.has(fault.kind)) this.harmed.add(this.nodeOf(fault.node));
    return struck;
  }

  /** Whether a node serves clients. */
  serves(node: NodeId): boolean {
    return this.isAwake(node) && !(this.oldCopy?.node === node && this.oldCopy.isUnnoticed);
  }

  isAwake(node: NodeId): boolean {
    return this.cluster.runs(node) && !this.paused.has(node) && !this.stopping.has(node);
  }

  /** How long a node has been paused so far. */
  totalPausedMs(node: NodeId): number {
    const sinceMs = this.paused.get(node);
    const nowMs = this.cluster.clock.nowMs();
    return (this.pausedMs.get(node) ?? 0) + (sinceMs === undefined ? 0 : nowMs - sinceMs);
  }

  /** Kills a node until `revive`; false if that was skipped, as the loss of its disk would be. */
  killForGood(node: NodeId): boolean {
    if (!this.canLoseDisk(node)) return false;
    this.dead = node;
    this.losses.onDisk(node, "empty");
    this.harmed.add(node);
    this.counts.set(DEAD_MEMBER, (this.counts.get(DEAD_MEMBER) ?? 0) + 1);
    return this.crash(node, "lost");
  }

  revive(node: NodeId): void {
    this.dead = undefined;
    this.startAgain(node);
  }

  /** Ends a node whose disk is from before its removal, and starts it with an empty one, as its last message advises. */
  replaceRemovedDisk(node: NodeId): void {
    const { cluster } = this;
    const starts = cluster.startsOf(node);
    cluster.clock.after(0, () => {
      if (!cluster.runs(node) || cluster.startsOf(node) !== starts) return;
      this.crash(node, "kept");
      this.losses.onDisk(node, "empty");
      cluster.wipe(node);
      this.startAgain(node);
    });
  }

  private startAgain(node: NodeId): void {
    this.start(node);
    if (this.isHealed) this.setClockRight(node);
  }

  private setClockRight(node: NodeId): void {
    this.clocks.jump(node, this.cluster.clock.wallMs() - this.cluster.nodeClock(node).wallMs());
  }

  private failReads(node: NodeId, failRate: number): true {
    this.cluster.disk(node).failReads(failRate, this.random);
    if (failRate === 0) this.failingReads.delete(node);
    else {
      this.failingReads.add(node);
      this.losses.onDisk(node, "doubtful", () => !this.failingReads.has(node));
    }
    return true;
  }

  /** Ends all faults and starts all nodes. */
  heal(): void {
    const { cluster } = this;
    this.isHealed = true;
    for (const node of [...this.paused.keys()]) this.resume(node);
    cluster.network.heal();
    cluster.network.weather = CALM;
    cluster.network.msPerFrame = 0;
    for (const node of cluster.ids) {
      if (this.stopping.has(node)) this.crash(node, "kept");
      cluster.network.slow(node, 1);
      cluster.disk(node).fail(0, "full");
      this.failReads(node, 0);
      if (node === this.dead) continue;
      if (!cluster.runs(node)) this.start(node);
      cluster.storage(node).delaySyncs(0);
      this.setClockRight(node);
    }
  }

  private applyToAll(fault: Exclude<Fault, FaultOfNode>): boolean {
    const { network } = this.cluster;
    switch (fault.kind) {
      case "weather":
        network.weather = fault.weather;
        return true;
      case "cut":
        return this.cut(fault.from, fault.to);
      case "heal":
        network.heal();
        this.isCut = false;
        return true;
      case "busy":
        network.msPerFrame = fault.msPerFrame;
        return true;
      default:
        return unreachable(fault);
    }
  }

  private applyToNode(fault: FaultOfNode, node: NodeId): boolean {
    const { cluster } = this;
    switch (fault.kind) {
      case "slow":
        cluster.network.slow(node, fault.factor);
        return true;
      case "disk":
        cluster.disk(node).fail(fault.groups, fault.error);
        return true;
      case "reads":
        return this.failReads(node, fault.failRate);
      case "syncs":
        if (cluster.runs(node)) cluster.storage(node).delaySyncs(fault.delayMs);
        return cluster.runs(node);
      case "copy":
        cluster.disk(node).copy();
        return true;
      case "start":
        return !cluster.runs(node) && node !== this.dead && this.startAfterDelay(node);
      default:
        if (!cluster.runs(node) || this.stopping.has(node)) return false;
        if (this.collectsSoon && ENDS_PROCESS.has(fault.kind) && this.oldCopy?.isLastWitness(node)) return false;
        return this.applyToRunning(fault, node);
    }
  }

  private applyToRunning(
    fault: Exclude<FaultOfNode, { kind: "slow" | "disk" | "reads" | "syncs" | "copy" | "start" }>,
    node: NodeId,
  ): boolean {
    switch (fault.kind) {
      case "crash":
        return this.crash(node, fault.tail);
      case "power":
        return this.losePower(node, fault.tail, fault.groups);
      case "stop":
        return this.stop(node);
      case "wipe":
        return this.replace(node, "empty", () => this.cluster.wipe(node));
      case "restore":
        return this.cluster.disk(node).hasCopy && this.restoreCopy(node, fault.as);
      case "pause":
        return this.pause(node);
      case "resume":
        return this.paused.has(node) && this.resume(node);
      case "jump":
        this.clocks.jump(node, fault.byMs);
        return true;
      case "unreadable":
      case "flip":
      case "flip-key":
        return damageRecord(this.cluster, node, fault, this.isQuiet(), this);
      default:
        return unreachable(fault);
    }
  }

  private nodeOf(index: number): NodeId {
    const { ids } = this.cluster;
    return ids[index % ids.length] as NodeId;
  }

  private cut(from: readonly number[], to: readonly number[]): boolean {
    if (this.oldCopy?.isUnnoticed) return false;
    this.isCut = true;
    const others = to.map((index) => this.nodeOf(index));
    for (const index of from) {
      for (const other of others) if (other !== this.nodeOf(index)) this.cluster.network.cut(this.nodeOf(index), other);
    }
    return true;
  }

  /** Waits as a real node does. The end of all faults may start the node sooner. */
  private startAfterDelay(node: NodeId): true {
    const { cluster } = this;
    const delayMs = cluster.startDelayMs(node) ?? 0;
    if (delayMs === 0) return this.start(node);
    const starts = cluster.startsOf(node);
    // The node's clock is rounded, and may be slow.
    cluster.clock.after(delayMs + PRECISION_MS, () => {
      if (cluster.startsOf(node) === starts && node !== this.dead) this.start(node);
    });
    return true;
  }

  private start(node: NodeId): true {
    const hasWaited = this.cluster.startDelayMs(node) === 0;
    this.cluster.start(node);
    this.clocks.onRestart(node, hasWaited);
    return true;
  }

  private crash(node: NodeId, tail: Tail): true {
    if (this.paused.has(node)) this.resume(node);
    this.stopping.delete(node);
    this.clocks.look();
    this.cluster.crash(node, tail);
    this.onGone(node);
    return true;
  }

  private stop(node: NodeId): true {
    if (this.paused.has(node)) this.resume(node);
    this.clocks.look();
    this.stopping.add(node);
    this.cluster.stop(node, () => {
      this.stopping.delete(node);
      this.onGone(node);
    });
    return true;
  }

  /**
   * Cuts a node's power. Synced groups survive a loss of power. Under `os` the others are lost, so the same condition
   * applies as to a wiped disk.
   */
  private losePower(node: NodeId, tail: Tail, groups: number): boolean {
    if (this.cluster.config.durability === "os" && !this.canLoseDisk(node)) return false;
    this.crash(node, tail);
    if (this.cluster.config.durability === "os") this.losses.onDisk(node, "doubtful");
    this.cluster.losePower(node, groups);
    return true;
  }

  /** Ends a process and changes its disk in a way that no store survives at two nodes at once. */
  private replace(node: NodeId, kind: "empty" | "doubtful", act: () => void): boolean {
    if (!this.canLoseDisk(node)) return false;
    this.crash(node, "lost");
    this.losses.onDisk(node, kind, () => this.serves(node));
    act();
    return true;
  }

  private restoreCopy(node: NodeId, as: CopyKind): boolean {
    if (as === "snapshot" && (this.isCut || !areEqual(this.cluster))) return false;
    const isRestored = this.replace(node, "doubtful", () => this.cluster.disk(node).restore(as));
    if (isRestored && as === "snapshot") this.oldCopy = new OldCopy(this.cluster, node);
    return isRestored;
  }

  private get collectsSoon(): boolean {
    return this.cluster.config.limits.writeAgeMsMax < DEFAULT_LIMITS.writeAgeMsMax;
  }

  /**
   * Whether no data is lost with this node's disk: all nodes are ready and have their data,
   * and each key has more than one replica.
   */
  private canLoseDisk(node: NodeId): boolean {
    const { cluster } = this;
    const isReady = (id: NodeId) => {
      const { rebuilding, missesPromises } = cluster.member(id).describe();
      return rebuilding === 0 && !missesPromises;
    };
    const areReady = cluster.ids.every((id) => this.serves(id) && isReady(id));
    const haveTheirData = areReady && this.oldCopy?.isUnnoticed !== true;
    return haveTheirData && cluster.config.defaults.replication !== 1 && cluster.runs(node);
  }

  private pause(node: NodeId): boolean {
    if (this.paused.has(node)) return false;
    this.paused.set(node, this.cluster.clock.nowMs());
    this.cluster.network.pause(node);
    this.cluster.nodeClock(node).pause();
    return true;
  }

  private resume(node: NodeId): true {
    this.pausedMs.set(node, this.totalPausedMs(node));
    this.paused.delete(node);
    this.cluster.network.resume(node);
    this.cluster.nodeClock(node).resume();
    return true;
  }
}

/** Whether a fault only ends another one, or does no harm. */
function isHarmless(fault: Fault): boolean {
  switch (fault.kind) {
    case "heal":
    case "start":
    case "resume":
    case "copy":
      return true;
    case "weather":
      return JSON.stringify(fault.weather) === JSON.stringify(CALM);
    case "slow":
      return fault.factor === 1;
    case "disk":
      return fault.groups === 0;
    case "reads":
      return fault.failRate === 0;
    case "syncs":
      return fault.delayMs === 0;
    case "busy":
      return fault.msPerFrame === 0;
    default:
      return false;
  }
}

/**
 * A disk that was restored from an old snapshot, as long as it can do harm.
 *
 * Its node is ready as if it had lost nothing, until a peer tells it that it remembers more
 * (core/replica/hybrid-clock.ts). A peer that has started since, or was cut off before, remembers nothing and cannot tell.
 * Writes that this node acknowledged after the copy was made are then on one disk less than the cluster believes.
 */
class OldCopy {
  private readonly incarnationsBefore: number;
  /** Nodes that have been running since the snapshot was restored. */
  private readonly witnesses: Set<NodeId>;
  private hasCaughtUp = false;

  /** Must be called right after the snapshot was restored. */
  constructor(
    private readonly cluster: SimCluster,
    readonly node: NodeId,
  ) {
    this.incarnationsBefore = this.incarnationsNow;
    this.witnesses = new Set(cluster.ids.filter((id) => id !== node));
  }

  /** Whether the disk may lack records and its node does not know. */
  get isUnnoticed(): boolean {
    this.hasCaughtUp ||= this.isFoundOut || areEqual(this.cluster);
    return !this.hasCaughtUp;
  }

  /**
   * Whether this node is the only one that can still tell that the disk is an old copy. If others can, the node is
   * removed from the witnesses.
   */
  isLastWitness(node: NodeId): boolean {
    if (this.isFoundOut || !this.witnesses.has(node)) return false;
    return this.witnesses.size === 1 || !this.witnesses.delete(node);
  }

  /** Whether the store has started a new incarnation: then it is rebuilt before it is ready again. */
  private get isFoundOut(): boolean {
    return this.incarnationsNow > this.incarnationsBefore;
  }

  private get incarnationsNow(): number {
    return this.cluster.meter(this.node).sum("murmur_incarnations_total");
  }
}

type DamageFault = Extract<Fault, { readonly pick: number }>;

/**
 * Damages one stored record. Returns whether it did. `isQuiet`: no write is under way.
 *
 * A replica that lost a key does not know it, and makes its next update of the key from what other replicas have. So a
 * bit of an updated type's key is flipped only while all replicas are equal.
 */
function damageRecord(
  cluster: SimCluster,
  node: NodeId,
  { kind, pick }: DamageFault,
  isQuiet: boolean,
  { losses, flippedBack }: Faults,
): boolean {
  const disk = cluster.disk(node);
  const keys = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX);
  const key = keys[pick % Math.max(1, keys.length)];
  if (key === undefined) return false;
  const isUpdated = publicNameOf(bucketIn(key)) === DROP_BUCKETS[0] || !latticesOf(cluster.config)(bucketIn(key)).blind;
  if (kind === "flip-key" && isUpdated && !(isQuiet && areEqual(cluster))) return false;
  losses.onRecord(node, kind === "flip-key" ? "unnoticed" : "damaged", key);
  if (kind === "unreadable") disk.damage(key);
  else if (kind === "flip-key") disk.flipKey(key, pick);
  else if (isSoundRecord(key, disk.flip(key, pick))) flippedBack.add(node);
  return true;
}
