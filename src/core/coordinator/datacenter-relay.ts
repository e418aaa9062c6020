/**
 * Relays: a write crosses to another datacenter once, not once for each replica there. For example, if the replicas
 * there are n4, n5 and n6:
 *
 *   without a relay   n1 -> n4   n1 -> n5   n1 -> n6
 *   with a relay      n1 -> n4   n4 -> n5   n4 -> n6
 *
 * Traffic between datacenters is slow and costs money. So a write for several replicas in another datacenter is one
 * message to one of them, the relay. It stores the write and forwards it to the others (as Cassandra does). Each
 * replica replies to the coordinator directly: a relay's response counts for itself only.
 *
 * A bad relay must not make a write fail. A replica with a late response is sent the write directly, and at once if the
 * relay refused; to merge a write twice does no harm. A relay that was silent, or did not forward, is not chosen for a
 * while, nor is one that limps. If no relay is up, all replicas are asked directly.
 */

import { Quantiles } from "../../util/quantile.js";
import { RequestTime } from "../../util/request-time.js";
import { below, type Random } from "../../util/seeded-random.js";
import { TokenBucket } from "../../util/token-bucket.js";
import type { Limits } from "../config/limits.js";
import type { Cancel, Clock, Meter, NodeId } from "../ports.js";
import type { Entry, Merge, MergeReply, Refused, Request } from "../rpc/messages.js";
import type { Rpc, RpcCall } from "../rpc/rpc.js";
import type { ReplicaLag } from "./replica-lag.js";

type Reply = MergeReply | Refused | undefined;

/** The write for one replica. */
interface TrackedCall {
  readonly to: NodeId;
  readonly merge: Merge;
  readonly timeoutMs: number;
  /** Gets the replica's reply, exactly once. */
  readonly onReply: (reply: Reply) => void;
}

interface RelayedWriteHost {
  readonly clock: Clock;
  readonly meter: Meter;
  readonly rpc: Pick<Rpc, "call" | "callThrough">;
  /** How long responses take. */
  readonly quantiles: Quantiles;
  /** Pays for writes that are sent to a replica twice. */
  readonly budget: Pick<TokenBucket, "spend">;
  /** Keeps this relay from being chosen for a while. */
  readonly avoidRelay: () => void;
  /** Called when the relay has stored a write. */
  readonly onRelayed: (wasLate: boolean) => void;
}

interface Delivery {
  readonly call: TrackedCall;
  /** Paths (relayed, direct) that may still bring a response. */
  openPaths: number;
  hasResponse: boolean;
  /** Whether a response came through the relay, which shows that it has forwarded the write. */
  isForwarded: boolean;
}

/**
 * One write on its way through a relay, until every replica has responded or its time is over.
 *
 * The write may reach a replica on two paths: through the relay, and directly if that is late. The replica's first
 * response counts. It is silent only if neither path brought a response.
 */
class RelayedWrite {
  private readonly time: RequestTime;
  private readonly deliveries: readonly Delivery[];
  private outstanding: number;
  private cancelPatience: Cancel | undefined;
  private isRelayLate = false;

  constructor(
    private readonly host: RelayedWriteHost,
    private readonly relay: NodeId,
    calls: readonly TrackedCall[],
    private readonly timeoutMs: number,
    /** How long a response may take before it is late. */
    private readonly patienceMs: number,
  ) {
    this.time = new RequestTime(host.clock, timeoutMs);
    this.deliveries = calls.map((call) => ({ call, openPaths: 1, hasResponse: false, isForwarded: false }));
    this.outstanding = calls.length;
  }

  send(): void {
    const { clock, meter, rpc } = this.host;
    const replicas = this.deliveries.map(({ call }) => call.to);
    const further = replicas.filter((replica) => replica !== this.relay);
    const entries = this.deliveries[0]?.call.merge.entries ?? [];
    meter.count("murmur_relayed_writes_total");
    this.cancelPatience = clock.after(this.patienceMs, () => this.onLate());
    rpc.callThrough(this.relay, further, {
      entries,
      timeoutMs: this.timeoutMs,
      onReply: (from, reply) => this.onRelayed(from, reply),
    });
  }

  private onRelayed(from: NodeId, reply: Reply): void {
    const delivery = this.deliveries.find(({ call }) => call.to === from) as Delivery;
    delivery.isForwarded = reply !== undefined;
    this.learn(reply);
    this.onReply(delivery, reply);
    if (from === this.relay && reply?.kind === "merge-reply") this.host.onRelayed(this.isRelayLate);
    // A relay does not forward what it refuses.
    if (from !== this.relay || reply?.kind !== "refused") return;
    this.host.avoidRelay();
    this.askOthers("refused", true);
  }

  private onLate(): void {
    this.isRelayLate = this.deliveries.some(({ call, hasResponse }) => call.to === this.relay && !hasResponse);
    if (this.isRelayLate) this.host.avoidRelay();
    this.askOthers("late", this.isRelayLate);
  }

  /**
   * Sends the write directly to the replicas that have not responded. If the relay itself has responded, the replicas
   * are probably slow, and a second message makes that worse: then it is paid from the budget.
   */
  private askOthers(reason: "late" | "refused", isFree: boolean): void {
    const { budget, meter, rpc } = this.host;
    this.cancelPatience?.();
    const missing = this.deliveries.filter(
      ({ call, hasResponse }) => !hasResponse && call.to !== this.relay && (isFree || budget.spend()),
    );
    if (missing.length > 0) meter.count("murmur_relay_fallbacks_total", { reason });
    const { remainingMs } = this.time;
    for (const delivery of missing) {
      delivery.openPaths++;
      rpc.call(delivery.call.to, delivery.call.merge, remainingMs, (reply) => {
        if (reply?.kind === "merge-reply") this.checkForwarded(delivery);
        this.onReply(delivery, reply);
      });
    }
  }

  /**
   * A replica has responded directly. If its response through the relay does not follow soon, the relay did not
   * forward.
   */
  private checkForwarded(delivery: Delivery): void {
    this.host.clock.after(this.patienceMs, () => {
      if (!delivery.isForwarded) this.host.avoidRelay();
    });
  }

  private onReply(delivery: Delivery, reply: Reply): void {
    delivery.openPaths--;
    if (delivery.hasResponse || (reply === undefined && delivery.openPaths > 0)) return;
    delivery.hasResponse = true;
    this.outstanding--;
    if (this.outstanding === 0) this.cancelPatience?.();
    delivery.call.onReply(reply);
  }

  private learn(reply: Reply): void {
    const nowMs = this.host.clock.nowMs();
    const ageMs = this.time.elapsedMs;
    if (reply === undefined) this.host.quantiles.recordCensored(ageMs, nowMs);
    else if (reply.kind === "merge-reply") this.host.quantiles.record(ageMs, nowMs);
  }
}

interface RelayHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly meter: Meter;
  readonly random: Random;
  readonly limits: Pick<
    Limits,
    "hedgeTokensMax" | "latencyHalfLifeMs" | "relayPeersMin" | "relayPatienceMsMin" | "relayBackoffMs"
  >;
  readonly ring: { datacenterOf(node: NodeId): string };
  readonly isAlive: (node: NodeId) => boolean;
  readonly replicaLag: Pick<ReplicaLag, "limps">;
  /** Runs a step later in this turn; see turn.ts. */
  readonly later: (callback: () => void) => void;
}

/** One write for several replicas in one datacenter. */
interface Group {
  readonly datacenter: string;
  readonly entries: readonly Entry[];
  readonly calls: TrackedCall[];
}

/** A response is late after this factor times the time in which `PATIENCE_SHARE` of all responses come. */
const PATIENCE_FACTOR = 2;
const PATIENCE_SHARE = 0.95;
/** The share of the timeout that the relay gets at most. The rest is for direct messages. */
const PATIENCE_OF_TIMEOUT = 1 / 4;
/** The percentage of relayed writes that may be sent to a replica twice. */
const BUDGET_PERCENT = 10;
const NO_CANCEL = () => {};

/** Sends writes to other datacenters through relays. Its callers see only replicas and replies. */
export function withRelays(host: RelayHost, rpc: Pick<Rpc, "call" | "callThrough">): RpcCall {
  const relays = new Relays(host, rpc);
  const { self, ring } = host;
  const relayedCall: RpcCall = (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    const datacenter = ring.datacenterOf(to);
    if (asked.kind !== "merge" || asked.cause !== "write" || datacenter === ring.datacenterOf(self))
      return rpc.call(to, request, timeoutMs, onReply);
    relays.add(datacenter, { to, merge: asked, timeoutMs, onReply: onReply as TrackedCall["onReply"] });
    // A write is never cancelled.
    return NO_CANCEL;
  };
  return relayedCall;
}

/** Collects the writes of a turn, and sends those for one datacenter to one of their replicas. */
class Relays {
  private groups: Group[] = [];
  /** Until when a replica is not chosen as a relay. */
  private readonly avoidedUntilMs = new Map<NodeId, number>();
  /** Relays that have responded late, and not in time since. */
  private readonly lateBefore = new Set<NodeId>();
  /** How long responses take through a relay, by datacenter. */
  private readonly quantiles = new Map<string, Quantiles>();
  /** Pays for writes that are sent to a replica twice. */
  private readonly budget: TokenBucket;

  constructor(
    private readonly host: RelayHost,
    private readonly rpc: Pick<Rpc, "call" | "callThrough">,
  ) {
    this.budget = new TokenBucket(host.limits.hedgeTokensMax);
  }

  add(datacenter: string, call: TrackedCall): void {
    this.groupFor(datacenter, call.merge.entries).calls.push(call);
  }

  private groupFor(datacenter: string, entries: readonly Entry[]): Group {
    const known = this.groups.find((group) => group.datacenter === datacenter && areSame(group.entries, entries));
    if (known !== undefined) return known;
    if (this.groups.length === 0) this.host.later(() => this.release());
    const group = { datacenter, entries, calls: [] };
    this.groups.push(group);
    return group;
  }

  private release(): void {
    const { groups } = this;
    this.groups = [];
    for (const { datacenter, calls } of groups) {
      // Replicas that are down are asked directly, as without a relay.
      const alive = calls.filter(({ to }) => this.host.isAlive(to));
      const relay = this.relayAmong(alive);
      const alone = relay === undefined ? calls : calls.filter((call) => !alive.includes(call));
      for (const { to, merge, timeoutMs, onReply } of alone) this.rpc.call(to, merge, timeoutMs, onReply);
      if (relay !== undefined) this.send(datacenter, alive, relay);
    }
  }

  /** A random one of the replicas that may be chosen, because a relay has more work than the others. */
  private relayAmong(alive: readonly TrackedCall[]): NodeId | undefined {
    const { clock, limits, random, replicaLag } = this.host;
    if (alive.length < limits.relayPeersMin) return undefined;
    const nowMs = clock.nowMs();
    const eligible = alive.filter(
      ({ to }) => (this.avoidedUntilMs.get(to) ?? 0) <= nowMs && !replicaLag.limps(to, nowMs),
    );
    return eligible.length === 0 ? undefined : eligible[below(random, eligible.length)]?.to;
  }

  /**
   * Notes that a relay has stored a write. A lost packet delays all that follows it on its connection, and then a
   * healthy relay is late. So after a late response the relay may be chosen again at once, unless it was late the last
   * time too.
   */
  private onRelayed(relay: NodeId, wasLate: boolean): void {
    if (!wasLate) this.lateBefore.delete(relay);
    else if (!this.lateBefore.has(relay)) {
      this.lateBefore.add(relay);
      this.avoidedUntilMs.delete(relay);
    }
  }

  private send(datacenter: string, calls: readonly TrackedCall[], relay: NodeId): void {
    const { budget } = this;
    const { clock, limits, meter } = this.host;
    budget.earn(BUDGET_PERCENT);
    const quantiles = this.quantiles.getOrInsertComputed(datacenter, () => new Quantiles(limits.latencyHalfLifeMs));
    const timeoutMs = Math.max(...calls.map((call) => call.timeoutMs));
    const usualMs = quantiles.quantile(PATIENCE_SHARE) ?? Number.POSITIVE_INFINITY;
    const patienceMs = Math.min(
      timeoutMs * PATIENCE_OF_TIMEOUT,
      Math.max(limits.relayPatienceMsMin, PATIENCE_FACTOR * usualMs),
    );
    const avoidRelay = () => this.avoidedUntilMs.set(relay, clock.nowMs() + limits.relayBackoffMs);
    const onRelayed = (wasLate: boolean) => this.onRelayed(relay, wasLate);
    new RelayedWrite(
      { budget, clock, meter, rpc: this.rpc, quantiles, avoidRelay, onRelayed },
      relay,
      calls,
      timeoutMs,
      patienceMs,
    ).send();
  }
}

/** Whether two lists have the same entries: each replica's call has a list of its own. */
function areSame(some: readonly Entry[], others: readonly Entry[]): boolean {
  return some.length === others.length && some.every((entry, index) => entry === others[index]);
}
