/**
 * Coalesced increments: increments of one counter that come within a short window are written as one. Three clients
 * that add 1, 1 and 3 cause one write of 5.
 *
 * The increments of a window (`coalesce` in the cluster file) are summed and written once, and all are acknowledged
 * when that write is durable at their level. So a counter costs its replicas a bounded number of writes per second,
 * however often it is incremented. All sums of one window are written together, as a batch is (message-batching.ts).
 * The cost: an increment takes longer, by one window at most.
 *
 * - While `sumsPendingMax` sums of one counter are being written, its window goes on: slow replicas get larger sums, not
 *   more of them. This wait has a limit too, because one silent replica is enough to make a sum slow.
 * - An increment waits for at most half of its deadline; if needed, the whole window ends sooner.
 * - Each increment gets the outcome of its sum, but within its own deadline. If a sum is refused as too large, every
 *   increment is written by itself, so that none fails because of another.
 * - Increments with an id or a context are never summed (`amountToSum`).
 * - The memory for waiting increments is bounded (`incrementBytesMax`). When it is full, increments are refused.
 *
 * Increments with ids share writes without being summed, in any bucket (shared-changes.ts).
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import { ExactSum } from "../../../util/exact-sum.js";
import { timeLeftMs } from "../../../util/request-time.js";
import { type Expiry, expiryOf, NEVER_MS } from "../../crdt/operation.js";
import type { Cancel } from "../../ports.js";
import { type CoordinatorDeps, isAgreed } from "../deps.js";
import type { WriteOutcome, WriteRequest } from "../requests.js";
import { failureBeforeSending } from "../requests.js";
import { write } from "../write.js";
import { amountToSum, withSharedMessages } from "./batch.js";
import { isSharable, SharedChanges, timeoutInCompany } from "./shared-changes.js";

type OnWritten = (outcome: WriteOutcome) => void;

export interface IncrementsHost {
  readonly deps: CoordinatorDeps;
  /** How long increments of a bucket wait for others, or undefined if they do not wait. */
  windowMsOf(bucket: string): number | undefined;
}

interface Increment {
  readonly request: WriteRequest;
  readonly untilMs: number;
  /** The client's callback. It is set to undefined once it has been called. */
  done: OnWritten | undefined;
}

/** Increments of one key at one level. */
interface Sum {
  readonly name: string;
  readonly amount: ExactSum;
  /** When the sum is written at the latest, even if other sums of the counter are still being written. */
  goesByMs: number;
  readonly increments: Increment[];
}

/** Sums that are written together. */
interface Window {
  readonly sums: Map<string, Sum>;
  endsMs: number;
  cancel: Cancel;
}

/** Memory of one increment, without its key. */
const INCREMENT_BYTES = 256;
/** The share of its deadline that an increment may wait for others. */
const WAIT_SHARE = 0.5;
/** The number of windows that an increment may wait, if that is less. */
const WAIT_WINDOWS_MAX = 20;

export class CoalescedIncrements {
  /** Open windows by their length: a cluster file has only a few different ones. */
  private readonly windows = new Map<number, Window>();
  /** How many sums of each counter and level are being written. */
  private readonly underWay = new Map<string, number>();
  private usedBytes = 0;
  private isStopped = false;
  private readonly withIds: SharedChanges;
  private knownTurnDeps: CoordinatorDeps | undefined;

  constructor(private readonly host: IncrementsHost) {
    const { deps } = host;
    this.withIds = new SharedChanges({
      deps,
      clock: { nowMs: () => deps.clock.nowMs(), after: (delayMs, fn) => this.turnDeps.clock.after(delayMs, fn) },
      write: (request, done) => write(this.turnDeps, request, done),
    });
  }

  /** The writes that begin in one turn share their messages and timers, as the items of a batch do. */
  private get turnDeps(): CoordinatorDeps {
    if (this.knownTurnDeps !== undefined) return this.knownTurnDeps;
    const { deps } = this.host;
    this.knownTurnDeps = withSharedMessages(deps, () => {});
    deps.later(() => {
      this.knownTurnDeps = undefined;
    });
    return this.knownTurnDeps;
  }

  /**
   * Takes an increment that can share a write, and calls `done` exactly once. Returns false for every other write. An
   * increment that need not wait is written with its caller's `deps`.
   */
  take(request: WriteRequest, done: OnWritten, deps: CoordinatorDeps): boolean {
    if (request.id !== undefined) return this.takeWithId(request, done, deps);
    const by = amountToSum(request);
    const windowMs = by === undefined ? undefined : this.host.windowMsOf(request.bucket);
    if (by === undefined || windowMs === undefined) return false;
    const refusal = this.refusal(request);
    if (refusal === undefined) this.join(windowMs, request, by, done);
    else done(refusal);
    return true;
  }

  /** The memory of all increments that have no outcome yet. */
  get pendingBytes(): number {
    return this.usedBytes;
  }

  /** Fails all increments that wait for their window, and takes no more. */
  stop(): void {
    this.isStopped = true;
    this.withIds.beginAll();
    for (const { cancel, sums } of this.windows.values()) {
      cancel();
      for (const { increments } of sums.values()) this.finish(increments, unsent(STOPPING));
    }
    this.windows.clear();
  }

  private takeWithId(request: WriteRequest, done: OnWritten, deps: CoordinatorDeps): boolean {
    if (request.op.kind !== "add" || !isSharable(request) || isAgreed(deps, request.bucket) || this.isStopped)
      return false;
    // The stage of sessions lies before this one, so increments of different sessions may share a write.
    const plain = request.seen === undefined ? request : { ...request, seen: undefined };
    const offered = { request: plain, stored: request, requester: undefined, done };
    this.withIds.add(offered, (first, onWritten) => write(deps, first, onWritten));
    return true;
  }

  private refusal(request: WriteRequest): WriteOutcome | undefined {
    const { limits } = this.host.deps;
    if (this.isStopped) return unsent(STOPPING)(request);
    if (this.usedBytes + bytesOf(request) <= limits.incrementBytesMax) return undefined;
    const detail = `${limits.incrementBytesMax} bytes of increments wait for their acknowledgement (incrementBytesMax); try again later`;
    return unsent({ kind: "overloaded", detail })(request);
  }

  private join(windowMs: number, request: WriteRequest, by: number, done: OnWritten): void {
    const nowMs = this.host.deps.clock.nowMs();
    const patienceMs = request.timeoutMs * WAIT_SHARE;
    const { sums } = this.windowFor(windowMs, nowMs + Math.min(windowMs, patienceMs), nowMs);
    const sum = this.sumIn(sums, request, by);
    sum.amount.add(by);
    sum.goesByMs = Math.min(sum.goesByMs, nowMs + Math.min(windowMs * WAIT_WINDOWS_MAX, patienceMs));
    sum.increments.push({ request, untilMs: nowMs + request.timeoutMs, done });
    this.usedBytes += bytesOf(request);
  }

  /** The sum that this increment joins. If it could not be added exactly, a new one begins. */
  private sumIn(sums: Window["sums"], request: WriteRequest, by: number): Sum {
    const name = sumNameOf(request);
    const known = sums.get(name);
    if (known?.amount.fits(by)) {
      this.host.deps.meter.count("murmur_increments_coalesced_total");
      return known;
    }
    if (known !== undefined) this.writeSum(known);
    const sum = { name, amount: new ExactSum(), goesByMs: Number.POSITIVE_INFINITY, increments: [] };
    sums.set(name, sum);
    return sum;
  }

  /** The open window of this length; it ends at `endsMs` at the latest. */
  private windowFor(windowMs: number, endsMs: number, nowMs: number): Window {
    const open = this.windows.get(windowMs);
    if (open !== undefined && open.endsMs <= endsMs) return open;
    open?.cancel();
    const window = open ?? { sums: new Map(), endsMs, cancel: () => {} };
    window.endsMs = endsMs;
    window.cancel = this.host.deps.clock.after(endsMs - nowMs, () => this.close(windowMs, window));
    this.windows.set(windowMs, window);
    return window;
  }

  private close(windowMs: number, window: Window): void {
    this.windows.delete(windowMs);
    const nowMs = this.host.deps.clock.nowMs();
    const ready: Sum[] = [];
    for (const sum of window.sums.values()) {
      if (this.mayGo(sum, nowMs)) ready.push(sum);
      else this.windowFor(windowMs, Math.min(nowMs + windowMs, sum.goesByMs), nowMs).sums.set(sum.name, sum);
    }
    this.writeSlice(ready, 0);
  }

  private mayGo({ name, goesByMs }: Sum, nowMs: number): boolean {
    return goesByMs <= nowMs || (this.underWay.get(name) ?? 0) < this.host.deps.limits.sumsPendingMax;
  }

  /** Begins many sums over several turns, as a batch does with its items. */
  private writeSlice(sums: readonly Sum[], first: number): void {
    const { deps } = this.host;
    const end = Math.min(first + deps.limits.batchTurnItemsMax, sums.length);
    for (const sum of sums.slice(first, end)) this.writeSum(sum);
    if (end < sums.length) deps.clock.after(0, () => this.writeSlice(sums, end));
  }

  private writeSum({ name, amount, increments }: Sum): void {
    const deps = this.turnDeps;
    const nowMs = deps.clock.nowMs();
    const untilMs = increments.reduce((latestMs, each) => Math.max(latestMs, each.untilMs), 0);
    const timeoutMs = timeLeftMs(untilMs, nowMs);
    const cancel = this.watch(increments, untilMs, nowMs);
    const [{ request }] = increments as [Increment];
    this.underWay.set(name, (this.underWay.get(name) ?? 0) + 1);
    write(
      deps,
      { ...request, op: { kind: "add", by: amount.total, expiry: latestExpiryOf(increments) }, timeoutMs },
      (outcome) => {
        this.onWritten(name);
        cancel();
        const isTooLarge = !outcome.ok && outcome.failure.kind === "out-of-range" && increments.length > 1;
        if (isTooLarge) this.writeEach(increments);
        else this.finish(increments, () => outcome);
      },
    );
  }

  private onWritten(name: string): void {
    const left = (this.underWay.get(name) ?? 0) - 1;
    if (left > 0) this.underWay.set(name, left);
    else this.underWay.delete(name);
  }

  private writeEach(increments: readonly Increment[]): void {
    const deps = this.turnDeps;
    for (const increment of increments) {
      if (increment.done === undefined) continue;
      const timeoutMs = timeLeftMs(increment.untilMs, deps.clock.nowMs());
      write(deps, { ...increment.request, timeoutMs }, (outcome) => this.finish([increment], () => outcome));
    }
  }

  /** Fails each increment at its own deadline, if that is before the latest one. */
  private watch(increments: readonly Increment[], latestMs: number, nowMs: number): Cancel {
    const { clock } = this.host.deps;
    const sooner = increments.filter(({ done, untilMs }) => done !== undefined && untilMs < latestMs);
    if (sooner.length === 0) return () => {};
    const nextMs = sooner.reduce((least, { untilMs }) => Math.min(least, untilMs), Number.POSITIVE_INFINITY);
    let cancel = clock.after(Math.max(0, nextMs - nowMs), () => {
      const late = sooner.filter(({ untilMs }) => untilMs <= nextMs);
      this.finish(late, (request) => timeoutInCompany(this.host.deps, request));
      cancel = this.watch(sooner, latestMs, clock.nowMs());
    });
    return () => cancel();
  }

  private finish(increments: readonly Increment[], outcomeFor: (request: WriteRequest) => WriteOutcome): void {
    for (const increment of increments) {
      const { done, request } = increment;
      if (done === undefined) continue;
      increment.done = undefined;
      this.usedBytes -= bytesOf(request);
      done(outcomeFor(request));
    }
  }
}

const STOPPING = {
  kind: "unavailable",
  detail: "this node is stopping, and nothing was written; send this to another node",
} as const;

function unsent({ kind, detail }: { readonly kind: "unavailable" | "overloaded"; readonly detail: string }) {
  return ({ level }: WriteRequest): WriteOutcome => ({ ok: false, failure: failureBeforeSending(kind, level, detail) });
}

/** The increments of one sum have the same kind of expiry, and a counter keeps the latest of their deadlines anyway. */
function latestExpiryOf(increments: readonly Increment[]): Expiry | undefined {
  let latest: Expiry | undefined;
  for (const { request } of increments) {
    const expiry = expiryOf(request.op);
    if (expiry !== undefined && expiry.atMs >= (latest?.atMs ?? 0)) latest = expiry;
  }
  return latest;
}

/** A permanent counter refuses only some kinds of expiry, so those must not be summed with the others. */
function kindOfExpiry(expiry: Expiry | undefined): string {
  if (expiry === undefined) return "";
  return expiry.atMs === NEVER_MS ? "never" : expiry.isDefault ? "default" : "named";
}

function bytesOf({ key }: WriteRequest): number {
  return key.length + INCREMENT_BYTES;
}

/** The name under which increments are summed. It is unique, because names of buckets and levels have no slash. */
function sumNameOf({ bucket, key, level, op }: WriteRequest): string {
  return `${bucket}/${level}/${kindOfExpiry(expiryOf(op))}/${bytesToMapKey(key)}`;
}
