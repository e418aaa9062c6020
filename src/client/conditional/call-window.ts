/**
 * Lets a client begin no more transactions and updates than the cluster can finish. In a burst, each commit would
 * otherwise queue behind the reads of all younger calls, until it times out with an unknown outcome.
 *
 * A call waits only before its first request, while the window has no free place. Only requests under way hold places,
 * and each of them ends by its timeout. So no call waits here for a function of the application, or for a key's queue.
 */

import { TransientSet } from "../../util/transient-map.js";
import { listenForAbort } from "../checks/arguments.js";
import type { KnownNodes } from "../cluster/nodes.js";
import { UnavailableError } from "../errors.js";
import type { RequestDeps } from "../requests/deps.js";
import { type CallBounds, closedDuringCall } from "../requests/operation.js";
import { OverloadErrors } from "../requests/overload-errors.js";
import { retryingMsMax } from "../time/waiting.js";
import type { Abort } from "../types/options.js";
import { inMs } from "../values/temporal.js";
import type { QueuedCall } from "./call-queue.js";
import { FunctionScope } from "./function-scope.js";
import { type RequestKind, WindowSize } from "./window-size.js";

export const WAITING_CALLS_MAX = 100_000;
/** A request holds one place for so many of its keys. */
const KEYS_PER_PLACE = 4;
/** While calls wait, the window looks so often for requests that are stuck, and for an outage. */
const REVIEW_MS = 50;
/** A request is stuck after this many times the recent latency. So none is if the whole cluster is slow. */
const STUCK_FACTOR = 4;
const STUCK_MS_MIN = 250;
/** A request without a `timeoutMs` uses up its attempts within this time, if no node takes connections. */
const ATTEMPTS_MS = 1150;
/** No call begins while the window's requests are this share of `requestsPendingMax`, so that other calls have room. */
const PENDING_SHARE = 1 / 2;

type WindowDeps = Pick<RequestDeps, "world" | "limits"> & {
  readonly knownNodes: Pick<KnownNodes, "isAnyUp" | "probe">;
};

interface Holder {
  readonly call: WindowedCall;
  readonly places: number;
  readonly startedMs: number;
}

interface Waiter {
  readonly call: WindowedCall;
  readonly sinceMs: number;
  resolve(waitedMs: number): void;
  reject(reason: unknown): void;
}

/** The part that one transaction or update has in the window. */
export class WindowedCall {
  readonly signal: Abort | undefined;
  readonly timeoutMs: number | undefined;
  /** The places for its first requests, of which a function may make several at once. */
  placesWanted = 0;
  /**
   * A call in the function of another does not wait, because that one may hold up others until it ends. Nor does it hold
   * a place: functions that poll for the write of a waiting call would keep that call out for ever.
   */
  private readonly isNested = FunctionScope.around().length > 0;
  private hasBegun = this.isNested;
  private waiting: Promise<void> | undefined;

  constructor(
    private readonly window: CallWindow,
    { signal, timeoutMs }: CallBounds,
    private readonly queuedCall?: QueuedCall,
  ) {
    this.signal = signal ?? undefined;
    this.timeoutMs = inMs(timeoutMs, "timeoutMs");
  }

  /** Returns a promise if the call has to wait before a request about so many keys. */
  begin(keys: number): Promise<void> | undefined {
    if (this.hasBegun) return undefined;
    this.placesWanted += placesFor(keys);
    this.waiting ??= this.window.enter(this)?.then((waitedMs) => {
      this.hasBegun = true;
      this.queuedCall?.onWaited(waitedMs);
    });
    this.hasBegun = this.waiting === undefined;
    return this.waiting;
  }

  /** Makes a request when the call has begun. After a wait, `request` still runs in the context of the caller. */
  async send<Result>(kind: RequestKind, keys: number, request: () => Promise<Result>): Promise<Result> {
    if (this.isNested) return await request();
    const waiting = this.begin(keys);
    if (waiting !== undefined) await waiting;

    const holder = this.window.hold(this, placesFor(keys));
    try {
      const result = await request();
      this.window.onResponse(kind, holder);
      return result;
    } catch (error) {
      this.window.onFailed(holder, error);
      throw error;
    }
  }
}

export class CallWindow {
  private readonly size = new WindowSize();
  private readonly waiters = new Waiters();
  /** The requests that hold places, the oldest first. */
  private readonly holders = new TransientSet<Holder>();
  /** The places of the calls that have just been let in. They are kept for one pass of the event loop. */
  private readonly reserved = new Map<WindowedCall, number>();
  private readonly overloadErrors = new OverloadErrors();
  /** The places that are held or reserved. */
  private taken = 0;
  /** The requests under way, among them those that are stuck. */
  private requests = 0;
  private outageSinceMs: number | undefined;
  /** A request has failed for a lack of replicas, and none has had a result since. */
  private isUnavailable = false;
  private isAdmissionDue = false;
  private isClosed = false;
  private cancelReview: (() => void) | undefined;

  constructor(private readonly deps: WindowDeps) {}

  /** Lets a call in at once, or returns a promise of the time for which it has waited. */
  enter(call: WindowedCall): Promise<number> | undefined {
    // The request of such a call fails by itself.
    if (this.isClosed || call.signal?.aborted) return undefined;
    if (this.waiters.size === 0 && this.hasRoom) return void this.reserve(call);

    const sinceMs = this.deps.world.nowMs();
    if (this.waiters.size >= WAITING_CALLS_MAX) {
      const detail = `${WAITING_CALLS_MAX} transactions and updates of this client wait to begin, which is its limit; await some of them before you make more`;
      return Promise.reject(this.overloadErrors.create(detail, sinceMs));
    }
    return new Promise((resolve, reject) => {
      this.waiters.add({ call, sinceMs, resolve, reject });
      this.admitSoon();
      this.reviewLater();
    });
  }

  hold(call: WindowedCall, places: number): Holder {
    const holder = { call, places, startedMs: this.deps.world.nowMs() };
    this.endReservation(call);
    this.holders.add(holder);
    this.taken += places;
    this.requests++;
    return holder;
  }

  onResponse(kind: RequestKind, holder: Holder): void {
    this.size.onResponse(kind, holder.startedMs, this.deps.world.nowMs());
    this.outageSinceMs = undefined;
    this.isUnavailable = false;
    this.onEnded(holder);
  }

  onFailed(holder: Holder, error: unknown): void {
    this.isUnavailable ||= error instanceof UnavailableError;
    this.onEnded(holder);
  }

  /** A node has refused an attempt of any call of this client as `overloaded`. */
  readonly onOverloaded = (): void => {
    if (this.requests > 0) this.size.onRefused(this.deps.world.nowMs());
  };

  close(): void {
    this.isClosed = true;
    this.cancelReview?.();
    for (const waiter of this.waiters) this.waiters.fail(waiter, closedDuringCall(false));
  }

  private get hasRoom(): boolean {
    const requestsMax = PENDING_SHARE * this.deps.limits.requestsPendingMax;
    return this.taken < this.size.places && this.requests + this.reserved.size < requestsMax;
  }

  private reserve(call: WindowedCall): void {
    this.reserved.set(call, call.placesWanted);
    this.taken += call.placesWanted;
    this.size.onAdmitted(this.deps.world.nowMs());
  }

  private endReservation(call: WindowedCall): void {
    this.taken -= this.reserved.get(call) ?? 0;
    this.reserved.delete(call);
  }

  private onEnded(holder: Holder): void {
    this.requests--;
    this.release(holder);
  }

  private release(holder: Holder): void {
    if (this.holders.delete(holder)) this.taken -= holder.places;
    this.admitSoon();
  }

  /** A commit follows its read after one pass of the event loop, and should get the place before a new call does. */
  private admitSoon(): void {
    if (this.isAdmissionDue || this.waiters.size === 0) return;
    const { world } = this.deps;
    this.isAdmissionDue = true;
    world.soon(() => world.soon(() => this.admit()));
  }

  private admit(): void {
    const nowMs = this.deps.world.nowMs();
    this.isAdmissionDue = false;
    // A call that has sent nothing by now waits in the queue of a key.
    for (const call of this.reserved.keys()) this.endReservation(call);

    for (const waiter of this.waiters) {
      if (!this.hasRoom) break;
      this.waiters.delete(waiter);
      this.reserve(waiter.call);
      waiter.resolve(nowMs - waiter.sinceMs);
    }
    if (this.taken >= this.size.places) this.size.onFull();
    if (this.reserved.size > 0) this.admitSoon();
  }

  private reviewLater(): void {
    this.cancelReview ??= this.deps.world.afterIdle(REVIEW_MS, () => this.review());
  }

  private review(): void {
    const { knownNodes, world } = this.deps;
    const nowMs = world.nowMs();
    this.cancelReview = undefined;
    if (this.waiters.size === 0 || knownNodes.isAnyUp([])) {
      this.outageSinceMs = undefined;
      this.releaseStuck(nowMs);
    } else {
      this.outageSinceMs ??= nowMs;
      knownNodes.probe(nowMs);
      this.failImpatient(this.outageSinceMs, nowMs);
    }

    if (this.waiters.size > 0) this.reviewLater();
    else this.outageSinceMs = undefined;
  }

  /** A request that waits for a popular key, a hung node or missing replicas is no load, and gives its places up. */
  private releaseStuck(nowMs: number): void {
    // A request that waits after a refusal is load, and a new call in its place would be refused as well.
    if (this.size.wasRefusedLately(nowMs)) return;
    const slowMs = Math.max(STUCK_MS_MIN, STUCK_FACTOR * this.size.recentMs);
    const stuckMs = this.isUnavailable ? 0 : slowMs;
    for (const holder of this.holders) {
      if (nowMs - holder.startedMs < stuckMs) return;
      this.release(holder);
    }
  }

  /** A waiting call lasts in an outage for as long as it could have lasted if it had begun. */
  private failImpatient(outageSinceMs: number, nowMs: number): void {
    const detail = "no node of the cluster responds, so this call was not begun";
    // Attempts that fail slowly, as through a proxy, keep a request going for longer than its backoffs.
    const oldest = [...this.holders].find(({ call }) => call.timeoutMs === undefined);
    const usualMs = Math.max(retryingMsMax(ATTEMPTS_MS), nowMs - (oldest?.startedMs ?? nowMs));
    for (const waiter of this.waiters) {
      const { timeoutMs } = waiter.call;
      const patienceMs = timeoutMs === undefined ? usualMs : retryingMsMax(timeoutMs);
      const isOver = nowMs - Math.max(outageSinceMs, waiter.sinceMs) > patienceMs;
      if (isOver) this.waiters.fail(waiter, new UnavailableError({ code: "unavailable", detail }));
    }
  }
}

/** The waiting calls in order. Those with one signal share a listener, since adding one searches all the others. */
class Waiters {
  private readonly all = new Set<Waiter>();
  private readonly bySignal = new Map<Abort, { readonly waiters: Set<Waiter>; readonly onAbort: () => void }>();

  get size(): number {
    return this.all.size;
  }

  [Symbol.iterator](): IterableIterator<Waiter> {
    return this.all.values();
  }

  add(waiter: Waiter): void {
    const { signal } = waiter.call;
    if (signal !== undefined) (this.bySignal.get(signal)?.waiters ?? this.listenTo(signal)).add(waiter);
    this.all.add(waiter);
  }

  delete(waiter: Waiter): void {
    const { signal } = waiter.call;
    this.all.delete(waiter);
    if (signal === undefined) return;
    const group = this.bySignal.get(signal);
    group?.waiters.delete(waiter);
    if (group?.waiters.size !== 0) return;
    this.bySignal.delete(signal);
    signal.removeEventListener("abort", group.onAbort);
  }

  fail(waiter: Waiter, reason: unknown): void {
    this.delete(waiter);
    waiter.reject(reason);
  }

  private listenTo(signal: Abort): Set<Waiter> {
    const waiters = new Set<Waiter>();
    const onAbort = () => {
      for (const waiter of waiters) this.fail(waiter, signal.reason);
    };
    listenForAbort(signal, onAbort);
    this.bySignal.set(signal, { waiters, onAbort });
    return waiters;
  }
}

function placesFor(keys: number): number {
  return Math.max(1, Math.ceil(keys / KEYS_PER_PLACE));
}
