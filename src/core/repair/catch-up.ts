/**
 * The catch-up after a cut between datacenters, in which each record should cross once, and not once for each replica.
 *
 * When peers in another datacenter have come back, the records of a partition cross only between its *gateways*: the
 * first replica of each datacenter that is up. The other replicas get them from their gateway, by anti-entropy or when
 * they are offered a hint (far-hints.ts).
 *
 * A node ends its catch-up a while after it has completed a sync with each of those peers. Then all replicas sync with
 * each other again, so a gateway that cannot store its records only delays the others.
 */

import type { Limits } from "../config/limits.js";
import type { Clock, NodeId } from "../ports.js";
import type { PartitionSet, Ring } from "../ring/ring.js";
import { partitionsWhere } from "./sync-scope.js";

interface CatchUpDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly limits: Pick<Limits, "syncIntervalMs" | "pingIntervalMs">;
  readonly ring: Ring;
  readonly isAlive: (node: NodeId) => boolean;
}

/** A catch-up lasts for at most so many intervals of anti-entropy, which are ten minutes by default. */
const INTERVALS_MAX = 300;
/** After this node's syncs, the other gateways and their neighbours get as much time again, and at least this many intervals. */
const AFTER_SYNCS_INTERVALS_MIN = 2;
/** A record may need three syncs in a row. So for this many intervals, a node syncs with all its peers in each. */
const EAGER_INTERVALS = 5;
/** The nodes of a datacenter are seen to come back one by one, within so many intervals of pings. */
const RETURN_PINGS = 4;

export class CatchUp {
  /** When each far peer has last come back. Its first response since this node's start is no return. */
  private readonly returnedAtMs = new Map<NodeId, number>();
  /** The peers of the present catch-up, and those of them with which no sync has been completed yet. */
  private readonly returned = new Set<NodeId>();
  private readonly unsynced = new Set<NodeId>();
  private lastReturnMs = Number.NEGATIVE_INFINITY;
  private untilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: CatchUpDeps) {}

  onUp(peer: NodeId): void {
    const { ring, clock, limits } = this.deps;
    if (ring.datacenterOf(peer) === ring.datacenterOf(ring.self)) return;
    if (!this.returnedAtMs.has(peer)) return void this.returnedAtMs.set(peer, Number.NEGATIVE_INFINITY);

    const nowMs = clock.nowMs();
    if (nowMs >= this.untilMs) this.returned.clear();
    this.returnedAtMs.set(peer, nowMs);
    this.returned.add(peer);
    this.unsynced.add(peer);
    this.lastReturnMs = nowMs;
    this.untilMs = nowMs + INTERVALS_MAX * limits.syncIntervalMs;
  }

  /** A routine sync that this node has led is complete. */
  onSynced(peer: NodeId): void {
    const { clock, limits, isAlive } = this.deps;
    this.unsynced.delete(peer);
    if (this.unsynced.values().some((other) => this.returned.has(other) && isAlive(other))) return;
    const nowMs = clock.nowMs();
    const furtherMs = Math.max(nowMs - this.lastReturnMs, AFTER_SYNCS_INTERVALS_MIN * limits.syncIntervalMs);
    this.untilMs = Math.min(this.untilMs, nowMs + furtherMs);
  }

  get isEager(): boolean {
    return this.deps.clock.nowMs() - this.lastReturnMs < EAGER_INTERVALS * this.deps.limits.syncIntervalMs;
  }

  /** The time since a far peer has come back. It is infinite for any other peer. */
  msSinceReturnOf(peer: NodeId): number {
    return this.deps.clock.nowMs() - (this.returnedAtMs.get(peer) ?? Number.NEGATIVE_INFINITY);
  }

  /** Whether a peer should get the records of a partition from its gateway, and not from this node. */
  isBehindGateway(peer: NodeId, placement: number, partition: number): boolean {
    if (!this.isRunningWith(peer)) return false;
    const areOthersComing = this.msSinceReturnOf(peer) < RETURN_PINGS * this.deps.limits.pingIntervalMs;
    return !this.isGateway(peer, placement, partition, areOthersComing);
  }

  /** Those of the partitions whose records this node exchanges with a peer now. */
  narrowed(peer: NodeId, wanted: PartitionSet): PartitionSet {
    if (!this.isRunningWith(peer)) return wanted;
    const { ring } = this.deps;
    return partitionsWhere(
      ring,
      (placement, partition) =>
        wanted.byPlacement[placement]?.has(partition) === true &&
        this.isGateway(ring.self, placement, partition, false) &&
        !this.isBehindGateway(peer, placement, partition),
    );
  }

  private isRunningWith(peer: NodeId): boolean {
    const { ring, clock } = this.deps;
    return this.returned.has(peer) && clock.nowMs() < this.untilMs && ring.phase === "stable";
  }

  private isGateway(node: NodeId, placement: number, partition: number, countsAll: boolean): boolean {
    const { ring, isAlive } = this.deps;
    const datacenter = ring.datacenterOf(node);
    const mayBeGateway = (replica: NodeId) =>
      replica === node || (ring.datacenterOf(replica) === datacenter && (countsAll || isAlive(replica)));
    return ring.replicasOf(placement, partition).find(mayBeGateway) === node;
  }
}
