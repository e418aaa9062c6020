/**
 * Clients' requests that arrive before the node can serve them, because it has just started and has not compared its
 * clock with its peers' yet.
 *
 * The comparison takes milliseconds, so the requests wait instead of failing. After half of its time a request starts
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

  constructor(private readonly clock: Clock) {}

  /** Calls `begin` once, with the request and the rest of its time. */
  add<Request extends Timed>(request: Request, begin: (request: Request) => void): void {
    const cameMs = this.clock.nowMs();
    const cancel = this.clock.after(deadlineOf(request) * WAITING_SHARE, () => start());
    const start = () => {
      cancel();
      this.waiting.delete(start);
      begin(shortened(request, this.clock.nowMs() - cameMs));
    };
    this.waiting.add(start);
  }

  /** Begins all waiting requests, because the node can serve them now. */
  beginAll(): void {
    for (const start of this.waiting) start();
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
