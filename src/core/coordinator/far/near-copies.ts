/**
 * Keeps large values from crossing between datacenters for a read that a near replica can serve.
 *
 * The question to a far replica waits for the first reply from this datacenter, which mostly is this node's own. If that
 * is large, the far replica gets its digest, and leaves out what is equal. Any other replica sends what it has, so no read
 * takes a further round trip. The rest of the read sees ordinary replies, and all its rules apply.
 */

import { timeLeftMs } from "../../../util/request-time.js";
import type { Cancel, NodeId } from "../../ports.js";
import type { Refused, Reply, Request } from "../../rpc/messages.js";
import type { CancelRequest, RpcCall } from "../../rpc/rpc.js";
import type { CoordinatorDeps } from "../deps.js";
import type { Plan } from "../quorum.js";

/** A question that names what its sender has already. */
export interface Conditional {
  readonly question: Request;
  /** Turns the reply to this question into that to the plain one. */
  restore(reply: Reply): Reply;
}

type OnAnyReply = (reply: Reply | undefined) => void;

/** A near replica that stalls delays the far ones by this time at most, and by this share of their timeout. */
const NEAR_WAIT_MS_MAX = 25;
const NEAR_WAIT_SHARE_MAX = 0.1;
const WRONG_LAYOUT: Refused = { kind: "refused", reason: "wrong-layout" };

export function hasFarReplicas({ groups }: Plan): boolean {
  for (const { replicas } of groups) for (const { distanceMs } of replicas) if (distanceMs !== undefined) return true;
  return false;
}

/** The calls of one read. Its `call` takes the place of that in the dependencies. */
export class NearCopies {
  private nearCalls = 0;
  private nearReply: Reply | undefined;
  private conditional: Conditional | undefined;
  /** The far questions that wait for a near reply. It is undefined once none waits any more. */
  private waiting: (() => void)[] | undefined = [];
  private cancelWait: Cancel | undefined;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly question: Request,
    /** Returns undefined if the near reply has nothing large. */
    private readonly conditionalOn: (nearReply: Reply) => Conditional | undefined,
  ) {}

  readonly call: RpcCall = (to, request, timeoutMs, onReply) => {
    const { ring, self, call } = this.deps;
    if (request !== this.question) return call(to, request, timeoutMs, onReply);
    if (ring.datacenterOf(to) === ring.datacenterOf(self)) return this.askNear(to, timeoutMs, onReply as OnAnyReply);
    if (this.waiting === undefined) return this.askFar(to, timeoutMs, onReply as OnAnyReply);
    return this.askFarSoon(this.waiting, to, timeoutMs, onReply as OnAnyReply);
  };

  private askNear(to: NodeId, timeoutMs: number, onReply: OnAnyReply): CancelRequest {
    this.nearCalls++;
    return this.deps.call(to, this.question, timeoutMs, (reply) => {
      this.nearCalls--;
      if (reply?.kind !== "refused") this.nearReply ??= reply;
      if (this.nearReply !== undefined || this.nearCalls === 0) this.endWait();
      onReply(reply);
    });
  }

  private askFarSoon(waiting: (() => void)[], to: NodeId, timeoutMs: number, onReply: OnAnyReply): CancelRequest {
    const { clock, ring, later } = this.deps;
    const { topologyVersion } = ring;
    const untilMs = clock.nowMs() + timeoutMs;
    let cancel: CancelRequest | undefined;
    let isCancelled = false;
    const ask = () => {
      if (isCancelled) onReply(undefined);
      // A message must carry the topology version by which its replica was chosen.
      else if (ring.topologyVersion !== topologyVersion) later(() => onReply(WRONG_LAYOUT));
      else cancel = this.askFar(to, timeLeftMs(untilMs, clock.nowMs()), onReply);
    };
    // The near replicas may be asked after this one, in the same turn.
    if (waiting.push(ask) === 1) later(() => this.beginWait(timeoutMs));
    return () => {
      isCancelled = true;
      cancel?.();
    };
  }

  private beginWait(timeoutMs: number): void {
    const waitMs = Math.min(NEAR_WAIT_MS_MAX, NEAR_WAIT_SHARE_MAX * timeoutMs);
    if (this.waiting === undefined || this.nearCalls === 0) this.endWait();
    else this.cancelWait = this.deps.clock.after(waitMs, () => this.endWait());
  }

  private endWait(): void {
    const { waiting = [] } = this;
    this.waiting = undefined;
    this.cancelWait?.();
    this.cancelWait = undefined;
    for (const ask of waiting) ask();
  }

  private askFar(to: NodeId, timeoutMs: number, onReply: OnAnyReply): CancelRequest {
    this.conditional ??= this.nearReply && this.conditionalOn(this.nearReply);
    const { conditional } = this;
    if (conditional === undefined) return this.deps.call(to, this.question, timeoutMs, onReply);
    return this.deps.call(to, conditional.question, timeoutMs, (reply) => onReply(reply && conditional.restore(reply)));
  }
}
