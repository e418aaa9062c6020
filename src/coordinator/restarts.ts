/**
 * Restarts: a request that meets a change of the topology begins again within its deadline, and its client notices
 * nothing.
 *
 * Answers count only while this node is at the step in which it planned the request. So all frames behind an answer
 * have carried that step, and owners have refused them if it was too old (rpc/rpc.ts).
 *
 * An owner at another step may refuse, or not know yet that it is an owner. Whichever node is behind learns the step
 * soon, so such an answer does not make the request fail.
 */

import type { NodeId } from "../ports.js";
import type { CoordinatorParts } from "./coordinator.js";

/** The first wait for a node to learn a step. It doubles, so an attempt soon has time for owners that are far away. */
const PAUSE_MS = 5;

export class Restarts {
  private step: number;
  /** Stands for the timer that is running. */
  private waiting: object | undefined;

  /** `count`: how often the request has begun again so far. */
  constructor(
    private readonly parts: Pick<CoordinatorParts, "ring" | "stepOf" | "meter">,
    private readonly timers: { after(delayMs: number, fn: () => void): void },
    private readonly beginAgain: (count: number) => void,
    private count = 0,
  ) {
    this.step = parts.ring.step;
  }

  /** Whether this node has gone on to another step since the request was planned. */
  get isOutdated(): boolean {
    return this.parts.ring.step !== this.step;
  }

  /** Whether the request will begin again, unless it has its answer before. */
  get isPending(): boolean {
    return this.waiting !== undefined;
  }

  /** Whether the node that has just replied was at another step than the request. */
  isOutOfStep(node: NodeId): boolean {
    return this.parts.stepOf(node) !== this.step;
  }

  /** A node has just given an answer that does not count. */
  onUncounted(node: NodeId): void {
    if (this.isOutOfStep(node)) this.soon();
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
    this.step = this.parts.ring.step;
    this.parts.meter.count("murmur_requests_restarted_total");
    this.beginAgain(this.count);
  }

  cancel(): void {
    this.waiting = undefined;
  }
}
