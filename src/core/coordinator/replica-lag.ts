/**
 * Replica lag: which nodes are far behind their neighbours, this one included, by the rule of util/lag.ts.
 *
 * A read can ask a second replica when the first is late (replica-latency.ts). A change cannot, because it might count
 * twice. So the replica that makes or proposes a change must be chosen well before it is asked.
 *
 * No probes are needed for that. All replicas get every state, so their acknowledgements time their disks. The pings of
 * membership time the path to a node, also for a coordinator that sends no states itself.
 */

import { LAG_MS_MIN, lags } from "../../util/lag.js";
import type { Limits } from "../config/limits.js";
import type { Clock, NodeId } from "../ports.js";
import type { Reply, Request } from "../rpc/messages.js";
import type { SentCall } from "../rpc/rpc.js";
import { quorumOf } from "./quorum.js";

/** A node *limps* once its lag has lasted so long. A mere pause is cheaper than two rival proposers for a key. */
const LASTING_MS = 400;
/** For how long a lasting lag is believed without news. That spans the time in which a breaker lets nothing through. */
const BELIEVED_MS = 6000;
/** How long a comparison of the nodes is reused. */
const COMPARISON_LIFE_MS = 10;

/** How long one node takes for one kind of request. */
class Timing {
  /** The last request that has ended: when it was sent, and how long it took. */
  sentMs = Number.NEGATIVE_INFINITY;
  tookMs = 0;
  /** When the first request since that end was sent; infinite if none was. */
  awaitedSinceMs = Number.POSITIVE_INFINITY;
  /** When the first of the requests was sent that have timed out in a row; infinite after a response. */
  lostSinceMs = Number.POSITIVE_INFINITY;
  /** Since when each comparison has found the node lagging; undefined while it does not lag. */
  lagsSinceMs: number | undefined = undefined;

  msAt(nowMs: number): number {
    return Math.max(this.tookMs, nowMs - this.awaitedSinceMs);
  }

  hasLasted(nowMs: number): boolean {
    if (this.lagsSinceMs === undefined) return false;
    const seenAtMs = nowMs - this.awaitedSinceMs > this.tookMs ? nowMs : this.sentMs + this.tookMs;
    return seenAtMs - this.lagsSinceMs >= LASTING_MS && nowMs - seenAtMs < BELIEVED_MS;
  }
}

type Timings = Map<NodeId, Timing>;

interface ReplicaLagDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly limits: Pick<Limits, "peerSilenceMsMax">;
  readonly ring: { datacenterOf(node: NodeId): string };
  readonly isAlive: (node: NodeId) => boolean;
}

export class ReplicaLag {
  private readonly writes: Timings = new Map();
  private readonly pings: Timings = new Map();
  private comparedMs = Number.NEGATIVE_INFINITY;
  /** Whether the last comparison has found a lag. If not, a read looks nothing up. */
  private hasFoundLag = false;

  constructor(private readonly deps: ReplicaLagDeps) {}

  onSent({ to, request, sentMs }: SentCall): void {
    if (!isTimedWrite(request)) return;
    const timing = timingIn(this.writes, to);
    if (sentMs < timing.awaitedSinceMs) timing.awaitedSinceMs = sentMs;
  }

  /** `reply` is undefined after a timeout. */
  onEnded({ to, request, sentMs }: SentCall, reply: Reply | undefined, nowMs: number): void {
    const isPong = reply?.kind === "pong";
    if (!isPong && !isTimedWrite(request)) return;
    const timing = timingIn(isPong ? this.pings : this.writes, to);
    if (sentMs === timing.awaitedSinceMs) timing.awaitedSinceMs = Number.POSITIVE_INFINITY;
    // A later request has overtaken this one, which was lost, or large, or went through a late relay.
    if (sentMs < timing.sentMs) return;

    if (reply === undefined) {
      timing.lostSinceMs = Math.min(timing.lostSinceMs, sentMs);
      // A short timeout does not show that the node has become quicker.
      if (nowMs - sentMs <= LAG_MS_MIN) return;
    } else if (isPong || neededDisk(reply)) {
      timing.awaitedSinceMs = Number.POSITIVE_INFINITY;
      timing.lostSinceMs = Number.POSITIVE_INFINITY;
    } else return;

    timing.sentMs = sentMs;
    timing.tookMs = nowMs - sentMs;
    if (timing.tookMs > LAG_MS_MIN) this.compare(nowMs);
    else timing.lagsSinceMs = undefined;
  }

  /** The peer is up again. What it left without a response before says nothing about it now. */
  onUp(peer: NodeId, nowMs: number): void {
    for (const timings of [this.writes, this.pings]) {
      timings.delete(peer);
      timingIn(timings, peer).sentMs = nowMs;
    }
  }

  /** Whether a node would keep a write waiting. */
  lags(node: NodeId): boolean {
    this.compare(this.deps.clock.nowMs());
    return this.writes.get(node)?.lagsSinceMs !== undefined || this.hangs(node);
  }

  /** Whether writes have timed out at a node, and it has stored none for as long as makes a silent node count as down. */
  hangs(node: NodeId): boolean {
    const timing = this.writes.get(node);
    if (timing === undefined) return false;
    return timing.sentMs + timing.tookMs - timing.lostSinceMs >= this.deps.limits.peerSilenceMsMax;
  }

  /** Whether a node lags with its writes or with its pings, however briefly. */
  isSuspect(node: NodeId): boolean {
    return this.lags(node) || this.pings.get(node)?.lagsSinceMs !== undefined;
  }

  /** Whether a node has lagged for a while, with its writes or with its pings. */
  limps(node: NodeId, nowMs: number): boolean {
    return this.hasFoundLag && (this.writes.get(node)?.hasLasted(nowMs) === true || this.isLate(node));
  }

  /** Those of the nodes that requests go around for more than a moment, although they are up. */
  laggingAmong(nodes: readonly NodeId[]): NodeId[] {
    const nowMs = this.deps.clock.nowMs();
    this.compare(nowMs);
    return nodes.filter((node) => this.deps.isAlive(node) && (this.limps(node, nowMs) || this.hangs(node)));
  }

  /** Whether all peers in this datacenter respond late, which is how a node sees that its own messages are delayed. */
  areAllLateIn(datacenter: string): boolean {
    let count = 0;
    for (const [node, { tookMs }] of this.pings) {
      if (this.deps.ring.datacenterOf(node) !== datacenter || !this.deps.isAlive(node)) continue;
      if (tookMs <= LAG_MS_MIN) return false;
      count++;
    }
    return count > 0;
  }

  /** Whether a node has been late for a while even with replies that need no disk. */
  isLate(node: NodeId): boolean {
    const timing = this.pings.get(node);
    return timing?.lagsSinceMs !== undefined && timing.hasLasted(this.deps.clock.nowMs());
  }

  /**
   * The order in which these replicas, of `replicationFactor`, should propose. All coordinators should come to the same
   * order, so only a lasting lag changes it, and only if the others can decide without the lagging ones.
   */
  proposersInOrder(nodes: NodeId[], replicationFactor: number): NodeId[] {
    const nowMs = this.deps.clock.nowMs();
    this.compare(nowMs);
    const keepsUp = (node: NodeId): boolean => !this.limps(node, nowMs);
    if (nodes.every(keepsUp) || nodes.filter(keepsUp).length < quorumOf(replicationFactor)) return nodes;
    return withLast(nodes, (node) => !keepsUp(node));
  }

  private compare(nowMs: number): void {
    if (nowMs < this.comparedMs + COMPARISON_LIFE_MS) return;
    this.comparedMs = nowMs;
    this.hasFoundLag = false;
    this.compareAmong(this.writes, nowMs);
    this.compareAmong(this.pings, nowMs);
  }

  /** Compares each node with those of its own datacenter, because distance is no lag. */
  private compareAmong(timings: Timings, nowMs: number): void {
    const { ring, isAlive } = this.deps;
    const groups = new Map<string, number[]>();
    for (const [node, timing] of timings) {
      const isMeasured = timing.msAt(nowMs) > 0;
      if (isMeasured && isAlive(node)) groups.getOrInsert(ring.datacenterOf(node), []).push(timing.msAt(nowMs));
    }

    for (const [node, timing] of timings) {
      if (lags(timing.msAt(nowMs), groups.get(ring.datacenterOf(node)) ?? [])) timing.lagsSinceMs ??= nowMs;
      else timing.lagsSinceMs = undefined;
      this.hasFoundLag ||= timing.lagsSinceMs !== undefined;
    }
  }
}

/** The same nodes in the same order, except that some come last. */
export function withLast(nodes: readonly NodeId[], isLast: (node: NodeId) => boolean): NodeId[] {
  const last = nodes.filter(isLast);
  return [...nodes.filter((node) => !last.includes(node)), ...last];
}

/** Whether the reply to a write has waited for the disk. A node whose disk hangs still refuses quickly. */
export function neededDisk(reply: Reply): boolean {
  switch (reply.kind) {
    case "merge-reply":
    case "update-reply":
      return reply.results.some(isStored);
    case "agreement-reply":
      return reply.responses.some(isStored);
    case "keep-hint-reply":
      return reply.kept.includes(true);
    default:
      return false;
  }
}

function isStored({ status }: { readonly status: string }): boolean {
  return status === "ok" || status === "superseded" || status === "updated" || status === "answered";
}

/** The batches of hints and syncs are left out, because they are large and go to one replica alone. */
function isTimedWrite(request: Request): boolean {
  const { kind } = request;
  if (kind === "merge") return request.cause === "write" || request.cause === "read-repair";
  return kind === "accept" || kind === "update";
}

function timingIn(timings: Timings, node: NodeId): Timing {
  const known = timings.get(node);
  if (known !== undefined) return known;
  const timing = new Timing();
  timings.set(node, timing);
  return timing;
}
