/**
 * Clients' requests that arrive before the node can serve them, because it has just started and has not compared its
 * clock with its peers' yet, or has not fetched the changes of the cluster that it has missed.
 *
 * Both take milliseconds, so the requests wait instead of failing. After half of its time a request starts
 * in any case. If the node is still not able to serve it, it fails with the reason.
 */

import { timeLeftMs } from "../../util/request-time.js";
import type { BatchRequest } from "../coordinator/batch.js";
import type { Clock } from "../ports.js";

/** A request with a deadline, or a batch of them. */
export type Timed = { readonly deadlineMs: number } | BatchRequest;

const WAITING_SHARE = 0.5;

export class EarlyRequests {
  private readonly waiting = new Set<() => void>();

  /** The latest step of the topology that a peer had when this node started. */
  private stepOfPeers = 0;

  constructor(
    private readonly clock: Clock,
    private readonly ring: { readonly step: number },
    private readonly isCompared: () => boolean,
  ) {}

  /** Peers refuse a node that is two steps behind, but its own replica would answer with the rows of a dropped bucket. */
  get isOver(): boolean {
    return this.isCompared() && this.ring.step + 1 >= this.stepOfPeers;
  }

  onLaterStep(step: number): void {
    if (!this.isCompared()) this.stepOfPeers = Math.max(this.stepOfPeers, step);
  }

  /** Calls `begin` once, with the request and the rest of its time. */
  add<Request extends Timed>(request: Request, begin: (request: Request) => void): void {
    const cameMs = this.clock.nowMs();
    const cancel = this.clock.after(deadlineOf(request) * WAITING_SHARE, () => {
      // A node that cannot store the state must not delay each of its requests.
      if (this.isCompared()) this.stepOfPeers = 0;
      start();
    });
    const start = () => {
      cancel();
      this.waiting.delete(start);
      begin(shortened(request, this.clock.nowMs() - cameMs));
    };
    this.waiting.add(start);
  }

  /** Begins all waiting requests, if the node can serve them now. */
  beginAll(): void {
    if (this.isOver) for (const start of this.waiting) start();
  }
}

function deadlineOf(request: Timed): number {
  if ("deadlineMs" in request) return request.deadlineMs;
  const items = [...request.reads, ...request.writes];
  // An empty batch has no deadline, and nothing to wait for.
  return items.length === 0 ? 0 : Math.min(...items.map(deadlineOf));
}

function shortened<Request extends Timed>(request: Request, byMs: number): Request {
  if ("deadlineMs" in request) return { ...request, deadlineMs: timeLeftMs(request.deadlineMs, byMs) };
  const each = <Item extends Timed>(items: readonly Item[]) => items.map((item) => shortened(item, byMs));
  return { ...request, reads: each(request.reads), writes: each(request.writes) };
}
