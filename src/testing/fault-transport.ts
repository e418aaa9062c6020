/**
 * A transport that fails on command. It wraps the real one. It can drop frames to and from other nodes, and send frames
 * late.
 *
 * A cut is applied at both nodes, for two reasons: one of them may be paused and not get the command, and frames that
 * already wait in a socket must not arrive after the cut.
 *
 * Invariant: delayed frames take at most `heldBytesMax`. More are dropped, which the port `Transport` permits.
 */

import type { Clock, Lane, NodeId, Transport } from "../core/ports.js";
import { fraction, type Random } from "../util/seeded-random.js";

/** How slow a node is: this share of the messages that it sends to other nodes leaves late. */
export interface Slowness {
  /** The share of delayed messages, from 0 to 100. */
  readonly percent: number;
  /** How much later they leave, in milliseconds. */
  readonly delayMs: number;
}

/** All network faults of one node. */
export interface Faults {
  /** Nodes that get nothing from this one. */
  readonly cutTo: readonly NodeId[];
  /** Nodes from which this one gets nothing. */
  readonly cutFrom: readonly NodeId[];
  readonly slowness: Slowness;
  /** The delay of all frames to each node of another datacenter. */
  readonly distances: readonly { readonly to: NodeId; readonly delayMs: number }[];
}

export const NO_FAULTS: Faults = {
  cutTo: [],
  cutFrom: [],
  slowness: { percent: 0, delayMs: 0 },
  distances: [],
};

interface DelayedFrame {
  readonly to: NodeId;
  readonly bytes: Uint8Array;
  readonly lane: Lane | undefined;
}

export class FaultTransport implements Transport {
  /**
   * The faults may be set at any time. Delayed frames keep their delay, but are dropped if their node is cut off by
   * then.
   */
  faults: Faults = NO_FAULTS;
  /** The delayed frames of the present turn, by their delay. The delay begins when the turn is released. */
  private readonly delayed = new Map<number, DelayedFrame[]>();
  private heldBytes = 0;

  constructor(
    private readonly inner: Transport,
    private readonly clock: Clock,
    private readonly random: Random,
    private readonly heldBytesMax: number,
  ) {}

  send(to: NodeId, bytes: Uint8Array, lane?: Lane): void {
    if (this.faults.cutTo.includes(to)) return;
    const delayMs = this.delayMsTo(to);
    if (delayMs === 0) return this.inner.send(to, bytes, lane);
    if (this.heldBytes + bytes.length > this.heldBytesMax) return;
    this.delayed.getOrInsert(delayMs, []).push({ to, bytes, lane });
    this.heldBytes += bytes.length;
  }

  onReceive(receiver: (from: NodeId, frames: readonly Uint8Array[]) => void): void {
    this.inner.onReceive((from, frames) => {
      if (!this.faults.cutFrom.includes(from)) receiver(from, frames);
    });
  }

  onReconnected(listener: (peer: NodeId) => void): void {
    this.inner.onReconnected(listener);
  }

  isConnected(to: NodeId): boolean {
    return this.inner.isConnected(to);
  }

  release(): void {
    this.inner.release();
    if (this.delayed.size === 0) return;
    for (const [delayMs, frames] of this.delayed) this.clock.after(delayMs, () => this.sendDelayed(frames));
    this.delayed.clear();
  }

  private sendDelayed(frames: readonly DelayedFrame[]): void {
    for (const { to, bytes, lane } of frames) {
      this.heldBytes -= bytes.length;
      if (!this.faults.cutTo.includes(to)) this.inner.send(to, bytes, lane);
    }
    this.inner.release();
  }

  private delayMsTo(to: NodeId): number {
    const { slowness, distances } = this.faults;
    const isLate = slowness.percent > 0 && fraction(this.random) * 100 < slowness.percent;
    return (isLate ? slowness.delayMs : 0) + (distances.find((each) => each.to === to)?.delayMs ?? 0);
  }
}
