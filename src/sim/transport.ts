/**
 * The port Transport in virtual time, with a network that may do all that the port allows.
 *
 * Frames are lost, duplicated, delayed and reordered (`NetworkConditions`); links are cut in one direction or both; nodes
 * crash, pause or become slow. All random numbers come from one seed and all time from one SimClock, so a run can be
 * repeated exactly.
 *
 * Frames that one node sends together to another travel in packets. A packet is one input of the receiver, like one
 * read of a socket. Where packets end is random, because a receiver must not depend on it.
 *
 * Invariants: nothing is delivered inside `send` or `release`. Each delivery is a copy made on arrival, so nodes
 * share no memory, and a sender that changes bytes after sending them is found out.
 */

import { DEFAULT_LIMITS } from "../core/config/limits.js";
import type { Lane, NodeId, Transport } from "../core/ports.js";
import { LaneQueue, laneBytes } from "../core/rpc/lanes.js";
import { assert } from "../util/assert.js";
import { asBuffer, copyOf } from "../util/bytes.js";
import { fraction, type Random } from "../util/seeded-random.js";
import type { Event, SimClock } from "./clock.js";

/** What the network does to packets. Rates are from 0 to 1. */
export interface NetworkConditions {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  readonly lossRate: number;
  readonly duplicateRate: number;
  /** How often a frame travels in the same packet as the one before it. */
  readonly togetherRate: number;
}

export const CALM: NetworkConditions = {
  delayMsMin: 0.05,
  delayMsMax: 0.5,
  lossRate: 0,
  duplicateRate: 0,
  togetherRate: 0.5,
};

/** Packets to a process that is further behind than this are lost. */
const BACKLOG_MS_MAX = 3000;

export interface NetworkStatistics {
  sent: number;
  delivered: number;
  duplicated: number;
  /** Frames that never arrived, for any reason. */
  lost: number;
}

interface Packet {
  readonly from: SimPort;
  /** The receiving process at the time of sending. A later process of the same node does not get the packet. */
  readonly to: SimPort;
  readonly frames: readonly Uint8Array[];
}

export class SimNetwork {
  weather: NetworkConditions = CALM;
  /** The minimum delay between two nodes, whatever the weather. */
  distanceMs: (from: NodeId, to: NodeId) => number = () => 0;
  /** How long a process works on one frame; later frames wait. */
  msPerFrame = 0;
  /** How many bytes a node may send to one peer in one turn, by lane. */
  laneBytes: Readonly<Record<Lane, number>> = laneBytes(DEFAULT_LIMITS);
  /** Nodes that count as not connected with any peer, as just before or after a connection. Their frames still travel. */
  readonly unconnected = new Set<NodeId>();
  readonly statistics: NetworkStatistics = { sent: 0, delivered: 0, duplicated: 0, lost: 0 };
  private readonly ports = new Map<NodeId, SimPort>();
  private readonly cuts = new Map<NodeId, Set<NodeId>>();
  private readonly slowness = new Map<NodeId, number>();
  /** The delays of frames that are to be held back, by a text that only they contain. */
  private readonly heldBack = new Map<string, number>();
  /** When a process will have handled everything that has arrived. */
  private readonly busyUntilMs = new Map<SimPort, number>();
  /** Packets that arrived at a paused node, in order of arrival. */
  private readonly waiting = new Map<NodeId, Packet[]>();

  constructor(
    private readonly clock: SimClock,
    private readonly random: Random,
  ) {}

  /** Attaches a process to the network; after a crash, the next process of the same node. */
  port(node: NodeId): Transport {
    assert(!this.ports.has(node), `${node} is attached already`);
    const port = new SimPort(node, this);
    this.ports.set(node, port);
    return port;
  }

  /**
   * A crash: packets to the node are lost. So are packets from it, unless `lastWordsArrive`: a kernel may still send
   * what a killed process has written.
   */
  detach(node: NodeId, lastWordsArrive = false): void {
    const port = this.ports.get(node);
    assert(port !== undefined, `${node} is not attached`);
    port.close(lastWordsArrive);
    this.ports.delete(node);
    this.busyUntilMs.delete(port);
    for (const packet of this.waiting.get(node) ?? []) this.lose(packet.frames);
    this.waiting.delete(node);
  }

  /** Cuts the link from `from` to `to`, also for packets on their way. The other direction is not changed. */
  cut(from: NodeId, to: NodeId): void {
    this.cuts.getOrInsert(from, new Set()).add(to);
  }

  /** Cuts all links between different groups, both ways. A node in no group keeps its links. */
  partition(groups: ReadonlyArray<readonly NodeId[]>): void {
    for (const group of groups) {
      for (const other of groups) {
        if (other === group) continue;
        for (const from of group) for (const to of other) this.cut(from, to);
      }
    }
  }

  /** Ends all cuts. */
  heal(): void {
    this.cuts.clear();
  }

  /** A gray node: everything to and from it takes `factor` times as long. 1 is healthy. */
  slow(node: NodeId, factor: number): void {
    assert(factor > 0, "a factor is positive");
    this.slowness.set(node, factor);
  }

  /** Pauses a process: arriving packets wait. Packets that it has sent still arrive. */
  pause(node: NodeId): void {
    if (!this.waiting.has(node)) this.waiting.set(node, []);
  }

  /**
   * Resumes a process, which reads what has arrived: packets from one sender become one input, like a full socket
   * buffer.
   */
  resume(node: NodeId): void {
    const packets = this.waiting.get(node) ?? [];
    this.waiting.delete(node);
    for (const packet of joined(packets)) this.clock.after(0, () => this.arrive(packet));
  }

  /** Lets the next frame that contains this text leave so much later. The returned function takes that back. */
  holdBack(text: string, delayMs: number): () => void {
    this.heldBack.set(text, delayMs);
    return () => void this.heldBack.delete(text);
  }

  private isHeldBack(from: SimPort, to: SimPort, frame: Uint8Array): boolean {
    for (const [text, delayMs] of this.heldBack) {
      if (!asBuffer(frame).includes(text)) continue;
      this.heldBack.delete(text);
      this.clock.after(delayMs, () => this.travel({ from, to, frames: [frame] }));
      return true;
    }
    return false;
  }

  /** Sends frames that a port has released together. */
  depart(from: SimPort, to: NodeId, all: readonly Uint8Array[]): void {
    this.statistics.sent += all.length;
    const port = this.ports.get(to);
    if (port === undefined) {
      this.lose(all);
      return;
    }
    const frames = this.heldBack.size === 0 ? all : all.filter((frame) => !this.isHeldBack(from, port, frame));
    if (frames.length === 1) return this.travel({ from, to: port, frames });
    let first = 0;
    for (let next = 1; next <= frames.length; next++) {
      if (next < frames.length && this.happens(this.weather.togetherRate)) continue;
      this.travel({ from, to: port, frames: frames.slice(first, next) });
      first = next;
    }
  }

  private travel(packet: Packet): void {
    if (this.happens(this.weather.lossRate) || this.isCut(packet)) {
      this.lose(packet.frames);
      return;
    }
    this.clock.schedule(new Arrival(this, packet), this.delayMs(packet));
    if (!this.happens(this.weather.duplicateRate)) return;
    this.statistics.duplicated += packet.frames.length;
    this.clock.schedule(new Arrival(this, packet), this.delayMs(packet));
  }

  arrive(packet: Packet): void {
    if (packet.to.isClosed || packet.from.isSilenced || this.isCut(packet)) {
      this.lose(packet.frames);
      return;
    }
    if (this.msPerFrame === 0) this.deliver(packet);
    else this.queue(packet);
  }

  /**
   * Packets are handled one after the other. When the queue is too long they are lost, as with a kernel's full
   * buffers.
   */
  private queue(packet: Packet): void {
    const nowMs = this.clock.nowMs();
    const fromMs = Math.max(nowMs, this.busyUntilMs.get(packet.to) ?? 0);
    if (fromMs - nowMs > BACKLOG_MS_MAX) return this.lose(packet.frames);
    this.busyUntilMs.set(packet.to, fromMs + this.msPerFrame * packet.frames.length);
    this.clock.after(fromMs - nowMs, () => (packet.to.isClosed ? this.lose(packet.frames) : this.deliver(packet)));
  }

  private deliver(packet: Packet): void {
    const waiting = this.waiting.get(packet.to.node);
    if (waiting !== undefined) {
      waiting.push(packet);
      return;
    }
    this.statistics.delivered += packet.frames.length;
    packet.to.deliver(
      packet.from.node,
      packet.frames.map((frame) => copyOf(frame)),
    );
  }

  private delayMs({ from, to }: Packet): number {
    const { delayMsMin, delayMsMax } = this.weather;
    const delayMs =
      this.distanceMs(from.node, to.node) + delayMsMin + (delayMsMax - delayMsMin) * fraction(this.random);
    return delayMs * (this.slowness.get(from.node) ?? 1) * (this.slowness.get(to.node) ?? 1);
  }

  private isCut({ from, to }: Packet): boolean {
    return this.cuts.get(from.node)?.has(to.node) === true;
  }

  private lose(frames: readonly Uint8Array[]): void {
    this.statistics.lost += frames.length;
  }

  /** Draws whether something happens. A rate of 0 takes no random number, so a fault that is off changes nothing. */
  private happens(rate: number): boolean {
    return rate > 0 && fraction(this.random) < rate;
  }
}

/** The arrival of a packet: the most frequent event, and one that is never cancelled. */
class Arrival implements Event {
  atMs = 0;
  readonly isCancelled = false;
  constructor(
    private readonly network: SimNetwork,
    private readonly packet: Packet,
  ) {}

  run(): void {
    this.network.arrive(this.packet);
  }
}

/** One packet for each pair of sender and receiver, in order of arrival. */
function joined(packets: readonly Packet[]): Packet[] {
  const result: Packet[] = [];
  for (const packet of packets) {
    const index = result.findIndex(({ from, to }) => from === packet.from && to === packet.to);
    if (index < 0) result.push(packet);
    else result[index] = { ...packet, frames: [...(result[index] as Packet).frames, ...packet.frames] };
  }
  return result;
}

/** One node's end of the network, from its start to its crash. */
class SimPort implements Transport {
  private readonly queues = new Map<NodeId, LaneQueue>();
  /** Queues with frames of this turn, in the order of their first frame. */
  private queued: { readonly to: NodeId; readonly queue: LaneQueue }[] = [];
  private receiver: ((from: NodeId, frames: readonly Uint8Array[]) => void) | undefined;
  isClosed = false;
  /** Whether even the frames that were sent before the crash are lost. */
  isSilenced = false;

  constructor(
    readonly node: NodeId,
    private readonly network: SimNetwork,
  ) {}

  send(to: NodeId, bytes: Uint8Array, lane: Lane = "small"): void {
    assert(to !== this.node, "a node does not send to itself");
    assert(bytes.length > 0, "a frame holds at least one byte");
    if (this.isClosed) return;
    const queue = this.queues.get(to) ?? this.open(to);
    if (!this.queued.some((each) => each.queue === queue)) this.queued.push({ to, queue });
    if (!queue.push(bytes, lane)) this.network.statistics.lost++;
  }

  onReceive(receiver: (from: NodeId, frames: readonly Uint8Array[]) => void): void {
    assert(this.receiver === undefined, "a transport has one receiver");
    this.receiver = receiver;
  }

  /** The simulated network has no connections. */
  onReconnected(): void {}

  release(): void {
    if (this.queued.length === 0) return;
    // `depart` sends nothing new, so the list does not change in the loop.
    for (const { to, queue } of this.queued) {
      queue.release();
      // The line has no limit here, so all queued frames leave, in the order of their lanes.
      this.network.depart(this, to, queue.take(Number.POSITIVE_INFINITY));
    }
    this.queued = [];
  }

  isConnected(to: NodeId): boolean {
    const { unconnected } = this.network;
    return !unconnected.has(to) && !unconnected.has(this.node);
  }

  private open(to: NodeId): LaneQueue {
    const queue = new LaneQueue(this.network.laneBytes, 0);
    this.queues.set(to, queue);
    return queue;
  }

  deliver(from: NodeId, frames: readonly Uint8Array[]): void {
    this.receiver?.(from, frames);
  }

  close(lastWordsArrive: boolean): void {
    this.isClosed = true;
    this.isSilenced = !lastWordsArrive;
    this.queues.clear();
    this.queued = [];
  }
}
