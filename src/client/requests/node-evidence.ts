/**
 * What the requests of one call show about their nodes: whether one lags, wants a pause, or is behind a failing proxy.
 * The endpoints keep that for all calls of the client. Only the call can tell whether it was the cause itself.
 */

import { LAG_MS_MIN, lags } from "../../util/lag.js";
import type { Endpoint, InFlightRequest } from "../connection/endpoint.js";
import { type HttpOutcome, type HttpRequest, OTHER_CLUSTER } from "../connection/messages.js";
import { explainsItsTime, SMALL_BYTES_MAX } from "../connection/node-lag.js";
import type { AttemptFailure } from "./attempt-failure.js";
import { type CallPolicy, isHedged } from "./call-policy.js";
import type { RequestDeps } from "./deps.js";
import { isForeignError, mayBeForCaller } from "./foreign-responses.js";
import { backoffMsAfter } from "./retry.js";

export class NodeEvidence {
  /** The last request takes a time of its own to send and to store. */
  hasLargeBody = false;
  /** How long the request took that gave the result. */
  private resultMs: number | undefined;
  /** The addresses whose proxies have refused this call. */
  private refusingProxies: Endpoint[] | undefined;

  constructor(
    private readonly deps: RequestDeps,
    private readonly policy: CallPolicy,
  ) {}

  onSent(endpoint: Endpoint, { body }: HttpRequest, nowMs: number): void {
    this.hasLargeBody = body !== undefined && body.length > SMALL_BYTES_MAX;
    endpoint.lag.onSent(this.policy.work, nowMs);
  }

  /** A request has been silent for most of its call's time. */
  onSilence(endpoint: Endpoint, silenceMs: number, nowMs: number): void {
    if (!this.hasLargeBody) endpoint.lag.note(this.policy.work, silenceMs, nowMs);
  }

  /** A response has given the call its result. */
  onResult({ endpoint, startedMs }: InFlightRequest, tookMs: number): void {
    const { page } = this.policy;
    this.resultMs = tookMs;
    const isHedgedPut = this.policy.work === "write" && isHedged(this.policy) && !this.hasLargeBody;
    if (isHedgedPut) this.deps.knownNodes.onPut(tookMs);
    if (page !== undefined) this.deps.pageTimes.record(page, endpoint.lag, tookMs, startedMs + tookMs);
    this.onReachedNode(endpoint);
  }

  /** Learns from the time of a response whether its node lags, and returns that time. */
  onOutcome({ endpoint, startedMs }: InFlightRequest, outcome: HttpOutcome, isOtherUnderWay: boolean): number {
    if (outcome.kind !== "response" || isForeignError(outcome)) return 0;
    const { lane, page, work } = this.policy;
    const nowMs = lane === "key" ? endpoint.respondedAtMs : this.deps.world.nowMs();
    const tookMs = nowMs - startedMs;
    const isUsualPage = page !== undefined && tookMs <= this.deps.pageTimes.lateAfterMs(page, endpoint.lag, nowMs);
    if (tookMs <= LAG_MS_MIN || isUsualPage) {
      // A refusal needs no disk, so a quick one does not show that the node writes well.
      if (work === "read" || outcome.status < 400) endpoint.lag.note(work, Math.min(tookMs, LAG_MS_MIN), nowMs);
    } else if (!explainsItsTime(outcome) && !this.explains(tookMs, isOtherUnderWay))
      endpoint.lag.note(work, tookMs, nowMs);
    return tookMs;
  }

  /** Whether this call would have taken that long at any node, as when it waits for a lock. */
  private explains(tookMs: number, isOtherUnderWay: boolean): boolean {
    if (this.hasLargeBody) return true;
    if (this.resultMs !== undefined) return !lags(tookMs, [tookMs, this.resultMs]);
    // The other request of a hedged read has been no quicker.
    return isHedged(this.policy) && isOtherUnderWay;
  }

  /** Notes what a failure says about the node and its proxy. */
  onFailure(endpoint: Endpoint, failure: AttemptFailure, outcome: HttpOutcome, isIdempotent: boolean): void {
    const { learner, limits, nodeLimits, world } = this.deps;
    endpoint.backOff(world.nowMs(), backoffMsAfter(failure, limits));
    learner.refreshSoon();
    if (failure.code === "overloaded" && failure.required === undefined) this.deps.onOverloaded?.();
    if (failure.limits !== undefined) nodeLimits.observe(failure.limits);
    if (failure.isForeign) this.onForeign(endpoint, failure, isIdempotent);
    else if (outcome.kind === "response" && failure.status !== OTHER_CLUSTER) this.onReachedNode(endpoint);
  }

  private onForeign(endpoint: Endpoint, { status, mayHaveApplied }: AttemptFailure, isIdempotent: boolean): void {
    if (!mayBeForCaller(status)) endpoint.markDown();
    else if (mayHaveApplied && !isIdempotent) void this.deps.knownNodes.compareWithOthers(endpoint);
    else this.refusingProxies = [...(this.refusingProxies ?? []), endpoint];
  }

  /** The call passes one proxy, so those that have refused it were the cause themselves. */
  private onReachedNode(endpoint: Endpoint): void {
    if (this.refusingProxies === undefined) return;
    for (const refusing of this.refusingProxies) if (refusing !== endpoint) refusing.markDown();
    this.refusingProxies = undefined;
  }
}
