/**
 * Admission control: which requests a node accepts when it gets more than it can serve.
 *
 * `Admission` decides whether a request is accepted, `Refusals` when a refusal is sent, and `AdmissionControl` connects
 * both to the HTTP server and to the clock. The first two are pure.
 *
 * The decision needs only the head of the request, before a key is decoded or a body is read. A refusal must cost
 * little, or an overloaded node would do nothing else.
 */

import { performance } from "node:perf_hooks";
import { Problem } from "../../api/problem.js";
import type { Limits } from "../../core/config/limits.js";
import type { Meter } from "../../core/ports.js";
import { parseDurationMs } from "../../util/text.js";
import { isDynamoRequest, targetOf } from "../dynamodb/wire.js";
import { changesBucket, hasKeysInBody, isInsideBucket } from "../http/address.js";
import type { HttpRequest, HttpResponse } from "../http/server/http-call.js";
import { PUBLISH_PATH, type SlowHttp } from "../http/server/slow-http.js";
import type { StandstillWatch } from "./caller-watch.js";
import type { ReadBudget } from "./read-budget.js";

/** The kinds of requests for data. Batches, listings and ranges are of the kind `many`. */
export type RequestKind = "write" | "read" | "many";

type Paced = Pick<ReadBudget, "pacedRequests">;

/** The interval of `beat`. */
export const BEAT_MS = 20;
const BEATS_PER_WINDOW = 5;
/** The lowest limit of pending requests, however long they take. */
export const PENDING_LEAST = 64;
/** The share of the limit up to which each kind is accepted, so that batches and listings are refused first. */
const SHARE: Readonly<Record<RequestKind, number>> = { write: 1, read: 0.8, many: 0.5 };
/** An event loop that works for at least this share of its time is busy. */
const BUSY_SHARE = 0.9;
/** After an overloaded window, the limit is at most this share of the requests that were pending. */
const DECREASE = 0.9;
/** After any other window, the limit grows by this factor. */
const INCREASE = 1.05;

/**
 * Limits the pending requests to as many as the node finishes within `admissionWaitMs`.
 *
 * The time that a request takes is measured as the number of pending requests over the rate at which they finish
 * (Little 1961). A late timer would not show it: requests spend most of the time in sockets and at peers, which are as
 * busy.
 *
 * A long time alone is no overload. If the event loop is not busy, the node waits for slow or dead peers, and to refuse
 * requests would free nothing. If only few requests are pending, the machine is busy with other programs.
 */
export class Admission {
  private accepted = 0;
  /** The limit of pending requests. */
  private pendingMax = Number.POSITIVE_INFINITY;
  // Sums of the current window.
  private beats = 0;
  private lengthMs = 0;
  private busyMs = 0;
  private pendingMs = 0;
  private finished = 0;

  constructor(
    private readonly limits: Pick<Limits, "admissionWaitMs">,
    private readonly readBudget: Paced = { pacedRequests: 0 },
  ) {}

  /** The budget of reads limits the work of the requests that it paces. If they counted here too, they would keep small requests out. */
  private get working(): number {
    return Math.max(0, this.accepted - this.readBudget.pacedRequests);
  }

  /** Whether to accept one more request. If so, `leave` must follow when it is finished. */
  enter(work: RequestKind): boolean {
    const isAdmitted = this.working < SHARE[work] * this.pendingMax;
    if (isAdmitted) this.accepted++;
    return isAdmitted;
  }

  /** Accepted requests that are not finished. */
  get pending(): number {
    return this.accepted;
  }

  leave(): void {
    this.accepted--;
    this.finished++;
  }

  /**
   * Called every BEAT_MS or later, with the time since the last call and the share of it that the event loop was at
   * work.
   */
  beat(elapsedMs: number, busyShare: number): void {
    this.lengthMs += elapsedMs;
    this.busyMs += elapsedMs * busyShare;
    this.pendingMs += elapsedMs * this.working;
    this.beats++;
    if (this.beats === BEATS_PER_WINDOW) this.endWindow();
  }

  private endWindow(): void {
    const { admissionWaitMs } = this.limits;
    const isBusy = this.busyMs >= BUSY_SHARE * this.lengthMs;
    const waitMs = this.finished === 0 ? Number.POSITIVE_INFINITY : this.pendingMs / this.finished;
    if (!isBusy || waitMs <= admissionWaitMs) this.pendingMax = this.pendingMax * INCREASE + 1;
    else this.pendingMax = (this.pendingMs / this.lengthMs) * Math.min(DECREASE, admissionWaitMs / waitMs);
    this.pendingMax = Math.max(PENDING_LEAST, this.pendingMax);
    this.beats = 0;
    this.lengthMs = 0;
    this.busyMs = 0;
    this.pendingMs = 0;
    this.finished = 0;
  }
}

/** The kind of a request, by its method and its raw path; undefined if it is not about data and is always accepted. */
export function requestKindOf(method: string | undefined, target: string): RequestKind | undefined {
  if (target.startsWith("/v1/batch") || target.startsWith("/v1/transaction")) return "many";
  if (!isInsideBucket(target)) return undefined;
  if (method !== "GET" && method !== "HEAD") return "write";
  // A bucket's name has no slash: what follows its first one is `keys`, `keys/…` or `keys64/…`.
  const end = target.indexOf("/", 12);
  return target.startsWith("/keys/", end) || target.startsWith("/keys64/", end) ? "read" : "many";
}

/** How many refusals may be sent in each beat, however few requests were served. */
const REFUSED_LEAST = 8;
/** Requests with larger bodies are refused at once, because a delayed one stays in memory. */
const DELAYED_BODY_BYTES_MAX = 4096;

interface DelayedRefusal {
  readonly dueMs: number;
  readonly refuse: () => void;
}

/**
 * Sends refusals no faster than answers: one for each request that was served. Others are delayed, and the oldest is
 * sent first.
 *
 * A client that is refused at once can try again at once, and to read and refuse a request has a cost too. At ten times
 * its load a node would do nothing else. A connection that waits for its refusal sends nothing and costs nothing.
 *
 * While a node serves at least every other request, no refusal is delayed. None is delayed for longer than half of the
 * request's timeout: a refusal tells the client that nothing was done, and a timeout tells it nothing.
 */
export class Refusals {
  private delayed: DelayedRefusal[] = [];
  /** Refusals that may be sent at once until the next beat. */
  private allowed = REFUSED_LEAST;

  constructor(private readonly limits: Pick<Limits, "requestsPendingMax">) {}

  /** Calls `refuse` now or at a later beat, at the latest at the first one after `holdMs`. */
  add(nowMs: number, holdMs: number, refuse: () => void): void {
    if (this.allowed > 0 || holdMs === 0 || this.delayed.length >= this.limits.requestsPendingMax) {
      this.allowed--;
      refuse();
    } else this.delayed.push({ dueMs: nowMs + holdMs, refuse });
  }

  /** Called every BEAT_MS with the number of requests that were served since the last call. */
  beat(nowMs: number, served: number): void {
    this.allowed = Math.max(REFUSED_LEAST, served);
    const { delayed } = this;
    this.delayed = [];
    for (const refusal of delayed) {
      if (this.allowed > 0 || refusal.dueMs <= nowMs) {
        this.allowed--;
        refusal.refuse();
      } else this.delayed.push(refusal);
    }
  }

  /** Sends all delayed refusals, because no beat follows. */
  close(): void {
    this.beat(0, Number.POSITIVE_INFINITY);
  }
}

/** For how long the refusal of this request may be delayed: half of its timeout at most. */
export function holdMsOf(
  target: string,
  { "content-length": length = "0", "transfer-encoding": encoding }: NodeJS.Dict<string | string[]>,
  limits: Pick<Limits, "refusalHoldMsMax" | "requestDeadlineMs">,
): number {
  // The timeout of a batch is in its body, which is not read.
  if (encoding !== undefined || Number(length) > DELAYED_BODY_BYTES_MAX || hasKeysInBody(target)) return 0;
  const text = /[?&]timeout=([^&]*)/.exec(target)?.[1];
  const timeoutMs = text === undefined ? limits.requestDeadlineMs : (parseDurationMs(text) ?? 0);
  return Math.min(limits.refusalHoldMsMax, timeoutMs / 2);
}

/** Refusals have these values in turn, so that clients do not all come back at the same time. */
const RETRY_AFTER_SECONDS = [1, 2, 3];
const REFUSALS = RETRY_AFTER_SECONDS.map(
  (seconds) =>
    new Problem("overloaded", "this node is overloaded and did nothing; try again later", [
      "Retry-After",
      String(seconds),
    ]),
);

/** With so many pending requests, the next one may have waited in its socket for long. */
const PENDING_MANY = PENDING_LEAST / 2;

/**
 * Decides for each request of the HTTP server, and measures the time that requests take and the load of the event loop.
 */
export class AdmissionControl {
  readonly admission: Admission;
  private readonly refusals: Refusals;
  private readonly timer: NodeJS.Timeout;
  private refused = 0;
  private served = 0;
  private lastBeatMs = performance.now();
  private lastUtilization = performance.eventLoopUtilization();

  constructor(
    private readonly limits: Limits,
    private readonly meter: Meter,
    readBudget: Paced,
    private readonly slowHttp: SlowHttp,
    private readonly standstills: StandstillWatch,
  ) {
    this.admission = new Admission(limits, readBudget);
    this.refusals = new Refusals(limits);
    this.timer = setInterval(() => this.beat(), BEAT_MS).unref();
  }

  /** Calls `serve` or `refuse`, now or a little later. It calls neither if the client has left by then. */
  admit(request: HttpRequest, response: HttpResponse, serve: () => void, refuse: (problem: Problem) => void): void {
    const work = isDynamoRequest(request)
      ? targetOf(request).kind
      : requestKindOf(request.method, request.url as string);
    if (work === undefined) {
      if (request.url?.startsWith(PUBLISH_PATH)) this.slowHttp.watch(request, response);
      return serve();
    }
    if (!this.admission.enter(work)) {
      this.slowHttp.watch(request, response);
      return this.refuse(request, work, refuse);
    }
    // A request for changes mostly waits. If it counted as pending, the node would seem slow, and refuse others.
    if (work === "many" && changesBucket(request.url as string) !== undefined) {
      this.admission.leave();
      this.slowHttp.watch(request, response);
      return serve();
    }
    // This does what `slowHttp.watch` does, without a second listener on the hot path.
    const startedMs = performance.now();
    response.once("close", () => {
      this.admission.leave();
      this.served++;
      this.slowHttp.onEnded(request, response, startedMs);
    });
    if (this.admission.pending < PENDING_MANY) return serve();
    const { socket } = request;
    afterNextPoll(() => {
      if (socket.destroyed || socket.writableEnded || response.destroyed) return;
      // The client has given up, or has only ended its side and still reads: the refusal is right for both.
      if (socket.readableEnded) refuse(REFUSALS[0] as Problem);
      else serve();
    });
  }

  private refuse(request: HttpRequest, work: RequestKind, refuse: (problem: Problem) => void): void {
    this.meter.count("murmur_shed_total", { work, from: "client" });
    const problem = REFUSALS[this.refused++ % REFUSALS.length] as Problem;
    const holdMs = holdMsOf(request.url as string, request.headers, this.limits);
    this.refusals.add(performance.now(), holdMs, () => refuse(problem));
  }

  /** Accepted requests that are not finished. */
  get pending(): number {
    return this.admission.pending;
  }

  close(): void {
    clearInterval(this.timer);
    this.refusals.close();
  }

  private beat(): void {
    const nowMs = performance.now();
    const total = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(total, this.lastUtilization);
    this.admission.beat(nowMs - this.lastBeatMs, utilization);
    this.refusals.beat(nowMs, this.served);
    this.standstills.beat(nowMs);
    this.lastBeatMs = nowMs;
    this.lastUtilization = total;
    this.served = 0;
  }
}

/**
 * Calls `work` after the event loop has polled all sockets once more. A request that has waited in its socket for long
 * may be of a client that has given up. The end of its connection is read right after it, and to serve it would only
 * delay others.
 */
export function afterNextPoll(work: () => void): void {
  setImmediate(() => setImmediate(work));
}
