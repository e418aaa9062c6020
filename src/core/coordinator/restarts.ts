/**
 * Restarts a request that meets a change of the topology. The deadline stays, and the client notices nothing.
 *
 * Responses count only while the coordinator has the topology version with which it planned the request. So every
 * message behind a result has carried that version, and replicas refuse a version that is too old (core/rpc/rpc.ts).
 *
 * A replica with another version may refuse, or may not know yet that it is a replica of the key. The node that is
 * behind learns the new version soon, so such a response leads to a restart and not to a failure.
 */

import type { NodeId } from "../ports.js";
import type { CoordinatorDeps } from "./deps.js";

/** The first pause in which a node can learn a new topology. The pause doubles, to allow for distant replicas. */
const PAUSE_MS = 5;

export class Restarts {
  private topologyVersion: number;
  /** An object that stands for the running timer, so that a cancelled timer can tell that it is no longer wanted. */
  private waiting: object | undefined;

  /** `count` says how often the request has begun again so far. */
  constructor(
    private readonly deps: Pick<CoordinatorDeps, "ring" | "topologyVersionOf" | "meter">,
    private readonly timers: { after(delayMs: number, fn: () => void): void },
    private readonly beginAgain: (count: number) => void,
    private count = 0,
  ) {
    this.topologyVersion = deps.ring.topologyVersion;
  }

  /** Whether the coordinator's topology version has changed since the request was planned. */
  get isOutdated(): boolean {
    return this.deps.ring.topologyVersion !== this.topologyVersion;
  }

  /** Whether a restart is scheduled. The request may still succeed before it. */
  get isPending(): boolean {
    return this.waiting !== undefined;
  }

  /** Whether the node that has just responded has another topology version than the request. */
  hasOtherTopology(node: NodeId): boolean {
    return this.deps.topologyVersionOf(node) !== this.topologyVersion;
  }

  /** Schedules a restart if another topology version may explain why a node's response does not count. */
  onUncounted(node: NodeId): void {
    if (this.hasOtherTopology(node)) this.soon();
  }

  soon(): void {
    if (this.isPending) return;

    const waiting = {};
    this.waiting = waiting;
    this.timers.after(PAUSE_MS * 2 ** this.count, () => {
      if (this.waiting !== waiting) return;
      this.count++;
      this.now();
    });
  }

  now(): void {
    this.cancel();
    this.topologyVersion = this.deps.ring.topologyVersion;
    this.deps.meter.count("murmur_requests_restarted_total");
    this.beginAgain(this.count);
  }

  cancel(): void {
    this.waiting = undefined;
  }
}
