/**
 * How long the acceptors have lately taken to respond to this node's proposers.
 *
 * A proposer that gives up a round ignores the responses on their way, and needs two new rounds. If it did so after a
 * fixed time, distant or overloaded replicas would get several times the work.
 */

import type { NodeId } from "../ports.js";

/** The share of a slow response's time that still counts after each further response. */
const DECAY = 0.9;

export class ResponseTimes {
  private readonly recentMs = new Map<NodeId, number>();

  /** The round trip of the pings stands in for the responses that this node has not had yet. */
  constructor(private readonly roundTripMsTo: (node: NodeId) => number) {}

  note(node: NodeId, tookMs: number): void {
    this.recentMs.set(node, Math.max(tookMs, DECAY * (this.recentMs.get(node) ?? 0)));
  }

  /** The time after which the responses of all these nodes are probably lost. */
  overdueAfterMs(nodes: readonly NodeId[]): number {
    return 2 * Math.max(0, ...nodes.map((node) => Math.max(this.recentMs.get(node) ?? 0, this.roundTripMsTo(node))));
  }
}
