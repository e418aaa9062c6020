/**
 * A put or delete of a register whose simulated client chooses the stamp. It follows the steps of the real client
 * (client/requests/call-stamp.ts), and makes the requests that the edge would decode (server/http/call-stamps.ts).
 */
import { callStampOf } from "../core/coordinator/call-stamp.js";
import type { WriteOutcome, WriteRequest } from "../core/coordinator/requests.js";
import type { Stamp } from "../core/crdt/stamp.js";
import type { NodeId } from "../core/ports.js";
import type { BackgroundRequest } from "../core/queue/background-queue.js";
import { happens } from "../util/seeded-random.js";
import { ClientClock } from "./client-clock.js";
import type { ClientHost } from "./client-host.js";

/** What a call does after a response. It waits if it has ended, or if another attempt of its round is under way. */
export type NextStep = "succeed" | "second-round" | "retry" | "wait";

export class StampedCall {
  /** The client's stamp for this round, and the true time at which it was taken. */
  private round: { readonly stamp: Stamp; readonly begunMs: number } | undefined;
  private aboveUs: number | undefined;
  private readonly underWay = new Set<WriteRequest>();
  /** Whether an attempt of this round has failed, and may have been applied. */
  private isUnknown = false;

  /** A put with `ttlMs` expires that long after the beginning of its round. */
  constructor(
    private readonly clock: ClientClock,
    private readonly request: WriteRequest,
    private readonly ttlMs?: number,
  ) {}

  /** The request of the next attempt. It gets a new stamp only if no attempt of its round can have been applied. */
  next(node: NodeId): WriteRequest {
    const { clock, request, ttlMs } = this;
    const nowMs = clock.cluster.clock.wallMs();
    const isRepeated = this.isUnknown || this.underWay.size > 0;
    if (this.round === undefined || !isRepeated) this.round = { stamp: clock.nextStamp(node), begunMs: nowMs };

    const { stamp, begunMs } = this.round;
    const callStamp = callStampOf(stamp.timeUs, stamp.actor, this.aboveUs, request.context);
    // A repeated attempt keeps its stamp, but is dated by the client's present clock.
    const attempt = isRepeated
      ? { begunUs: clock.timeUs(begunMs, node), repeatedMs: Math.floor(nowMs - begunMs) }
      : { begunUs: stamp.timeUs, repeatedMs: undefined };
    const expiry = ttlMs === undefined ? {} : { expiresAtMs: Math.floor(stamp.timeUs / 1000) + ttlMs };
    const sent = { ...request, op: { ...request.op, ...expiry }, attempt, callStamp };
    this.underWay.add(sent);
    return sent;
  }

  isAwaited(sent: WriteRequest): boolean {
    return this.underWay.has(sent);
  }

  onResponse(sent: WriteRequest, node: NodeId, outcome: WriteOutcome): NextStep {
    const { clock } = this;
    const clockMs = sent.attempt && clock.cluster.member(node).clockForClient(sent.attempt, !outcome.ok);
    if (clockMs !== undefined || (outcome.ok && outcome.clockMs !== undefined)) clock.copyFrom(node);
    if (!this.isAwaited(sent)) return "wait";

    if (outcome.ok) {
      this.underWay.clear();
      return "succeed";
    }
    const { aboveUs, mayHaveApplied } = outcome.failure;
    if (aboveUs === undefined || this.aboveUs !== undefined) return this.onFailure(sent, mayHaveApplied);

    // No attempt of the first round may end the call below an attempt of the second.
    this.underWay.clear();
    this.isUnknown = false;
    this.aboveUs = aboveUs;
    return "second-round";
  }

  /** An attempt has failed, or has lost its connection. */
  onFailure(sent: WriteRequest, mayHaveApplied: boolean): NextStep {
    if (!this.underWay.delete(sent)) return "wait";
    this.isUnknown ||= mayHaveApplied;
    return this.underWay.size === 0 ? "retry" : "wait";
  }
}

const PLAIN_CHANCE = 0.25;

/** Sends the writes of clients that do not retry. Most writes of registers get a stamp, and a second round if need be. */
export class Writer {
  private readonly clock: ClientClock;

  constructor(private readonly host: ClientHost) {
    this.clock = new ClientClock(host.cluster, host.random, host.clocks);
  }

  write(
    node: NodeId,
    request: WriteRequest,
    done: (outcome: WriteOutcome) => void,
    background?: BackgroundRequest,
  ): void {
    const { cluster, random } = this.host;
    const member = cluster.member(node);
    const { type, cells = type, isAgreed } = member.config.buckets.get(request.bucket) ?? member.config.defaults;
    if (cells !== "register" || isAgreed || happens(random, PLAIN_CHANCE))
      return member.write(request, done, background);

    // The checkers expect the write in the bucket as it is now, so a second round is refused after a drop or a conversion.
    const call = new StampedCall(this.clock, { checkedAtVersion: member.ring.topologyVersion, ...request });
    const sendRound = (isSecond: boolean) => {
      const sent = call.next(node);
      const onOutcome = (outcome: WriteOutcome) => {
        if (call.onResponse(sent, node, outcome) === "second-round") sendRound(true);
        else if (outcome.ok || !isSecond) done(outcome);
        else done({ ...outcome, failure: { ...outcome.failure, mayHaveApplied: true } });
      };
      member.write(sent, onOutcome, background);
    };
    sendRound(false);
  }
}
