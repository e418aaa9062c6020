/**
 * A plain get reads a register through a connection with frames, and has no option but a level and a timeout.
 *
 * Nearly all plain gets have their response before a hedge is due, so they need no operation (operation.ts), and share
 * one timer. A get that is late or fails becomes an operation whose first attempt is in progress. So hedges, retries
 * and errors have one source.
 */

import type { KeyedTarget } from "../../api/wire/request-frames.js";
import { utf8 } from "../../util/bytes.js";
import { keyPath } from "../../util/network.js";
import { checkedTimeout, checkKey } from "../checks/arguments.js";
import { checkOptions } from "../checks/option-checks.js";
import { levelOfRequest } from "../cluster/local-levels.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { HttpOutcome, HttpRequest, Sent } from "../connection/messages.js";
import { explainsItsTime } from "../connection/node-lag.js";
import { type Explainer, promised } from "../errors.js";
import { isTraced } from "../tracing/channels.js";
import type { Consistency, GetOptions, GetResult } from "../types/options.js";
import { GET_HEADERS, levelParameter, resultOf } from "../values/values.js";
import { type CallPolicy, earnTokens, lineOf, policyOf } from "./call-policy.js";
import type { FirstAttempt } from "./client-call.js";
import type { InSession, KeyDeps } from "./key-request.js";
import { closedDuringCall } from "./operation.js";
import { replicasToRead } from "./routing.js";

/** The request that a plain get has sent before it became an operation. */
export interface PlainAttempt extends FirstAttempt {
  readonly inSession: InSession | undefined;
}

/** What a plain get needs of its bucket. */
export interface PlainBucket {
  readonly name: string;
  readonly shared: KeyDeps;
  readonly errors: Explainer;
  readonly policy: CallPolicy;
  /** Makes the get as an operation. */
  resume(key: string, options: GetOptions, first: PlainAttempt): Promise<GetResult>;
}

/** The policy of all plain gets of a client, since they have no option that changes it. */
export function plainPolicyOf(shared: KeyDeps): CallPolicy {
  return policyOf({ kind: "key", isWrite: false }, shared);
}

const NOT_TRIED: readonly Endpoint[] = [];

/** The plain gets of a client. */
export class PlainGets {
  /** The gets since the timer was set, some of which have ended. */
  private watched: PlainGet[] = [];
  private open = 0;
  private cancelTimer: (() => void) | undefined;
  private timerDueMs = Number.POSITIVE_INFINITY;
  private query: { level: Consistency | undefined; timeoutMs: number; text: string } | undefined;

  constructor(private readonly world: KeyDeps["world"]) {}

  /** Begins a get, or returns undefined if the get needs an operation from the start. */
  begin(bucket: PlainBucket, key: string, options: GetOptions): Promise<GetResult> | undefined {
    const isRegister = bucket.shared.knownNodes.typeOf(bucket.name) === "register";
    if (!isRegister || !arePlain(options) || isTraced()) return undefined;

    try {
      return this.send(bucket, key, options);
    } catch (error) {
      return promised(
        () => {
          // If an option is the cause, the full check has the clearer message.
          checkOptions("get", options);
          throw error;
        },
        bucket.errors,
        "get",
      );
    }
  }

  private send(bucket: PlainBucket, key: string, options: GetOptions): Promise<GetResult> | undefined {
    const { shared, name, policy } = bucket;
    const { knownNodes } = shared;
    // The shared timer goes by the usual time of a get.
    if (policy.work === "untimed" || knownNodes.ownCluster.needsVote) return undefined;
    checkKey(key);
    const level = levelOfRequest(shared, name, "r", options);
    const timeoutMs = checkedTimeout(options.timeoutMs ?? shared.timeoutMs);
    shared.drain.check(shared);
    shared.admit();

    const keyBytes = utf8(key);
    const replicas = replicasToRead(knownNodes, { bucket: name, key, keyBytes, level });
    // An operation tells the node which replica is late.
    if (replicas.length === 0 || replicas.some(isLate)) return undefined;
    const endpoint = knownNodes.choose(replicas, NOT_TRIED, policy.work);
    if (endpoint === undefined) return undefined;
    const nowMs = this.world.nowMs();
    const waitMs = Math.max(1, Math.min(knownNodes.hedgeDelayMs(endpoint, nowMs), knownNodes.stallDelayMs(nowMs)));
    if (waitMs >= timeoutMs) return undefined;

    const sentTimeoutMs = shared.nodeLimits.timeoutMs(timeoutMs);
    const inSession = shared.session?.({ bucket: name, key }, false, level);
    if (inSession !== undefined && inSession.seen === undefined) return undefined;
    const queryText = (inSession === undefined ? "" : `seen=${inSession.seen}&`) + this.queryOf(level, sentTimeoutMs);
    const plan = {
      namedLevel: options.r ?? options.consistency,
      timeoutMs: options.timeoutMs,
      sentTimeoutMs,
      endpoint,
      startedMs: nowMs,
      inSession,
    };
    const get = new PlainGet(this, bucket, key, { bucket: name, key: keyBytes, queryText }, plan);
    const result = get.send();
    if (result === undefined) return undefined;

    endpoint.lag.onSent(policy.work, nowMs);
    earnTokens(policy, shared);
    get.lateAtMs = nowMs + waitMs;
    this.open++;
    this.watched.push(get);
    if (get.lateAtMs < this.timerDueMs) this.setTimer(nowMs, get.lateAtMs);
    return result;
  }

  private queryOf(level: Consistency | undefined, timeoutMs: number): string {
    if (this.query?.timeoutMs !== timeoutMs || this.query.level !== level) {
      this.query = { level, timeoutMs, text: `${levelParameter("r", level)}timeout=${timeoutMs}ms` };
    }
    return this.query.text;
  }

  /** Called when a get has its result, or has become an operation. */
  onEnded(): void {
    if (--this.open > 0) return;
    this.watched = [];
    this.cancelTimer?.();
    this.timerDueMs = Number.POSITIVE_INFINITY;
  }

  private setTimer(nowMs: number, dueMs: number): void {
    const { world } = this;
    this.cancelTimer?.();
    this.timerDueMs = dueMs;
    this.cancelTimer = world.after(dueMs - nowMs, () => {
      // After a pause of this process, the responses may wait in the sockets.
      const wasProcessPaused = world.nowMs() - dueMs > dueMs - nowMs;
      if (wasProcessPaused) world.soon(() => this.handOverLate(dueMs));
      else this.handOverLate(dueMs);
    });
  }

  /** Timers count whole milliseconds, and may fire a little before `dueMs`. */
  private handOverLate(dueMs: number): void {
    const nowMs = this.world.nowMs();
    for (const get of this.watched) if (get.isOpen && get.lateAtMs <= Math.max(nowMs, dueMs)) get.handOver(undefined);
    this.watched = this.watched.filter(({ isOpen }) => isOpen);
    const nextMs = this.watched.reduce((least, { lateAtMs }) => Math.min(least, lateAtMs), Number.POSITIVE_INFINITY);
    if (this.watched.length > 0) this.setTimer(nowMs, nextMs);
  }
}

function arePlain(options: GetOptions): boolean {
  if (typeof options !== "object" || options === null) return false;
  for (const name in options) if (name !== "consistency" && name !== "r" && name !== "timeoutMs") return false;
  // An instance of a class may have options that are not enumerable.
  return Object.getPrototypeOf(options) === Object.prototype;
}

function isLate(replica: Endpoint): boolean {
  return replica.isLate;
}

interface Plan extends Pick<PlainAttempt, "endpoint" | "startedMs" | "sentTimeoutMs" | "inSession"> {
  readonly namedLevel: Consistency | undefined;
  readonly timeoutMs: GetOptions["timeoutMs"];
}

/** One get, which is also its own request. */
class PlainGet implements HttpRequest {
  readonly method = "GET";
  readonly headers = GET_HEADERS;
  readonly body = undefined;
  isOpen = true;
  lateAtMs = 0;
  private sent: Sent | undefined;
  private resolve: ((result: GetResult | Promise<GetResult>) => void) | undefined;
  /** Gets the outcome, once an operation has taken over. */
  private passOn: ((outcome: HttpOutcome) => void) | undefined;

  constructor(
    private readonly all: PlainGets,
    private readonly bucket: PlainBucket,
    private readonly key: string,
    readonly keyed: KeyedTarget,
    private readonly plan: Plan,
  ) {}

  get path(): string {
    return `${keyPath(this.bucket.name, this.key)}?${this.keyed.queryText}`;
  }

  send(): Promise<GetResult> | undefined {
    this.sent = this.plan.endpoint.sendInFrame(this, (outcome) => this.onOutcome(outcome));
    if (this.sent === undefined) return undefined;
    this.bucket.shared.underWay.add(this);
    this.plan.endpoint.plainGetsPending++;
    return new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  close(): void {
    this.end();
    this.sent?.destroy();
    this.resolve?.(Promise.reject(this.bucket.errors.explain(closedDuringCall(false), "get")));
  }

  /** Turns the get into an operation. `outcome` is undefined while the request is in progress. */
  handOver(outcome: HttpOutcome | undefined): void {
    this.end();
    const { namedLevel, timeoutMs, ...attempt } = this.plan;
    const follow = (done: (outcome: HttpOutcome) => void) => {
      this.passOn = done;
      return this.sent as Sent;
    };
    const first = { ...attempt, follow, hasOutcome: outcome !== undefined };
    this.resolve?.(this.bucket.resume(this.key, { consistency: namedLevel, timeoutMs }, first));
    if (outcome !== undefined) this.passOn?.(outcome);
  }

  private onOutcome(outcome: HttpOutcome): void {
    if (!this.isOpen) return this.passOn?.(outcome);
    const isOneOrNone = outcome.kind === "response" && (outcome.status === 200 || outcome.status === 404);
    if (!isOneOrNone || outcome.context === undefined) return this.handOver(outcome);
    // A reset calls a function of the user, which may throw.
    if (outcome.headers["murmur-reset"] !== undefined) return this.handOver(outcome);

    const { endpoint, startedMs, inSession } = this.plan;
    const { name, shared, policy } = this.bucket;
    this.end();
    endpoint.recordOutcome(startedMs, outcome);
    if (!explainsItsTime(outcome)) endpoint.lag.note(policy.work, endpoint.lastLatencyMs, endpoint.respondedAtMs);
    inSession?.onResponse(outcome);
    const result = resultOf(outcome, endpoint.url, shared.useBigInt);
    shared.contexts.onSeen({ bucket: name, key: this.key, sort: undefined }, result.context);
    this.resolve?.(result);
    lineOf(policy, shared, false)?.onResult(endpoint.respondedAtMs);
  }

  private end(): void {
    this.isOpen = false;
    this.bucket.shared.underWay.delete(this);
    this.plan.endpoint.plainGetsPending--;
    this.all.onEnded();
  }
}
