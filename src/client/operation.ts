/**
 * A call about one key, from its start to its result: chooses a node, sends the request, hedges it when the node is
 * slow, and retries it when it fails.
 */
import type { TokenBucket } from "../util/token-bucket.js";
import { listenForAbort } from "./arguments.js";
import { Attempts, type ClusterClock } from "./cluster-clock.js";
import type { Endpoint, Flight } from "./connection/endpoint.js";
import type { HttpAnswer, HttpOutcome } from "./connection/pool.js";
import { ClosedError, errorOf, type MurmurError, TimeoutError } from "./errors.js";
import type { ClientLimits } from "./limits.js";
import type { NodeLimits } from "./node-limits.js";
import type { KnownNodes } from "./nodes.js";
import type { Abort, ClientStats } from "./options.js";
import { backoffMs, failureOf, isTelling, LOST_SHARE, restMsAfter, retryRuleFor, type Told } from "./retry.js";
import type { RingLearner } from "./ring-view.js";
import type { ClientWorld } from "./world.js";

export interface Parts {
  readonly fleet: KnownNodes;
  readonly learner: RingLearner;
  readonly limits: ClientLimits;
  readonly nodeLimits: NodeLimits;
  readonly world: ClientWorld;
  readonly retries: TokenBucket;
  readonly hedges: TokenBucket;
  readonly stats: Record<keyof ClientStats, number>;
}

export interface KeyRequest {
  readonly method: "GET" | "PUT" | "DELETE" | "POST";
  readonly path: string;
  /** Ends in "?" or "&", so that each attempt can add its timeout. */
  readonly query: string;
  readonly headers: readonly string[];
  readonly body: Uint8Array | undefined;
  readonly owners: readonly Endpoint[];
  readonly timeoutMs: number;
  /** Whether a slow request may be sent to a second node. */
  readonly mayHedge: boolean;
  /**
   * It may be repeated when its outcome is unknown: it has an idempotency key, a stamp, or the time at which it began.
   */
  readonly countsOnce: boolean;
  /** For a put or delete of a register: each attempt then says when the first one was sent, and may be repeated. */
  readonly clock: ClusterClock | undefined;
  readonly signal: Abort | undefined;
}

/** Receives the result: one of the two is called, once. `node` is the address of the node that answered. */
export interface Tell {
  onAnswer(answer: HttpAnswer, node: string): void;
  onFailed(reason: unknown): void;
}

/**
 * One operation. It ends exactly once, at its deadline at the latest.
 *
 * After it has ended, unanswered requests are followed until the deadline: how long they take is worth knowing for the
 * next choice of a node.
 */
export class Operation {
  private readonly deadlineMs: number;
  private readonly isWrite: boolean;
  private readonly tried: Endpoint[] = [];
  private readonly underWay = new Set<Flight>();
  private retries = 0;
  /** How often the newest request was found late. Each time, the next wait is doubled. */
  private silences = 0;
  /** The timeout that was sent with the last request. */
  private sentTimeoutMs = 0;
  private isOver = false;
  /** An earlier attempt may have been applied. This stays true, whatever happens to later attempts. */
  private isUnknown = false;
  private readonly attempts: Attempts;
  /** A node was told that it gets a repeated attempt. */
  private wasMarked = false;
  private lastError: MurmurError | undefined;
  private cancelDeadline: () => void = nothing;
  private cancelWait: (() => void) | undefined;
  private cancelHedge: (() => void) | undefined;

  constructor(
    private readonly parts: Parts,
    private readonly request: KeyRequest,
    private readonly tell: Tell,
  ) {
    this.isWrite = request.method !== "GET";
    this.deadlineMs = parts.world.nowMs() + request.timeoutMs;
    this.attempts = new Attempts(request.clock);
  }

  begin(): void {
    const { limits, world, retries, hedges } = this.parts;
    const { timeoutMs, signal, mayHedge } = this.request;
    this.cancelDeadline = world.after(timeoutMs, () => this.onDeadline());
    listenForAbort(signal, this.onAbort);
    retries.earn(limits.retryPercent);
    if (mayHedge) hedges.earn(limits.hedgePercent);
    this.attempt();
  }

  close(): void {
    const wasSent = this.dropFlights();
    const mayHaveApplied = this.isUnknown || (this.isWrite && wasSent);
    const facts = { code: "closed", detail: "the client was closed during this call", mayHaveApplied };
    this.end(() => this.tell.onFailed(new ClosedError(facts)));
  }

  private attempt(): void {
    const { fleet, world } = this.parts;
    const endpoint = fleet.choose(this.request.owners, this.tried);
    const restMs = endpoint.restMs(world.nowMs());
    if (restMs > 0 && this.tried.includes(endpoint)) return this.retryAfter(restMs);
    this.ask(endpoint);
  }

  private ask(endpoint: Endpoint): void {
    this.silences = 0;
    this.send(endpoint);
    this.awaitSilence(endpoint);
  }

  private send(endpoint: Endpoint, isHedge = false): void {
    const { nodeLimits, stats, world } = this.parts;
    const { request } = this;
    const { method, path, query, body } = request;
    this.sentTimeoutMs = nodeLimits.timeoutMs(this.deadlineMs - world.nowMs());
    const nowMs = world.nowMs();
    const repeatedMs = this.attempts.next(nowMs, this.isUnknown || this.underWay.size > 0);
    this.wasMarked ||= repeatedMs !== undefined;
    const repeated = repeatedMs === undefined ? "" : `repeated=${repeatedMs}ms&`;
    const target = `${path}${query}${repeated}timeout=${this.sentTimeoutMs}ms`;
    const { beganUs } = this.attempts;
    const headers = beganUs === undefined ? request.headers : [...request.headers, "Murmur-Began", String(beganUs)];
    if (isHedge) stats.hedgesSent++;
    else if (this.tried.length > 0) stats.retries++;
    this.tried.push(endpoint);
    const flight = endpoint.send({ method, path: target, headers, body }, (outcome) => {
      if (isHedge && !this.isOver && isGood(outcome)) stats.hedgesWon++;
      this.onOutcome(flight, outcome);
    });
    this.underWay.add(flight);
  }

  /**
   * Hedges the request when the node is silent for longer than usual. The next check comes after twice that time: the
   * second node may be silent or refuse as well, or there was none, or no token.
   *
   * The second node may hedge its calls to the replicas too, because the silent node is likely to be one of them.
   * Client and nodes have separate budgets for this.
   */
  private awaitSilence(endpoint: Endpoint): void {
    const { world } = this.parts;
    const askedMs = world.nowMs();
    const silenceMs = Math.max(1, this.patienceMs(endpoint, askedMs)) * 2 ** this.silences++;
    if (askedMs + silenceMs >= this.deadlineMs) return;
    this.cancelHedge = world.after(silenceMs, () => {
      // This process itself was late. The answer may have arrived: read it first.
      if (world.nowMs() - askedMs > 2 * silenceMs) world.soon(() => this.hedge(endpoint));
      else this.hedge(endpoint);
    });
  }

  private get countsOnce(): boolean {
    return this.request.countsOnce || this.attempts.beganUs !== undefined;
  }

  /**
   * How long to wait for this node. A write that counts once waits longer than a read, because a second one costs more.
   */
  private patienceMs(endpoint: Endpoint, nowMs: number): number {
    const { mayHedge, timeoutMs } = this.request;
    if (mayHedge) return this.parts.fleet.patienceMs(endpoint, nowMs);
    if (!this.isWrite || !this.countsOnce) return Number.POSITIVE_INFINITY;
    return Math.max(timeoutMs * LOST_SHARE, REPEAT_MS_MIN);
  }

  private hedge(silent: Endpoint): void {
    if (this.isOver || this.underWay.size === 0) return;
    for (const flight of this.underWay) flight.callLate();
    const { fleet, hedges, limits, retries } = this.parts;
    const mayAsk = this.tried.length < limits.attemptsMax;
    const spare = mayAsk ? fleet.spare(this.request.owners, this.tried) : undefined;
    const isPaid = spare !== undefined && (this.isWrite ? retries : hedges).spend();
    if (isPaid) this.send(spare, !this.isWrite);
    this.awaitSilence(isPaid ? spare : silent);
  }

  private onOutcome(flight: Flight, outcome: HttpOutcome): void {
    this.underWay.delete(flight);
    if (this.isOver) {
      if (this.underWay.size === 0) this.cancelDeadline();
      return;
    }
    const { url } = flight.endpoint;
    if (isGood(outcome)) this.end(() => this.tell.onAnswer(outcome, url));
    else this.onFailure(flight.endpoint, failureOf(outcome, this.isWrite, url), outcome);
  }

  private onFailure(endpoint: Endpoint, failure: Told, outcome: HttpOutcome): void {
    const { fleet, learner, limits, nodeLimits, world, retries } = this.parts;
    this.isUnknown ||= failure.mayHaveApplied;
    // Nodes of earlier releases refuse a repeated write. The caller then gets the error of the attempt before.
    const isTooOld = this.wasMarked && failure.status === 400;
    if (!isTooOld) this.lastError = errorOf({ ...failure, mayHaveApplied: this.isUnknown });
    endpoint.rest(world.nowMs(), restMsAfter(failure, limits));
    learner.hurry();
    if (failure.limits !== undefined) nodeLimits.observe(failure.limits);
    // Another request is under way and may still succeed.
    if (this.underWay.size > 0) return;
    this.cancelHedge?.();
    const verdict = retryRuleFor(failure, outcome.kind === "broken" && !outcome.wasSent, this.countsOnce);
    if (this.tried.length >= limits.attemptsMax) return this.fail();
    if (failure.limits !== undefined && nodeLimits.isTooLong(this.sentTimeoutMs)) return this.attempt();
    if (verdict === "never" && !isTooOld) return this.fail();
    if ((verdict === "free" || isTooOld) && fleet.spare(this.request.owners, this.tried) !== undefined)
      return this.attempt();
    const owner = verdict === "owners" ? fleet.otherOwner(this.request.owners, this.tried) : undefined;
    if (owner !== undefined) return this.ask(owner);
    if (verdict !== "free" && !retries.spend()) return this.fail();
    this.retryAfter(backoffMs(this.retries++, limits, world.random));
  }

  private retryAfter(delayMs: number): void {
    const { world } = this.parts;
    if (world.nowMs() + delayMs >= this.deadlineMs) return this.fail();
    this.cancelWait = world.after(delayMs, () => this.attempt());
  }

  private fail(): void {
    this.end(() => this.tell.onFailed(this.lastError));
  }

  /** Reads first what has already arrived: if this process was paused, the nodes may have answered in time. */
  private onDeadline(): void {
    this.parts.world.soon(() => {
      let wasSent = false;
      for (const flight of this.underWay) {
        const hadTime = isTelling(this.parts.world.nowMs() - flight.startedMs, this.request.timeoutMs);
        wasSent = (hadTime ? flight.expire() : flight.drop()) || wasSent;
      }
      this.underWay.clear();
      if (this.isOver) return;
      const detail = `no answer within ${this.request.timeoutMs} ms`;
      const [last] = this.tried.slice(-1);
      const mayHaveApplied = this.isUnknown || (this.isWrite && wasSent);
      const facts = { code: "timeout", detail, mayHaveApplied, node: last?.url, cause: this.lastError };
      this.end(() => this.tell.onFailed(new TimeoutError(facts)));
    });
  }

  private readonly onAbort = (): void => {
    this.dropFlights();
    this.end(() => this.tell.onFailed(this.request.signal?.reason));
  };

  /** Returns whether any of the requests may have reached a node. */
  private dropFlights(): boolean {
    let wasSent = false;
    for (const flight of this.underWay) wasSent = flight.drop() || wasSent;
    this.underWay.clear();
    return wasSent;
  }

  private end(tell: () => void): void {
    if (this.isOver) return;
    this.isOver = true;
    this.cancelWait?.();
    this.cancelHedge?.();
    this.request.signal?.removeEventListener("abort", this.onAbort);
    this.cancelDeadline();
    if (this.underWay.size > 0) this.follow();
    tell();
  }

  /** The other requests go on until the deadline, but do not keep the process alive. */
  private follow(): void {
    const { world } = this.parts;
    for (const flight of this.underWay) flight.unref();
    this.cancelDeadline = world.afterIdle(this.deadlineMs - world.nowMs(), () => this.onDeadline());
  }
}

function nothing(): void {}

/**
 * A write is repeated after this time at the earliest. With less time between two writes, a node cannot tell whether
 * the second one is a repetition or the client's next write.
 */
const REPEAT_MS_MIN = 250;

/** Whether the answer is a result: a value, several, none, or a successful write. */
function isGood(outcome: HttpOutcome): outcome is HttpAnswer {
  if (outcome.kind === "broken") return false;
  const { status, headers } = outcome;
  return (
    (status === 200 || status === 204 || status === 300 || status === 404) && headers["murmur-context"] !== undefined
  );
}

type Bounds = Pick<ClientLimits, "answerMarginMs" | "serverTimeoutMsMax">;

/**
 * The timeout to send to a node when the call has `leftMs` left, in whole milliseconds, 1 or more. It is a bit shorter,
 * by a tenth of `leftMs` at most, so that the node's own error arrives in time.
 */
export function nodeTimeoutMs(leftMs: number, { answerMarginMs, serverTimeoutMsMax }: Bounds): number {
  const withoutMarginMs = leftMs - Math.min(answerMarginMs, leftMs / 10);
  return Math.max(1, Math.floor(Math.min(serverTimeoutMsMax, withoutMarginMs)));
}
