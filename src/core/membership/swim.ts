/**
 * SWIM's failure detector (Das, Gupta and Motivala 2002), with two extensions of Lifeguard (Dadgar, Phillips and Currey
 * 2018): local health (`Awareness`) and a suspicion time that others shorten (`suspicionTimeoutMs`).
 *
 * Each period a node pings a few others in random order, so that its load does not grow with the cluster. If one does
 * not ack, it is probed indirectly: a few helpers get a ping-req, and ping it too. If it responds to none of them, it
 * is suspected. A suspect that does not refute in time counts as dead for all nodes, until it announces a newer version
 * of itself.
 *
 * The number of open probes is limited to those that begin in one period. So a node that gets no responses in time
 * probes less often, like with Lifeguard's longer interval, and a node that gets them is never slowed down.
 */

import { shuffled } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import type { NodeId, World } from "../ports.js";
import { declaredDead, type MemberEntry, type MemberTable, SUSPECTERS_MAX, suspected } from "./member-table.js";
import { PING_TIMEOUT_SHARE } from "./reachability.js";

/**
 * Local health: how likely it is that this node itself is slow (Lifeguard 4.1).
 *
 * A counter from 0, healthy, to `awarenessFactorMax` rises with each sign that this node is slow, and falls with each
 * response in time. The node waits (1 + counter) times as long before it suspects another one.
 */
export class Awareness {
  private multiplier = 0;

  constructor(private readonly max: number) {}

  /** The local health multiplier of Lifeguard, from 0 (healthy) to the maximum. */
  get score(): number {
    return this.multiplier;
  }

  /** A probe of this node got its reply in time. */
  onAcked(): void {
    this.add(-1);
  }

  /** Counts signs that this node is slow: missed nacks, a suspicion of this node, a late tick. */
  onMissed(signs: number): void {
    this.add(signs);
  }

  /** A time to wait for others, made longer while this node seems slow. */
  scaleTimeout(waitMs: number): number {
    return waitMs * (1 + this.multiplier);
  }

  private add(signs: number): void {
    this.multiplier = Math.min(this.max, Math.max(0, this.multiplier + signs));
  }
}

interface SuspicionOptions {
  /** The number of members, including this node. */
  readonly members: number;
  readonly periodMs: number;
  /** Lifeguard's alpha, which scales the shortest suspicion timeout. */
  readonly factor: number;
  /** Lifeguard's beta: the longest suspicion timeout divided by the shortest. */
  readonly spread: number;
}

/**
 * How many confirmations make the suspicion timeout shortest (Lifeguard's K). The suspect and the first suspecter
 * cannot confirm, so small clusters expect fewer.
 */
export function confirmationsWanted(members: number): number {
  return Math.max(0, Math.min(SUSPECTERS_MAX - 1, members - 2));
}

/**
 * How long a suspect has to refute before it counts as dead, in milliseconds from the first suspicion (Lifeguard 4.2,
 * LHA-Suspicion).
 *
 * A single suspecter may itself be at fault, so the wait is long. Each other node that finds the suspect silent
 * shortens it, the first one most:
 *
 *     max(least, most - (most - least) * log(C + 1) / log(K + 1))
 *
 * with C confirmations of at most K, least = alpha * log10(n) periods, and most = beta * least. SWIM's fixed timeout is
 * beta = 1.
 */
export function suspicionTimeoutMs(options: SuspicionOptions, confirmations: number): number {
  const { members, periodMs, factor, spread } = options;
  const leastMs = factor * Math.max(1, Math.log10(members)) * periodMs;
  const mostMs = spread * leastMs;
  const wanted = confirmationsWanted(members);
  if (wanted === 0) return leastMs;
  return Math.max(leastMs, mostMs - ((mostMs - leastMs) * Math.log(confirmations + 1)) / Math.log(wanted + 1));
}

/** What Swim needs of its node. */
interface SwimHost {
  entryOf(node: NodeId): MemberEntry | undefined;
  /** Merges entries into the table of members. Returns whether anything is new. */
  merge(news: MemberTable): boolean;
  /** Pings `to`. `onEnd` is called once, with whether an ack (a pong) came in time. */
  ping(to: NodeId, timeoutMs: number, onEnd: (isAcked: boolean) => void): void;
  /**
   * Sends SWIM's ping-req: asks `helper` to ping `target`. `onReply` is called at most once, with true for an ack and
   * false for a nack.
   */
  sendPingRequest(helper: NodeId, target: NodeId, timeoutMs: number, onReply: (isReached: boolean) => void): void;
  /** Whether a node responded to this one lately. */
  hasAckedRecently(node: NodeId): boolean;
  isAlive(node: NodeId): boolean;
}

interface Probe {
  readonly node: NodeId;
  readonly sinceMs: number;
  readonly waitMs: number;
  helpers: number;
  /** How many helpers have sent neither an ack nor a nack. */
  missedNacks: number;
}

/** The share of the time for help after which a helper replies that it did not reach the node (Lifeguard 4.1: 80 %). */
const NACK_SHARE = 0.8;

export class Swim {
  private readonly awareness: Awareness;
  /** The members still to be probed in this round, the next one last. */
  private round: NodeId[] = [];
  private readonly probes = new Map<NodeId, Probe>();
  /** The time at which the present suspicion of each suspect began. */
  private readonly suspicions = new Map<NodeId, number>();
  private suspicionOptions: SuspicionOptions;
  private nextProbesMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    private readonly self: NodeId,
    private readonly others: readonly NodeId[],
    private readonly host: SwimHost,
  ) {
    const { suspicionFactor: factor, suspicionSpreadFactor: spread, pingIntervalMs: periodMs } = limits;
    this.suspicionOptions = { members: others.length + 1, periodMs, factor, spread };
    this.awareness = new Awareness(limits.awarenessFactorMax);
  }

  /** Probes the members that are due, and declares suspects dead whose time is up. */
  tick(nowMs: number): void {
    for (const [node, sinceMs] of this.suspicions) this.considerDead(node, nowMs - sinceMs);
    if (nowMs < this.nextProbesMs) return;
    this.nextProbesMs = nowMs + this.limits.pingIntervalMs;
    this.beginProbes(nowMs);
  }

  /**
   * The tick came late by `pausedMs`. During that time this node could not hear a refutation, so suspects get more time.
   */
  onPaused(pausedMs: number): void {
    this.awareness.onMissed(1);
    const nowMs = this.world.clock.nowMs();
    for (const [node, sinceMs] of this.suspicions) this.suspicions.set(node, Math.min(nowMs, sinceMs + pausedMs));
  }

  /** Called when members have come or gone. */
  onMembersChanged(): void {
    this.suspicionOptions = { ...this.suspicionOptions, members: this.others.length + 1 };
    this.round = [];
    for (const node of this.suspicions.keys()) if (!this.others.includes(node)) this.suspicions.delete(node);
  }

  /** Called when others suspect this node, which is a sign that it is slow. */
  onSuspected(): void {
    this.awareness.onMissed(1);
  }

  /** Called when the entry of another member has changed. */
  onEntryChanged(node: NodeId, before: MemberEntry | undefined, after: MemberEntry): void {
    if (after.status !== "suspect") this.suspicions.delete(node);
    else if (before?.status !== "suspect" || before.version !== after.version)
      this.suspicions.set(node, this.world.clock.nowMs());
  }

  private beginProbes(nowMs: number): void {
    for (let looked = 0; looked < this.others.length; looked++) {
      if (this.probes.size >= this.limits.probedPeersMax) return;
      const node = this.nextInRound();
      const status = this.host.entryOf(node)?.status;
      // Unknown and dead members are pinged by `Reachability`, less often. But a dead one that this node still reaches
      // is probed.
      const isProbed = status === "dead" ? this.host.isAlive(node) : status !== undefined;
      if (isProbed && !this.probes.has(node)) this.beginProbe(node, nowMs);
    }
  }

  /**
   * The next member to probe. Each is probed once a round, in random order, so that none waits longer than two
   * rounds for its probe (SWIM 4.3).
   */
  private nextInRound(): NodeId {
    if (this.round.length === 0) this.round = shuffled(this.world.random, this.others);
    return this.round.pop() as NodeId;
  }

  private beginProbe(node: NodeId, sinceMs: number): void {
    const { clock, meter } = this.world;
    const waitMs = this.awareness.scaleTimeout(this.limits.pingIntervalMs);
    const probe: Probe = { node, sinceMs, waitMs, helpers: 0, missedNacks: 0 };
    this.probes.set(node, probe);
    const onReached = (isIndirect: boolean): void => {
      if (!this.probes.delete(node)) return;
      cancelIndirectProbe();
      cancelEnd();
      this.awareness.onAcked();
      if (isIndirect) meter.count("murmur_indirect_probes_helped_total");
    };
    const isOpen = () => this.probes.get(node) === probe;
    const cancelIndirectProbe = clock.after(waitMs * PING_TIMEOUT_SHARE, () => {
      this.probeIndirectly(probe, () => isOpen() && onReached(true));
    });
    const cancelEnd = clock.after(waitMs, () => this.onProbeTimeout(probe));
    this.host.ping(node, waitMs, (isAcked) => isAcked && isOpen() && onReached(false));
  }

  private probeIndirectly(probe: Probe, onReached: () => void): void {
    const candidates = this.others.filter((node) => node !== probe.node && this.host.isAlive(node));
    const helpers = shuffled(this.world.random, candidates).slice(0, this.limits.helpingPeersMax);
    probe.helpers = helpers.length;
    probe.missedNacks = helpers.length;
    const timeoutMs = probe.waitMs * (1 - PING_TIMEOUT_SHARE) * NACK_SHARE;
    for (const helper of helpers) {
      this.host.sendPingRequest(helper, probe.node, timeoutMs, (isReached) => {
        probe.missedNacks--;
        if (isReached) onReached();
      });
    }
  }

  private onProbeTimeout({ node, sinceMs, waitMs, helpers, missedNacks }: Probe): void {
    this.probes.delete(node);
    // Missed nacks are a sign that this node is slow. Without any helper, it may be too.
    this.awareness.onMissed(helpers === 0 ? 1 : missedNacks);
    // If this timer came late, the response may have been missed: no suspicion.
    if (this.world.clock.nowMs() - sinceMs > waitMs + this.limits.pingIntervalMs) return;
    const entry = this.host.entryOf(node);
    if (entry === undefined || !this.host.merge(new Map([[node, suspected(entry, this.self)]]))) return;
    this.world.meter.count("murmur_suspicions_total");
    this.world.log.info(`${node} is suspected to be down: it answers neither this node nor its helpers`, {
      peer: node,
    });
  }

  private considerDead(node: NodeId, suspectedForMs: number): void {
    const entry = this.host.entryOf(node) as MemberEntry;
    if (suspectedForMs < suspicionTimeoutMs(this.suspicionOptions, entry.suspecters.length - 1)) return;
    // A node that responds to this one is alive, whatever the table says. It reads that in the next ping, and refutes
    // it.
    if (this.host.hasAckedRecently(node)) return;
    this.world.meter.count("murmur_members_dead_total");
    this.world.log.warn(`${node} counts as dead: it has not answered any node since it was suspected`, { peer: node });
    this.host.merge(new Map([[node, declaredDead(entry)]]));
  }
}
