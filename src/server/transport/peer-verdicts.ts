/**
 * Decides whether this node is misconfigured: it collects which peers accepted the handshake with this node, and which
 * refused it.
 *
 * A misconfigured new node must stop and name the wrong field. A running member must not stop because a misconfigured
 * node has joined. So a node that any member has ever accepted only logs refusals. A node that no member has accepted,
 * and that a senior peer has refused, gives up after `handshakeVerdictMs`. (A peer is senior if others have accepted
 * it, or if it runs for longer.) If two nodes have the same id it waits longer, because the other one may be a dead
 * connection of this node's former process.
 *
 * Refusals repeat with every dial. The 1st, 2nd, 4th, 8th, … is logged.
 */

import type { Limits } from "../../core/config/limits.js";
import type { Cancel, Clock, Log, NodeId } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import type { RefusedEnd } from "./handshake.js";
import { type Refusal, refusalSentence } from "./handshake.js";

/** Strangers can cause any number of different warnings, so their counters are limited. */
const COUNTED_MAX = 1024;

export class PeerVerdicts {
  isSettled = false;
  handshakesRefused = 0;
  private readonly counts = new Map<string, number>();
  private cancelVerdict: Cancel | undefined;
  private latest: Refusal | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly limits: Limits,
    private readonly log: Log,
    private readonly onVerdict: (refusal: Refusal) => void,
  ) {}

  /** A senior peer refused this node, and none has accepted it so far. */
  get isSuspect(): boolean {
    return !this.isSettled && this.latest !== undefined;
  }

  onAccepted(peer: NodeId): void {
    this.isSettled = true;
    this.cancelVerdict?.();
    for (const key of this.counts.keys()) if (key.startsWith(`${peer}\n`)) this.counts.delete(key);
  }

  onRefused({ refusal, bySenior }: RefusedEnd): void {
    this.handshakesRefused++;
    const { peer, field, ours, theirs } = refusal;
    this.warn([peer, field, ours, theirs].join("\n"), refusalSentence(refusal), { ...refusal });
    if (this.isSettled || !bySenior) return;
    this.latest = refusal;
    this.cancelVerdict ??= this.clock.after(this.verdictMs(field), () => this.giveUp());
  }

  /** Logs a sentence the 1st, 2nd, 4th, … time that `key` comes. */
  warn(key: string, sentence: string, facts: Record<string, unknown>): void {
    if (this.counts.size >= COUNTED_MAX && !this.counts.has(key)) this.counts.clear();
    const times = (this.counts.get(key) ?? 0) + 1;
    this.counts.set(key, times);
    if (Number.isInteger(Math.log2(times))) this.log.warn(sentence, { ...facts, times });
  }

  close(): void {
    this.cancelVerdict?.();
  }

  private giveUp(): void {
    assert(!this.isSettled && this.latest !== undefined, "an acceptance cancels the verdict");
    this.onVerdict(this.latest);
  }

  private verdictMs(field: string): number {
    const { handshakeVerdictMs, peerSilenceMsMax, pingIntervalMs, dialRetryMsMax } = this.limits;
    if (field !== "node id") return handshakeVerdictMs;
    return Math.max(handshakeVerdictMs, peerSilenceMsMax + pingIntervalMs + 2 * dialRetryMsMax);
  }
}
