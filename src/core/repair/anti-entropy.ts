/**
 * Anti-entropy: the background sync between the replicas of the same partitions (Dynamo 4.7).
 *
 * Every `syncIntervalMs` a node compares its records with the next few peers that share partitions with it
 * (rotation.ts), and at once with a peer that comes back. So a node that was down, or lost its disk, catches up even on
 * keys that no client reads. A rebuilding node compares with all peers each time, and so becomes ready.
 *
 * Comparing is cheap and always allowed. Records move between two nodes at a time: a node that already exchanges
 * records replies `busy` to the others, and they try again soon. So a node that was down gets each record once, not
 * from every peer. A node leads an exchange only when it is free itself: otherwise all would wait for one another. Only
 * an empty disk takes records from several peers at once (fill.ts). After a cut between datacenters, only some replicas
 * exchange records across it (catch-up.ts).
 */

import { equalBytes } from "../../util/bytes.js";
import { jitter, shuffled } from "../../util/seeded-random.js";
import type { Cancel, NodeId } from "../ports.js";
import type { PartitionSet } from "../ring/ring.js";
import type { Refused, Reply, RequestOf, SyncShared, SyncSharedReply } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import type { CatchUp } from "./catch-up.js";
import { DatacenterLag } from "./datacenter-lag.js";
import { type SessionEnd, type SessionOrder, type SessionReport, SyncSession } from "./exchange.js";
import { BlockResponses } from "./exchange-responses.js";
import { serveFetch } from "./fetch-response.js";
import { Fill, SOURCES_MAX } from "./fill.js";
import { serveRecent } from "./recent-sync.js";
import { PEERS_PER_INTERVAL, Rotation } from "./rotation.js";
import { serveSpan } from "./span-response.js";
import { isAtSameVersion, partitionsIn } from "./sync-scope.js";

const INTERVAL_SPREAD = 0.2;
const RETRY_SPREAD = 0.8;
const NOT_READY: Refused = { kind: "refused", reason: "not-ready" };
const BUSY: Refused = { kind: "refused", reason: "busy" };

/** The peer that this node exchanges records with. */
interface Exchange {
  readonly peer: NodeId;
  /** This node leads, until its session ends. Otherwise the peer leads, as long as its requests come. */
  readonly isOurs: boolean;
  /** This node leads, and goes on if the peer begins an exchange with it too. */
  readonly hasPrecedence?: boolean;
  untilMs: number;
}

interface QueuedOrder extends SessionOrder {
  readonly onEnd: (end: SessionEnd, report: SessionReport) => void;
}

export class AntiEntropy {
  readonly datacenterLag: DatacenterLag;
  /** Peers to sync with. */
  private readonly waiting = new Set<NodeId>();
  /** Peers that were busy; they are tried again soon. */
  private readonly postponed = new Set<NodeId>();
  /** Peers whose session broke off. They do not wait for their place in the rotation. */
  private readonly unfinished = new Set<NodeId>();
  private readonly rotation = new Rotation();
  private readonly orders: QueuedOrder[] = [];
  /** The running sessions by peer, the earliest first. There is more than one only while an empty disk is filled. */
  private readonly running = new Map<NodeId, SyncSession>();
  private readonly fill: Fill;
  private exchange: Exchange | undefined;
  private cancelTick: Cancel | undefined;
  /** The number of rebuilding partitions at the last tick. */
  private rebuilding = 0;
  /** The time between two ticks while partitions are rebuilding. */
  private rebuildIntervalMs = 0;
  /**
   * The number of pending commits that may hold writes of an earlier step. Sums count only durable records, so no peer
   * gets a reply meanwhile.
   */
  private barriers = 0;
  private isStopped = false;

  constructor(
    private readonly deps: SyncDeps,
    private readonly others: readonly NodeId[],
    private readonly catchUp: Pick<CatchUp, "narrowed" | "isEager" | "onSynced">,
  ) {
    this.fill = new Fill(deps, others);
    this.datacenterLag = new DatacenterLag(deps);
  }

  /** Syncs with peers, now and at intervals. */
  start(): void {
    this.tick();
  }

  private tick(): void {
    this.datacenterLag.tick();
    if (this.deps.readiness.rebuilding > 0 || this.catchUp.isEager) this.wakeAll();
    else this.wakeDue();
    const { syncIntervalMs, syncRetryMs } = this.deps.limits;
    const { rebuilding } = this.deps.readiness;
    // A rebuilding node syncs again soon, as its peers may have become ready meanwhile; without progress it waits ever
    // longer.
    this.rebuildIntervalMs =
      rebuilding === this.rebuilding ? Math.min(2 * this.rebuildIntervalMs, syncIntervalMs) : syncRetryMs;
    this.rebuilding = rebuilding;
    const intervalMs = rebuilding > 0 ? this.rebuildIntervalMs : syncIntervalMs;
    this.cancelTick = this.deps.clock.after(jitter(this.deps.random, intervalMs, INTERVAL_SPREAD), () => this.tick());
  }

  /** The topology has changed. A node that lacks partitions in the new one syncs at once. */
  onTopology(): void {
    this.barriers++;
    this.deps.storage.commit([], () => this.barriers--);
    if (this.cancelTick === undefined || this.isStopped || this.deps.readiness.rebuilding === 0) return;
    this.cancelTick();
    this.rebuilding = 0;
    this.tick();
  }

  wakeAll(): void {
    for (const node of shuffled(this.deps.random, this.others)) this.wake(node);
  }

  /** Peers that share no partition get the places that are left, and at least one, for the news of disks. */
  private wakeDue(): void {
    const { ring, random } = this.deps;
    const peers = shuffled(random, this.others);
    const shares = (peer: NodeId) => ring.sharedWith(peer).all.length > 0;
    const sharing = this.rotation.next(peers.filter(shares), PEERS_PER_INTERVAL);
    const strangers = peers.filter((peer) => !shares(peer));
    const due = [...sharing, ...this.rotation.next(strangers, Math.max(1, PEERS_PER_INTERVAL - sharing.length))];
    for (const peer of peers) if (this.unfinished.delete(peer) || due.includes(peer)) this.wake(peer);
  }

  stop(): void {
    this.isStopped = true;
    this.cancelTick?.();
    this.waiting.clear();
    this.orders.length = 0;
    for (const session of this.running.values()) session.abandon();
  }

  /** Syncs with this peer as soon as the running session is over. */
  wake(node: NodeId): void {
    this.waiting.add(node);
    this.next();
  }

  /** Queues one session, and reports its result; see repair.ts. */
  run(order: SessionOrder, onEnd: (end: SessionEnd, report: SessionReport) => void): void {
    this.orders.push({ ...order, onEnd });
    this.next();
  }

  /** The report of the running session, if it is with this peer. */
  report(peer: NodeId): SessionReport | undefined {
    return this.running.get(peer)?.report();
  }

  onRequest(
    from: NodeId,
    request: RequestOf<"sync-shared" | "sync-blocks" | "sync-span" | "sync-fetch" | "sync-recent">,
    reply: (reply: Reply) => void,
  ): void {
    if (request.kind === "sync-shared") return reply(this.onShared(from, request));
    if (!this.deps.merkle.isBuilt) return reply(NOT_READY);
    // In a long transfer the peer reads or stores many records between two requests, and is worth waiting for.
    const { syncLeaseMs, syncDeadlineMs } = this.deps.limits;
    const leaseMs = request.kind === "sync-blocks" ? syncLeaseMs : Math.max(syncLeaseMs, syncDeadlineMs);
    if (!isAtSameVersion(this.deps.ring, request.scope) || !this.serve(from, leaseMs)) return reply(BUSY);
    if (request.kind === "sync-fetch") serveFetch(this.deps, request, reply);
    else if (request.kind === "sync-span") serveSpan(this.deps, from, request, reply);
    else if (request.kind === "sync-recent") reply(serveRecent(this.deps, from, request));
    else new BlockResponses(this.deps, from, request, reply).start();
  }

  private onShared(from: NodeId, request: SyncShared): SyncSharedReply | Refused {
    const { diskNews, merkle, readiness, ring } = this.deps;
    diskNews.hear(from, request.disk);
    if (!merkle.isBuilt) return NOT_READY;
    const same = equalBytes(merkle.digestOf(partitionsIn(ring, from, request.scope).byPlacement), request.digest);
    // A peer that begins a new comparison has ended the exchange that it led.
    if (this.exchange?.peer === from && !this.exchange.isOurs) this.exchange = undefined;
    if (!isAtSameVersion(ring, request.scope) || this.barriers > 0) return BUSY;
    const readyPartitions = readiness.bitmaps();
    const disk = diskNews.newsFor(from);
    return { kind: "sync-shared-reply", same, readyPartitions, disk, horizonUs: disk && diskNews.horizonUs };
  }

  private next(): void {
    const { running, fill } = this;
    if (this.isStopped || !this.deps.merkle.isBuilt) return;
    const isFilling = running.size > 0;
    if (isFilling && (running.size > fill.shares.size || running.size >= SOURCES_MAX || this.orders.length > 0)) return;
    const order = this.orders.shift();
    if (order !== undefined) return this.begin(order, order.onEnd);
    for (const peer of this.waiting) {
      if (isFilling && (running.has(peer) || fill.openAt(peer).length === 0)) continue;
      this.waiting.delete(peer);
      if (!this.deps.isAlive(peer)) continue;
      const movesYoung = this.datacenterLag.needsYoungRecords(peer);
      return this.begin({ peer, isCheck: false, bucket: undefined, isRoutine: true, movesYoung }, (end) => {
        if (end === "complete") this.catchUp.onSynced(peer);
        if (end === "busy") this.retry(peer);
        if (end === "broken") this.unfinished.add(peer);
      });
    }
  }

  private begin(order: SessionOrder, onEnd: QueuedOrder["onEnd"]): void {
    const { clock, log, meter } = this.deps;
    const [startedMs, startedWallMs] = [clock.nowMs(), clock.wallMs()];
    const { peer } = order;
    const session: SyncSession = new SyncSession(this.deps, order, {
      beginExchange: (wanted, readyPartitions) => this.beginExchange(order, wanted, readyPartitions),
      isExtra: () => this.running.keys().next().value !== peer,
      onEnd: (end, report) => {
        this.running.delete(peer);
        this.datacenterLag.onSyncEnded(peer, startedWallMs, session.proofAfter(end), end === "broken");
        // The peer may have another share, and the rest has to be compared.
        if (this.fill.end(peer, end === "complete") && end === "complete") this.waiting.add(peer);
        if (this.exchange?.isOurs === true) this.release(peer, end);
        meter.count("murmur_syncs_total", { end });
        log.debug?.("an anti-entropy session ended", {
          peer,
          end,
          ...report,
          durationMs: Math.round(clock.nowMs() - startedMs),
        });
        onEnd(end, report);
        this.next();
      },
    });
    this.running.set(peer, session);
    session.start();
  }

  private beginExchange(
    { peer, isRoutine }: SessionOrder,
    wanted: PartitionSet,
    readyPartitions: readonly Uint8Array[],
  ): PartitionSet | undefined {
    const isFilling = this.fill.shares.size > 0;
    if (!isFilling && !this.lead(peer, readyPartitions.length > 0)) return undefined;
    const share = isRoutine === true ? this.fill.take(peer, readyPartitions) : undefined;
    // A node that rebuilds gets ready only by syncs that leave nothing out.
    const areBothReady = readyPartitions.length === 0 && this.deps.readiness.rebuilding === 0;
    const usual = isRoutine === true && areBothReady ? this.catchUp.narrowed(peer, wanted) : wanted;
    if (share === undefined) return isFilling ? undefined : usual;
    // The sessions of a fill hold the exchange together, and give way to no peer.
    this.exchange = { peer, isOurs: true, hasPrecedence: true, untilMs: Number.POSITIVE_INFINITY };
    this.next();
    return share;
  }

  /**
   * Tries a busy peer again soon. The delay is random, so that two nodes that blocked each other do not do so again.
   */
  private retry(peer: NodeId): void {
    if (this.postponed.has(peer)) return;
    this.postponed.add(peer);
    const { clock, random, limits } = this.deps;
    clock.after(jitter(random, limits.syncRetryMs, RETRY_SPREAD), () => {
      this.postponed.delete(peer);
      if (!this.isStopped) this.wake(peer);
    });
  }

  /**
   * Begins an exchange that this node leads, if it may. If two nodes begin with each other, the lower id has precedence.
   *
   * A ready node has none over a rebuilding one, which becomes ready only by the exchanges that it leads itself. If
   * neither has precedence, both exchanges go on.
   */
  private lead(peer: NodeId, isPeerRebuilding: boolean): boolean {
    const { exchange } = this;
    const { ring, readiness } = this.deps;
    const hasPrecedence = ring.self < peer && !(isPeerRebuilding && readiness.rebuilding === 0);
    const isFree = exchange === undefined || this.isOver(exchange);
    if (!isFree && !(exchange.peer === peer && hasPrecedence)) return false;
    this.exchange = { peer, isOurs: true, hasPrecedence, untilMs: Number.POSITIVE_INFINITY };
    return true;
  }

  /** Ends an exchange that this node led. A new comparison frees the peer at once, before its lease is over. */
  private release(peer: NodeId, end: SessionEnd): void {
    const { rpc, merkle, limits } = this.deps;
    if (this.fill.shares.size === 0) this.exchange = undefined;
    if (end !== "complete") return;
    rpc.call(peer, { kind: "sync-shared", digest: merkle.digestWith(peer) }, limits.syncDeadlineMs, () => {});
  }

  /** Joins or continues an exchange that a peer leads. Returns false if this node is busy. */
  private serve(peer: NodeId, leaseMs: number): boolean {
    const { exchange } = this;
    const untilMs = this.deps.clock.nowMs() + leaseMs;
    const isFree = exchange === undefined || this.isOver(exchange);
    if (!isFree && (exchange.peer !== peer || exchange.hasPrecedence === true)) return false;
    // This node's own session with that peer, if there is one, ends as busy if the peer has precedence.
    this.exchange = { peer, isOurs: false, untilMs };
    return true;
  }

  private isOver({ untilMs }: Exchange): boolean {
    return this.deps.clock.nowMs() > untilMs;
  }
}
