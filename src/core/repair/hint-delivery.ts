/**
 * Hint delivery sends the kept hints to their target replicas when those are up again (Dynamo 4.6).
 */

import { jitter, type Random } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import { converted } from "../crdt/agreement/converted.js";
import type { AnyLattice } from "../crdt/registry.js";
import { hintBatchSize } from "../jobs/step-size.js";
import type { Throttle } from "../jobs/throttle.js";
import type { Cancel, Clock, Meter, NodeId } from "../ports.js";
import { canDecode } from "../replica/buckets/stored-buckets.js";
import type { EntryAges } from "../replica/entry-age.js";
import type { HintCounts, SentHint } from "../replica/hint-index.js";
import type { HintStore } from "../replica/hints.js";
import type { Replica } from "../replica/replica.js";
import { bucketIn } from "../replica/storage-keys.js";
import type { Ring } from "../ring/ring.js";
import { FIRST_TOPOLOGY_VERSION } from "../ring/topology.js";
import type { MergeResult } from "../rpc/messages.js";
import type { Shelf } from "./buckets/shelf.js";
import type { FarHints, HintResults } from "./far-hints.js";

interface HintDeliveryDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly meter: Meter;
  readonly limits: Limits;
  readonly farHints: Pick<FarHints, "deliver">;
  readonly hints: HintStore;
  readonly entryAges: Pick<EntryAges, "isClockOff" | "isAcceptable">;
  readonly isAlive: (node: NodeId) => boolean;
  readonly roundTripMsTo: (node: NodeId) => number;
  readonly throttle: Throttle;
  readonly ring: Pick<Ring, "topologyVersion">;
  readonly replica: Pick<Replica, "isStray" | "isForgotten">;
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly shelf: Pick<Shelf, "keep">;
}

/** The hints kept for one replica. */
export interface HintStatus extends Omit<HintCounts, "hasExpired"> {
  /**
   * `waiting`: the target is down. `delivering`: the target is up. `expired`: the target has been down for so long that
   * no more hints are kept.
   */
  readonly state: "waiting" | "delivering" | "expired";
}

const SPREAD = 0.5;
/** Hints are checked for their age this many times within `hintAgeMsMax`. */
const SWEEPS = 64;

/**
 * Sends one message at a time to each replica, the oldest hints first, and not faster than `hintSecondBytes`, so that a
 * replica that has just come back has time for its clients.
 *
 * A hint is removed when its replica has it on disk, or refuses it for good. After any other reply, or none, it is sent
 * again later. Delivery is the same idempotent merge as a write, and never creates hints.
 */
export class HintDelivery {
  /** Replicas whose next message is due, or on its way. */
  private readonly underWay = new Map<NodeId, Cancel>();
  /**
   * How many of the oldest hints each target did not take in this round. They are skipped, so as not to block others.
   */
  private readonly skipped = new Map<NodeId, number>();
  private cancelSweep: Cancel | undefined;
  private isStopped = false;
  /** The next message may leave at this time, given the bytes sent so far. */
  private freeAtMs = 0;

  constructor(private readonly deps: HintDeliveryDeps) {}

  /** Begins delivery to a target that is up again, after a random delay, so that not all keepers begin at once. */
  onUp(target: NodeId): void {
    this.deps.hints.onUp(target);
    this.skipped.delete(target);
    this.schedule(target, this.deps.limits.hintRetryMs / 4);
  }

  /** Schedules the delivery of a new hint. The target may well be up: it was slow, or a message was lost. */
  onKept(target: NodeId): void {
    this.cancelSweep ??= this.sweepIn(this.deps.limits.hintAgeMsMax / SWEEPS);
    if (this.deps.isAlive(target)) this.schedule(target, this.deps.limits.hintRetryMs);
  }

  stop(): void {
    this.isStopped = true;
    this.cancelSweep?.();
    for (const cancel of this.underWay.values()) cancel();
  }

  describe(): HintStatus[] {
    return this.deps.hints.counts().map((counts) => {
      const { hasExpired: _hasExpired, ...status } = counts;
      return { ...status, state: this.stateOf(counts) };
    });
  }

  private stateOf({ node, hasExpired }: HintCounts): HintStatus["state"] {
    if (this.deps.isAlive(node)) return "delivering";
    return hasExpired ? "expired" : "waiting";
  }

  private schedule(target: NodeId, delayMs: number): void {
    if (this.isStopped || this.underWay.has(target)) return;
    this.next(target, jitter(this.deps.random, delayMs, SPREAD));
  }

  private next(target: NodeId, delayMs: number): void {
    const { clock, throttle } = this.deps;
    const waitMs = Math.max(delayMs, this.freeAtMs - clock.nowMs());
    const cancel = clock.after(waitMs, () => {
      this.underWay.set(
        target,
        throttle.soon(() => this.send(target)),
      );
    });
    this.underWay.set(target, cancel);
  }

  private send(target: NodeId): void {
    const { hints, farHints, limits, isAlive, throttle } = this.deps;
    hints.expire(target);
    // The target merges a message in one turn, so this size bounds its step too.
    const size = throttle.stepSize("heavy", hintBatchSize(limits), this.deps.roundTripMsTo(target));
    const sent = isAlive(target) ? hints.oldest(target, this.skipped.get(target) ?? 0, size) : [];
    if (sent.length === 0) {
      this.underWay.delete(target);
      this.skipped.delete(target);
      // Hints are left when the first ones are not on disk yet, or could not be read.
      const hasHintsLeft = () => hints.counts().some(({ node, hints }) => node === target && hints > 0);
      if (isAlive(target) && hasHintsLeft()) this.schedule(target, limits.hintRetryMs);
      return;
    }

    this.spend(sent.reduce((sum, { hint }) => sum + hint.bytes, 0));
    this.underWay.set(target, () => {});
    const entries = sent.map(({ entry }) => entry);
    farHints.deliver(target, entries, (results) => throttle.timed(() => this.onResponded(target, sent, results)));
  }

  private spend(bytes: number): void {
    const fromMs = Math.max(this.freeAtMs, this.deps.clock.nowMs());
    this.freeAtMs = fromMs + (1000 * bytes) / this.deps.limits.hintSecondBytes;
  }

  private onResponded(target: NodeId, sent: readonly SentHint[], results: HintResults): void {
    let done = 0;
    for (const [index, result] of results.entries()) {
      if (result === undefined) continue;
      const { status } = result;
      const hint = sent[index] as SentHint;
      if (this.isUndeliverable(hint, status)) {
        this.shelve(target, hint);
        continue;
      }

      // The hint is too old, or in the future, by both nodes' clocks.
      const isRefused = status === "stale" && this.isStale(hint);
      if (!isRefused && status !== "ok" && status !== "superseded") continue;

      done++;
      if (isRefused) this.deps.meter.count("murmur_hints_dropped_total", { reason: status });
      else this.deps.meter.count("murmur_hints_delivered_total");
      this.deps.hints.onDelivered(target, hint);
    }

    const { hintRetryMs } = this.deps.limits;
    if (this.isStopped) return;
    this.skipped.set(target, (this.skipped.get(target) ?? 0) + results.length - done);
    const mayGoOn = done > 0 || results.includes(undefined);
    this.next(target, mayGoOn ? 0 : jitter(this.deps.random, hintRetryMs, SPREAD));
  }

  private isUndeliverable({ entry: { storageKey, state } }: SentHint, status: MergeResult["status"]): boolean {
    const { replica, ring, latticeOf } = this.deps;
    // A replica acknowledges the records of a dropped bucket without storing them.
    if (status === "ok") return replica.isForgotten(storageKey) && replica.isStray(storageKey, state);
    if (status !== "refused") return false;
    // The conversion has waited for all hints, but not for those of an old disk, or of a node that was no member.
    if (latticeOf(bucketIn(storageKey)) === converted) return true;
    // Once layouts change, a refused hint may be for a replica that comes or goes (hint-rerouting.ts).
    return (
      ring.topologyVersion === FIRST_TOPOLOGY_VERSION ||
      replica.isStray(storageKey, state) ||
      !canDecode(latticeOf(bucketIn(storageKey)), state)
    );
  }

  /** The hint may be the only copy of a write at ANY, so it is removed only when the shelf has it. */
  private shelve(target: NodeId, hint: SentHint): void {
    const { shelf, hints, meter } = this.deps;
    shelf.keep(hint.entry.storageKey, hint.entry.state, (error) => {
      if (error !== undefined || this.isStopped) return;
      meter.count("murmur_hints_dropped_total", { reason: "refused" });
      hints.onDelivered(target, hint);
    });
  }

  private isStale({ entry }: SentHint): boolean {
    const { entryAges } = this.deps;
    return !entryAges.isClockOff && !entryAges.isAcceptable(entry.createdAtUs);
  }

  private sweepIn(delayMs: number): Cancel {
    return this.deps.clock.after(delayMs, () => {
      const { hints, limits } = this.deps;
      const areAllChecked = hints.counts().every(({ node }) => hints.expire(node));
      const hasHints = hints.progress.hints > 0;
      this.cancelSweep = hasHints ? this.sweepIn(areAllChecked ? limits.hintAgeMsMax / SWEEPS : 0) : undefined;
    });
  }
}

export interface FlushOutcome {
  /** The number of hints when the flush began. */
  readonly hints: number;
  /** How many of them still wait: 0, unless the timeout came first. */
  readonly left: number;
}

interface FlushDeps {
  readonly clock: Clock;
  readonly limits: Pick<Limits, "hintFlushesPendingMax">;
  readonly hints: HintStore;
}

interface Waiter {
  readonly lastWrite: number;
  readonly hints: number;
  left: number;
  readonly cancel: Cancel;
  readonly done: (outcome: FlushOutcome) => void;
}

/** A flush waits until the hints that existed at its start are delivered or given up. Later hints do not delay it. */
export class Flushes {
  private readonly waiters = new Set<Waiter>();
  /** Flushes that were requested before the hints on disk were loaded; undefined once they are loaded. */
  private early: Array<() => void> | undefined = [];

  constructor(private readonly deps: FlushDeps) {}

  /** Begins the flushes that were requested while the stored hints were being loaded. */
  onHintsLoaded(): void {
    const { early = [] } = this;
    this.early = undefined;
    for (const begin of early) begin();
  }

  /**
   * Begins a flush that waits for at most `timeoutMs`. Returns false if too many flushes wait already, and then `done`
   * is not called.
   */
  begin(timeoutMs: number, done: (outcome: FlushOutcome) => void): boolean {
    if (this.waiters.size + (this.early?.length ?? 0) >= this.deps.limits.hintFlushesPendingMax) return false;
    if (this.early === undefined) this.wait(timeoutMs, done);
    else this.early.push(() => this.wait(timeoutMs, done));
    return true;
  }

  /** The writes `first` to `next` - 1 of a hint were delivered or dropped. */
  onSettled(first: number, next: number): void {
    for (const waiter of this.waiters) {
      if (first > waiter.lastWrite || next <= waiter.lastWrite) continue;
      waiter.left--;
      if (waiter.left === 0) this.end(waiter);
    }
  }

  /** Ends all flushes: the node stops, and delivers nothing any more. */
  stop(): void {
    for (const waiter of this.waiters) this.end(waiter);
  }

  private wait(timeoutMs: number, done: (outcome: FlushOutcome) => void): void {
    const { hints, lastWrite } = this.deps.hints.progress;
    const cancel = this.deps.clock.after(timeoutMs, () => this.end(waiter));
    const waiter = { lastWrite, hints, left: hints, cancel, done };
    this.waiters.add(waiter);
    if (hints === 0) this.end(waiter);
  }

  private end(waiter: Waiter): void {
    this.waiters.delete(waiter);
    waiter.cancel();
    waiter.done({ hints: waiter.hints, left: waiter.left });
  }
}
