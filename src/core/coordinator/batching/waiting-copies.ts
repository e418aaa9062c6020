/**
 * Waiting copies: a write that waits for no peer, such as one at ONE on a replica of its key, need not hurry to them.
 *
 * A peer spends a message and a commit on each write that comes alone. So a copy for a peer that has not acknowledged
 * all earlier ones waits a moment, and leaves in one message with those that have come meanwhile (message-batching.ts):
 *
 *   put k1   n2 is idle       ->   n2: merge k1
 *   put k2   k1 awaits a reply     waits
 *   put k3                         waits
 *   the time is over          ->   n2: merge k2, k3
 *
 * They wait on after the acknowledgement, which mostly comes before the next write of a lone client. They leave early
 * ahead of any other message to their peer, so that no read or write overtakes them.
 */

import type { Cancel, Clock, NodeId } from "../../ports.js";
import type { Merge, Message, OnReply } from "../../rpc/messages.js";
import type { RpcCall } from "../../rpc/rpc.js";
import type { MessageBatcher } from "./message-batching.js";

/** A real timer is up to a millisecond late, so a copy waits for at most 3 ms. */
const WAIT_MS = 2;

/** How a write sends the copies that it does not wait for. */
export interface Copies {
  send(to: NodeId, merge: Merge, timeoutMs: number, onReply: OnReply<"merge">): void;
  /** Sends all waiting copies, because a write needs their replies after all. */
  sendWaiting(): void;
}

interface WaitingCopiesDeps {
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly messages: Pick<MessageBatcher, "call" | "isSendingTo" | "release">;
  /** So many copies fill a message, and wait no longer. */
  readonly copiesMax: number;
  /** Whether a copy can share its message with others. */
  readonly mayShare: (to: NodeId, merge: Merge) => boolean;
}

interface Copy {
  readonly merge: Merge;
  readonly deadlineMs: number;
  readonly onReply: OnReply<"merge">;
}

interface Peer {
  /** How many copies have no reply yet, the waiting ones included. */
  outstanding: number;
  waiting: Copy[];
}

export class WaitingCopies {
  private readonly peers = new Map<NodeId, Peer>();
  private cancelTimer: Cancel | undefined;

  constructor(private readonly deps: WaitingCopiesDeps) {}

  /** The copies of writes whose other messages go through `call`. A copy that does not wait goes the same way. */
  beside(call: RpcCall): Copies {
    return {
      send: (to, merge, timeoutMs, onReply) => {
        const { clock, messages, mayShare } = this.deps;
        if (!mayShare(to, merge)) return void call(to, merge, timeoutMs, onReply);

        const peer = this.peerOf(to);
        const isIdle = peer.outstanding++ === 0;
        const onResponded: OnReply<"merge"> = (reply) => {
          peer.outstanding--;
          onReply(reply);
        };
        if (isIdle || messages.isSendingTo(to)) call(to, merge, timeoutMs, onResponded);
        else this.hold(to, peer, { merge, deadlineMs: clock.nowMs() + timeoutMs, onReply: onResponded });
      },
      sendWaiting: () => this.sendAll(),
    };
  }

  /** Adds the copies that wait for a peer to the batched messages of this turn. Returns whether there were any. */
  addToBatch(to: NodeId): boolean {
    const peer = this.cancelTimer && this.peers.get(to);
    if (peer === undefined || peer.waiting.length === 0) return false;

    const { clock, messages } = this.deps;
    const { waiting } = peer;
    peer.waiting = [];
    const nowMs = clock.nowMs();
    for (const { merge, deadlineMs, onReply } of waiting) messages.call(to, merge, deadlineMs - nowMs, onReply);
    return true;
  }

  /**
   * Sends the copies that wait for a peer ahead of a message to it. An acknowledgement takes none along: nodes that all
   * coordinate writes would otherwise keep drawing each other's copies out, one at a time.
   */
  sendAheadOf(to: NodeId, message: Message): void {
    if (message.kind !== "merge-reply" && this.addToBatch(to)) this.deps.messages.release();
  }

  sendAll(): void {
    if (this.cancelTimer === undefined) return;
    for (const to of this.peers.keys()) this.addToBatch(to);
    this.cancelTimer();
    this.cancelTimer = undefined;
    this.deps.messages.release();
  }

  stop(): void {
    this.sendAll();
  }

  private hold(to: NodeId, peer: Peer, copy: Copy): void {
    this.cancelTimer ??= this.deps.clock.after(WAIT_MS, () => this.sendAll());
    if (peer.waiting.push(copy) === this.deps.copiesMax) this.addToBatch(to);
  }

  private peerOf(node: NodeId): Peer {
    const known = this.peers.get(node);
    if (known !== undefined) return known;
    const peer = { outstanding: 0, waiting: [] };
    this.peers.set(node, peer);
    return peer;
  }
}
