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
 * Increments with ids share a write too, in any bucket, because each write reads, stores and sends all ids of its counter.
 * They stay separate changes (`WriteRequest.further`). They wait only while another one of their counter is being written.
 */

import { bytesToMapKey } from "../../../util/bytes.js";
import { ExactSum } from "../../../util/exact-sum.js";
import { timeLeftMs } from "../../../util/request-time.js";
import { isEmptyContext } from "../../crdt/causal-context.js";
import type { Cancel } from "../../ports.js";
import { type CoordinatorDeps, isAgreed } from "../deps.js";
import { hereOf, locate } from "../locate.js";
import { planFor } from "../quorum.js";
import type { WriteOutcome, WriteRequest } from "../requests.js";
import { type FailureKind, failureBeforeSending } from "../requests.js";
import { write } from "../write.js";
import { amountToSum, withSharedMessages } from "./batch.js";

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
  /** Increments with ids add nothing to it. */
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
/** The window of increments with ids. */
const IDS_WINDOW_MS = 10;
/** The most increments with ids in one write. A replica makes them all in one turn. */
const IDS_MAX = 64;
/** The refusals that a single increment of a shared write can cause. */
const CAUSED_BY_ONE: readonly FailureKind[] = ["out-of-range", "id-reused", "too-many-ids"];

export class CoalescedIncrements {
  /** Open windows by their length: a cluster file has only a few different ones. */
  private readonly windows = new Map<number, Window>();
  /** How many sums of each counter and level are being written. */
  private readonly underWay = new Map<string, number>();
  private usedBytes = 0;
  private isStopped = false;

  constructor(private readonly host: IncrementsHost) {}

  /**
   * Takes an increment that can share a write, and calls `done` exactly once. Returns false for every other write. An
   * increment that need not wait is written with its caller's `parts`.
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

  /** Fails all waiting increments, which were not sent yet, and takes no more. */
  stop(): void {
    this.isStopped = true;
    for (const { cancel, sums } of this.windows.values()) {
      cancel();
      for (const { increments } of sums.values()) this.finish(increments, unsent(STOPPING));
    }
    this.windows.clear();
  }

  private takeWithId(request: WriteRequest, done: OnWritten, deps: CoordinatorDeps): boolean {
    if (request.op.kind !== "add" || !isEmptyContext(request.context) || isAgreed(deps, request.bucket)) return false;
    const name = sumNameOf(request);
    const isBusy = this.underWay.has(name) || this.windows.get(IDS_WINDOW_MS)?.sums.has(name) === true;
    if (isBusy && this.refusal(request) === undefined) this.join(IDS_WINDOW_MS, request, 0, done);
    else this.writeAs(name, deps, request, done);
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

  /** The sum that this increment joins. If it could not be added exactly, or the write is full, a new one begins. */
  private sumIn(sums: Window["sums"], request: WriteRequest, by: number): Sum {
    const name = sumNameOf(request);
    const known = sums.get(name);
    if (known?.amount.fits(by) && (request.id === undefined || known.increments.length < IDS_MAX)) {
      this.host.deps.meter.count("murmur_increments_coalesced_total");
      return known;
    }
    if (known !== undefined) this.writeSum(this.host.deps, known);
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

  private mayGo({ name, goesByMs, increments }: Sum, nowMs: number): boolean {
    const pendingMax = increments[0]?.request.id === undefined ? this.host.deps.limits.sumsPendingMax : 1;
    return goesByMs <= nowMs || (this.underWay.get(name) ?? 0) < pendingMax;
  }

  /** Begins many sums over several turns, as a batch does with its items. The sums of one turn share their messages. */
  private writeSlice(sums: readonly Sum[], first: number): void {
    const { deps } = this.host;
    const end = Math.min(first + deps.limits.batchTurnItemsMax, sums.length);
    const shared = withSharedMessages(deps, () => {});
    for (const sum of sums.slice(first, end)) this.writeSum(shared, sum);
    if (end < sums.length) deps.clock.after(0, () => this.writeSlice(sums, end));
  }

  private writeSum(deps: CoordinatorDeps, sum: Sum): void {
    const { name, increments } = sum;
    const nowMs = deps.clock.nowMs();
    const untilMs = increments.reduce((latestMs, each) => Math.max(latestMs, each.untilMs), 0);
    const timeoutMs = timeLeftMs(untilMs, nowMs);
    const cancel = this.watch(increments, untilMs, nowMs);
    this.writeAs(name, deps, { ...requestOf(sum), timeoutMs }, (outcome) => {
      cancel();
      const isRefused = !outcome.ok && CAUSED_BY_ONE.includes(outcome.failure.kind) && increments.length > 1;
      if (isRefused) this.writeEach(increments, outcome.failure.mayHaveApplied);
      else this.finish(increments, () => outcome);
    });
  }

  /** Makes a write, which counts as under way until it has its outcome. */
  private writeAs(name: string, deps: CoordinatorDeps, request: WriteRequest, done: OnWritten): void {
    this.underWay.set(name, (this.underWay.get(name) ?? 0) + 1);
    write(deps, request, (outcome) => {
      this.onWritten(name);
      done(outcome);
    });
  }

  private onWritten(name: string): void {
    const left = (this.underWay.get(name) ?? 0) - 1;
    if (left > 0) this.underWay.set(name, left);
    else this.underWay.delete(name);
  }

  /**
   * With `mayHaveApplied`, a silent replica may have made the write that another one has refused. Its ids allow the
   * repeat.
   */
  private writeEach(increments: readonly Increment[], mayHaveApplied: boolean): void {
    const withDoubt = (outcome: WriteOutcome): WriteOutcome =>
      outcome.ok || !mayHaveApplied ? outcome : { ok: false, failure: { ...outcome.failure, mayHaveApplied } };
    const { deps } = this.host;
    const shared = withSharedMessages(deps, () => {});
    for (const increment of increments) {
      if (increment.done === undefined) continue;
      const timeoutMs = timeLeftMs(increment.untilMs, deps.clock.nowMs());
      write(shared, { ...increment.request, timeoutMs }, (outcome) =>
        this.finish([increment], () => withDoubt(outcome)),
      );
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
      this.finish(late, (request) => this.timeout(request));
      cancel = this.watch(sooner, latestMs, clock.nowMs());
    });
    return () => cancel();
  }

  private timeout(request: WriteRequest): WriteOutcome {
    const { deps } = this.host;
    const { level, timeoutMs } = request;
    const plan = planFor(level, locate(deps, request).replicas, hereOf(deps));
    const detail = `this increment was written together with others, and not acknowledged in ${Math.round(timeoutMs)} ms; it may still be applied`;
    return { ok: false, failure: { ...failureBeforeSending("timeout", level, detail, plan), mayHaveApplied: true } };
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

function requestOf({ amount, increments }: Sum): WriteRequest {
  const [{ request }] = increments as [Increment];
  if (request.id === undefined) return { ...request, op: { kind: "add", by: amount.total } };
  const further = increments.slice(1).map(({ request: { op, id } }) => ({ op, id }));
  return further.length === 0 ? request : { ...request, further };
}

function bytesOf({ key }: WriteRequest): number {
  return key.length + INCREMENT_BYTES;
}

/** The name under which increments are summed. It is unique, because names of buckets and levels have no slash or bracket. */
function sumNameOf({ bucket, key, sort, level, id }: WriteRequest): string {
  if (id !== undefined) return JSON.stringify([bucket, level, bytesToMapKey(key), sort && bytesToMapKey(sort)]);
  return `${bucket}/${level}/${bytesToMapKey(key)}`;
}
