/**
 * The requests of one call that have no outcome yet, and the timers that give them up.
 *
 * When the call ends, they are cancelled, or followed until its deadline, because their latency helps with the next
 * choice of a node.
 */

import type { InFlightRequest } from "../connection/endpoint.js";
import type { ClientWorld } from "../time/world.js";
import type { NodeEvidence } from "./node-evidence.js";
import { lastPartMs } from "./refused-calls.js";
import { isSilenceConclusive, UNSENT_SHARE_MAX } from "./retry.js";

/** What the requests need of their operation (operation.ts). */
export interface TimedOperation {
  readonly isOver: boolean;
  readonly isShortOfRoom: boolean;
  readonly evidence: Pick<NodeEvidence, "onSilence">;
  /** Called at the deadline of a call that has not ended. `wasSent`: a request may have reached its node. */
  onDeadline(wasSent: boolean): void;
  /** Called when a request was given up before it had left. */
  onUnsent(flight: InFlightRequest): void;
}

export class Flights {
  readonly underWay: Set<InFlightRequest> = new Set();
  private cancelDeadline: (() => void) | undefined;
  /** These cancel the timers of `watchUnsent`. */
  private unsentTimers: (() => void)[] | undefined;

  constructor(
    private readonly world: ClientWorld,
    private readonly timeoutMs: number,
    private readonly deadlineMs: number,
    private readonly operation: TimedOperation,
  ) {}

  get isAnyUnderWay(): boolean {
    return this.underWay.size > 0;
  }

  add(flight: InFlightRequest): void {
    this.underWay.add(flight);
    if (this.cancelDeadline !== undefined) this.watchUnsent(flight);
  }

  /** A request has its outcome. */
  remove(flight: InFlightRequest): void {
    this.underWay.delete(flight);
    if (this.operation.isOver && !this.isAnyUnderWay) this.cancelDeadline?.();
  }

  /** The call has ended. */
  end(wasHedged: boolean): void {
    this.cancelDeadline?.();
    if (this.isAnyUnderWay && wasHedged) this.cancelLosers();
    if (this.isAnyUnderWay) this.follow();
    else if (this.unsentTimers !== undefined) for (const cancel of this.unsentTimers) cancel();
  }

  /** Most calls end before their hedge is due, and so need only that one timer. */
  awaitDeadline(): void {
    if (this.operation.isOver || this.cancelDeadline !== undefined) return;
    const { world } = this;
    this.cancelDeadline = world.after(Math.max(0, this.deadlineMs - world.nowMs()), () => this.onDeadline());
    for (const flight of this.underWay) this.watchUnsent(flight);
  }

  /** Gives a request up if it waits for a connection for nearly all its time. The call still ends at its deadline. */
  private watchUnsent(flight: InFlightRequest): void {
    if (flight.wasSent) return;
    const { world } = this;
    const dueMs = this.operation.isShortOfRoom
      ? this.deadlineMs - lastPartMs(this.timeoutMs)
      : flight.startedMs + (this.deadlineMs - flight.startedMs) * UNSENT_SHARE_MAX;
    const cancel = world.afterIdle(Math.max(0, dueMs - world.nowMs()), () => {
      if (flight.wasSent || !this.underWay.delete(flight)) return;
      this.timeOut(flight);
      this.operation.onUnsent(flight);
    });
    this.unsentTimers ??= [];
    this.unsentTimers.push(cancel);
  }

  /** Gives up a request whose time is over. Returns whether it may have reached its node. */
  private timeOut(flight: InFlightRequest): boolean {
    const nowMs = this.world.nowMs();
    const silenceMs = nowMs - flight.startedMs;
    if (!isSilenceConclusive(silenceMs, this.timeoutMs)) return flight.drop();
    this.operation.evidence.onSilence(flight.endpoint, silenceMs, nowMs);
    return flight.expire();
  }

  /** Gives up the requests under way. Returns whether any of them may have reached a node. */
  drop(): boolean {
    let wasSent = false;
    for (const flight of this.underWay) wasSent = flight.drop() || wasSent;
    this.underWay.clear();
    return wasSent;
  }

  /** Cancels the reads that have lost the race, so that a node that is behind need not catch up on them. */
  private cancelLosers(): void {
    for (const flight of this.underWay) {
      if (!flight.endpoint.mayCancel(flight)) continue;
      flight.drop();
      this.underWay.delete(flight);
    }
  }

  /** Lets the other requests go on until the deadline, without keeping the process alive. */
  private follow(): void {
    const { world } = this;
    for (const flight of this.underWay) flight.unref();
    this.cancelDeadline = world.afterIdle(Math.max(0, this.deadlineMs - world.nowMs()), () => this.onDeadline());
  }

  /** Reads the sockets first: if this process was paused, the nodes may have responded in time. */
  private onDeadline(): void {
    this.world.soon(() => {
      let wasSent = false;
      for (const flight of this.underWay) wasSent = this.timeOut(flight) || wasSent;
      this.underWay.clear();
      if (!this.operation.isOver) this.operation.onDeadline(wasSent);
    });
  }
}
