/**
 * Connects admission control (edge/admission.ts) to requests over HTTP and in frames.
 */

import { performance } from "node:perf_hooks";
import { changesBucket, hasKeysInBody, isInsideBucket } from "../../../api/address.js";
import { Problem } from "../../../api/problem.js";
import type { Limits } from "../../../core/config/limits.js";
import type { Meter } from "../../../core/ports.js";
import { parseDurationMs } from "../../../util/text.js";
import { isDynamoRequest, targetOf } from "../../dynamodb/wire.js";
import type { Paced, RequestKind } from "../../edge/admission.js";
import { Admission, BEAT_MS, PENDING_LEAST, Refusals } from "../../edge/admission.js";
import type { StandstillWatch } from "../../edge/caller-watch.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";
import { PUBLISH_PATH, type SlowHttp } from "./slow-http.js";

/** The kind of a request, by its method and its raw path; undefined if it is not about data and is always accepted. */
export function requestKindOf(method: string | undefined, target: string): RequestKind | undefined {
  if (target.startsWith("/v1/batch") || target.startsWith("/v1/transaction")) return "many";
  if (!isInsideBucket(target)) return undefined;
  if (method !== "GET" && method !== "HEAD") return "write";
  // A bucket's name has no slash: what follows its first one is `keys`, `keys/…` or `keys64/…`.
  const end = target.indexOf("/", 12);
  return target.startsWith("/keys/", end) || target.startsWith("/keys64/", end) ? "read" : "many";
}

/** Requests with larger bodies are refused at once, because a delayed one stays in memory. */
const DELAYED_BODY_BYTES_MAX = 4096;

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
