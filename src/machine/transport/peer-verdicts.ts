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
 * But two wrong nodes accept each other. So an acceptance does not count against these refusals:
 * - That this node was removed is a fact from the cluster log. The verdict comes at once.
 * - If most members run for longer than this node, and have refused it from its start, it is the one that is wrong.
 *
 * Refusals repeat with every dial. The 1st, 2nd, 4th, 8th, … is logged.
 *
 * Nodes that share the same wrong secret or settings keep running, as in a network partition, unless most members
 * reject them and have been running for longer.
 */

import type { Limits } from "../../core/config/limits.js";
import type { Cancel, Clock, Log, NodeId } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import type { RefusedEnd } from "./handshake.js";
import { isAboutRemoval, isPeerTooOld, type Refusal, refusalSentence } from "./refusals.js";

/** Strangers can cause any number of different warnings, so their counters are limited. */
const COUNTED_MAX = 1024;

export class PeerVerdicts {
  isSettled = false;
  handshakesRefused = 0;
  private readonly counts = new Map<string, number>();
  private cancelVerdict: Cancel | undefined;
  private latest: Refusal | undefined;
  private hasGivenUp = false;
  /** The other members, and what each has said to this process. An acceptance is final. */
  private votes = new Map<NodeId, "accepted" | "refused" | undefined>();
  private selfIfMember: NodeId | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly limits: Limits,
    private readonly log: Log,
    private readonly onVerdict: (refusal: Refusal) => void,
  ) {}

  /** Whether peers have refused this node, so that it gives up unless that changes. */
  get isRefusedByPeers(): boolean {
    return this.hasGivenUp || this.latest !== undefined;
  }

  setMembers(others: readonly NodeId[], selfIfMember?: NodeId): void {
    this.selfIfMember = selfIfMember;
    this.votes = new Map(others.map((peer) => [peer, this.votes.get(peer)]));
  }

  onAccepted(peer: NodeId): void {
    this.isSettled = true;
    if (this.votes.has(peer)) this.votes.set(peer, "accepted");
    if (!this.isOutvoted) {
      this.cancelVerdict?.();
      this.cancelVerdict = undefined;
      this.latest = undefined;
    }
    for (const key of this.counts.keys()) if (key.startsWith(`${peer}\n`)) this.counts.delete(key);
  }

  onRefused({ refusal, bySenior, byOlder, isRemoved }: RefusedEnd): void {
    this.handshakesRefused++;
    const { peer, field, ours, theirs } = refusal;
    const sentence = refusalSentence(refusal, (node) => this.votes.has(node) || node === this.selfIfMember);
    this.warn([peer, field, ours, theirs].join("\n"), sentence, { ...refusal });
    if (isRemoved) return this.giveUp(refusal);
    // It is the peer that was removed, or that must be upgraded, however senior it is.
    if (isAboutRemoval(refusal) || isPeerTooOld(refusal)) return;
    if (byOlder && this.votes.has(peer)) this.votes.set(peer, this.votes.get(peer) ?? "refused");
    if (!bySenior || (this.isSettled && !this.isOutvoted)) return;
    this.latest = refusal;
    this.cancelVerdict ??= this.clock.after(this.verdictMs(field), () => {
      assert(this.latest !== undefined, "an acceptance cancels the verdict");
      this.giveUp(this.latest);
    });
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

  private get isOutvoted(): boolean {
    const refusals = [...this.votes.values()].filter((vote) => vote === "refused").length;
    return 2 * refusals > this.votes.size + 1;
  }

  private giveUp(refusal: Refusal): void {
    if (this.hasGivenUp) return;
    this.hasGivenUp = true;
    this.onVerdict(refusal);
  }

  private verdictMs(field: string): number {
    const { handshakeVerdictMs, peerSilenceMsMax, pingIntervalMs, dialRetryMsMax } = this.limits;
    if (field !== "node id") return handshakeVerdictMs;
    return Math.max(handshakeVerdictMs, peerSilenceMsMax + pingIntervalMs + 2 * dialRetryMsMax);
  }
}
