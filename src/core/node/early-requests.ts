/**
 * Clients' requests that arrive before the node can serve them. It has not compared its clock with its peers' yet, since
 * its start or since a jump of that clock, or it has just started and has not fetched the changes of the cluster that it
 * has missed.
 *
 * All of these take milliseconds, so the requests wait instead of failing. After half of its time a request starts
 * in any case. If the node is still not able to serve it, it fails with the reason.
 */

import { timeLeftMs } from "../../util/request-time.js";
import type { JumpRound } from "../membership/jump-round.js";
import type { Clock } from "../ports.js";

/** Where the requests of one kind have their deadline. */
export interface Timing<Request> {
  timeoutOf(request: Request): number;
  shortened(request: Request, byMs: number): Request;
}

interface WithTimeout {
  readonly timeoutMs: number;
}

export const WITH_TIMEOUT = {
  timeoutOf: ({ timeoutMs }: WithTimeout): number => timeoutMs,
  shortened: <Request extends WithTimeout>(request: Request, byMs: number): Request => ({
    ...request,
    timeoutMs: timeLeftMs(request.timeoutMs, byMs),
  }),
};

const WAITING_SHARE = 0.5;

export class EarlyRequests {
  private readonly waiting = new Set<() => void>();

  /** The latest topology version that a peer had when this node started. */
  private topologyVersionOfPeers = 0;

  constructor(
    private readonly clock: Clock,
    private readonly ring: { readonly topologyVersion: number },
    private readonly isCompared: () => boolean,
    private readonly jumpRound: () => Pick<JumpRound, "isPending" | "beginIfDue" | "stopWaiting">,
  ) {}

  /**
   * Peers refuse a node that is two topology versions behind, but its own replica would respond with the records of a
   * dropped bucket.
   */
  get isOver(): boolean {
    const hasTopology = this.ring.topologyVersion + 1 >= this.topologyVersionOfPeers;
    return this.isCompared() && hasTopology && !this.jumpRound().isPending;
  }

  onLaterTopology(topologyVersion: number): void {
    if (!this.isCompared()) this.topologyVersionOfPeers = Math.max(this.topologyVersionOfPeers, topologyVersion);
  }

  /** Calls `begin` once, with the request and the rest of its time. */
  add<Request>(timing: Timing<Request>, request: NoInfer<Request>, begin: (request: Request) => void): void {
    this.jumpRound().beginIfDue();
    // A node that reaches no peer has nobody to wait for.
    if (this.isOver) return begin(request);

    const cameMs = this.clock.nowMs();
    const cancel = this.clock.after(timing.timeoutOf(request) * WAITING_SHARE, () => {
      // A node that cannot store the state must not delay each of its requests.
      if (this.isCompared()) this.topologyVersionOfPeers = 0;
      this.jumpRound().beginIfDue();
      // Nor must a peer that does not respond.
      if (this.waiting.has(start)) this.jumpRound().stopWaiting();
      start();
    });
    const start = () => {
      if (!this.waiting.delete(start)) return;
      cancel();
      begin(timing.shortened(request, this.clock.nowMs() - cameMs));
    };
    this.waiting.add(start);
  }

  /** Begins all waiting requests, if the node can serve them now. */
  beginAll(): void {
    if (this.isOver) for (const start of this.waiting) start();
  }
}
