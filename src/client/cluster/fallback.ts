/**
 * Chooses the datacenter of a client whose option `datacenter` is a list. The client uses one of them at a time.
 *
 * It leaves that one only when none of its nodes responds. An error is a response: the datacenter then still takes the
 * writes of other clients, which this one would miss elsewhere. A silence is followed up in steps, so that a slow call
 * costs no more than one ping:
 *
 * 1. After a quarter of `fallbackAfterMs` without any response, one node is pinged.
 * 2. After half of it, or when a call has used up its attempts, a *roll call* asks each node on a new connection.
 * 3. If none responds within the other half, the client moves to the first datacenter of the list that does.
 *
 * It returns to an earlier datacenter when a node there *serves*. The first node that is up again has no quorum yet.
 */

import { jitter } from "../../util/seeded-random.js";
import { TransientSet } from "../../util/transient-map.js";
import { warnOnce } from "../checks/option-checks.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { ClientLimits } from "../limits.js";
import { saysHealthy } from "../requests/foreign-responses.js";
import type { ClientWorld } from "../time/world.js";
import type { OwnCluster } from "./own-cluster.js";

/** The probes for a return vary by this share, so that the clients of a datacenter do not all return at one moment. */
const PROBE_SPREAD = 0.2;

/** What the fallback needs of nodes.ts. */
interface Addresses {
  readonly ownCluster: Pick<OwnCluster, "responds">;
  readonly isLearned: boolean;
  readonly isDestroyed: boolean;
  nodesIn(datacenter: string): readonly Endpoint[];
  /** Takes the nodes of the datacenter that is now in use. */
  chooseAgain(): void;
}

/** A call or a stream that goes where the client goes. */
export interface Follower {
  /** `hasFailed`: the former datacenter does not respond. Otherwise the client has returned to an earlier one. */
  onMoved(hasFailed: boolean): void;
}

/** A time in which requests were begun, and no node of the datacenter in use has responded. */
interface Silence {
  readonly sinceMs: number;
  wasPinged: boolean;
}

export class Fallback {
  /** The datacenter in use. */
  current: string;
  /** How often `current` has changed. */
  moves = 0;
  readonly followers: TransientSet<Follower> = new TransientSet();
  private silence: Silence | undefined;
  private isTimerSet = false;
  private rollCall: Promise<void> | undefined;
  private cancelProbes: (() => void) | undefined;
  private readonly probed = new Set<Endpoint>();
  /** The listed datacenters that the cluster has had at some time. */
  private readonly seen = new Set<string>();

  constructor(
    readonly order: readonly string[],
    private readonly addresses: Addresses,
    private readonly limits: ClientLimits,
    private readonly world: ClientWorld,
  ) {
    this.current = order[0] as string;
  }

  /**
   * Takes note of the cluster's datacenters, and returns a listed one that it lacks. A misspelt name must not go unnoticed
   * until an outage, but the removal of a datacenter must not stop a running application.
   */
  missingAmong(datacenters: ReadonlySet<string | undefined>): string | undefined {
    for (const name of this.order) if (datacenters.has(name)) this.seen.add(name);
    const isAnyLeft = this.order.some((name) => datacenters.has(name));
    return isAnyLeft ? this.order.find((name) => !this.seen.has(name)) : this.current;
  }

  /** A call has needed a node of the datacenter in use since this time. */
  expectResponse(sinceMs: number): void {
    this.silence ??= { sinceMs, wasPinged: false };
    if (!this.isTimerSet) this.lookAfter(this.silence);
  }

  onResponse({ datacenter }: Endpoint): void {
    if (datacenter === this.current) this.silence = undefined;
  }

  /** Holds a roll call, or joins the one under way. Returns undefined if the datacenter has responded lately. */
  decide(): Promise<void> | undefined {
    const { silence } = this;
    if (silence === undefined || !this.addresses.isLearned || this.order.length === 1) return undefined;
    this.rollCall ??= this.callRoll(silence).then(() => {
      this.rollCall = undefined;
      if (this.silence !== silence) return this.silence && this.expectResponse(this.silence.sinceMs);

      // Nobody has responded anywhere, and calls may wait for a long time without a further attempt.
      this.silence = undefined;
      if (this.followers.size > 0) this.expectResponse(this.world.nowMs());
    });
    return this.rollCall;
  }

  close(): void {
    this.silence = undefined;
    this.cancelProbes?.();
  }

  private dueMsOf({ sinceMs, wasPinged }: Silence): number {
    return sinceMs + this.limits.fallbackAfterMs / (wasPinged ? 2 : 4);
  }

  private lookAfter(silence: Silence): void {
    const dueMs = this.dueMsOf(silence);
    this.isTimerSet = true;
    this.world.afterIdle(Math.max(0, dueMs - this.world.nowMs()), () => {
      this.isTimerSet = false;
      if (this.silence === undefined || this.addresses.isDestroyed) return;
      if (this.silence !== silence) return this.lookAfter(this.silence);
      if (silence.wasPinged) return void this.decide();
      silence.wasPinged = true;
      void this.ping();
      this.lookAfter(silence);
    });
  }

  private async ping(): Promise<void> {
    const nowMs = this.world.nowMs();
    const trusted = this.addresses.nodesIn(this.current).filter(({ isTrusted }) => isTrusted);
    const [best] = trusted.sort((a, b) => a.health(nowMs) - b.health(nowMs));
    if (best !== undefined && (await this.isHealthy(best, "/health/ready"))) this.onResponse(best);
  }

  private async callRoll(silence: Silence): Promise<void> {
    const { current, limits } = this;
    await this.within(limits.fallbackAfterMs / 2, this.firstToRespondIn(current));
    if (this.silence !== silence) return;

    // These checks begin only now. If this process was paused, its own nodes so get the time to respond after all.
    const checks = this.order.filter((name) => name !== current).map((name) => this.firstToRespondIn(name));
    const untilMs = this.world.nowMs() + limits.fallbackAfterMs;
    let found: Endpoint | undefined;
    for (const check of checks) found ??= await this.within(untilMs - this.world.nowMs(), check);
    found ??= await firstOf(checks);
    if (found === undefined || this.silence !== silence) return;

    const text = `no node of the datacenter ${current} responds, so the client uses ${found.datacenter}`;
    warnOnce(text, () => "; reads at a local level may miss the latest writes");
    this.moveTo(found, true);
  }

  private firstToRespondIn(datacenter: string): Promise<Endpoint | undefined> {
    const { ownCluster } = this.addresses;
    const ask = async (endpoint: Endpoint) => ((await ownCluster.responds(endpoint)) ? endpoint : undefined);
    return firstOf(this.addresses.nodesIn(datacenter).map(ask));
  }

  /** The result, or undefined if it has not come in time. */
  private within<Result>(waitMs: number, result: Promise<Result>): Promise<Result | undefined> {
    const { world } = this;
    const { promise: timeout, resolve } = Promise.withResolvers<undefined>();
    const cancel = world.afterIdle(Math.max(0, waitMs), () => world.soon(() => resolve(undefined)));
    return Promise.race([result, timeout]).finally(cancel);
  }

  /** Goes to the datacenter of a node that has just responded. */
  private moveTo(found: Endpoint, hasFailed: boolean): void {
    if (this.addresses.isDestroyed || !this.order.includes(found.datacenter as string)) return;
    this.current = found.datacenter as string;
    this.moves++;
    this.silence = undefined;
    found.markUp();
    this.addresses.chooseAgain();
    this.probeLater();
    for (const follower of [...this.followers]) follower.onMoved(hasFailed);
  }

  private get earlier(): readonly string[] {
    return this.order.slice(0, this.order.indexOf(this.current));
  }

  /** The probes have a timer of their own, because a client that only listens makes no calls. */
  private probeLater(): void {
    const { world, limits } = this;
    this.cancelProbes?.();
    if (this.earlier.length === 0) return;
    this.cancelProbes = world.afterIdle(jitter(world.random, limits.fallbackAfterMs, PROBE_SPREAD), () => {
      for (const endpoint of this.earlier.flatMap((name) => this.addresses.nodesIn(name))) void this.probe(endpoint);
      this.probeLater();
    });
  }

  private async probe(endpoint: Endpoint): Promise<void> {
    if (this.probed.has(endpoint)) return;
    this.probed.add(endpoint);
    const isMember = (await this.addresses.ownCluster.responds(endpoint)) && endpoint.isTrusted;
    const serves = isMember && (await this.isHealthy(endpoint, "/health/serving"));
    this.probed.delete(endpoint);
    if (serves && this.earlier.includes(endpoint.datacenter as string)) this.moveTo(endpoint, false);
  }

  private isHealthy(endpoint: Endpoint, path: string): Promise<boolean> {
    return endpoint.fetch(path, this.limits.refreshTimeoutMs).then(saysHealthy, () => false);
  }
}

/** The first result that is not undefined, so that a silent node delays nothing. */
function firstOf<Result>(results: readonly Promise<Result | undefined>[]): Promise<Result | undefined> {
  return Promise.any(results.map(async (result) => (await result) ?? Promise.reject())).catch(() => undefined);
}
