/**
 * Connects admission control (edge/admission.ts) to requests over HTTP and in frames.
 */

import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { changesBucket, hasKeysInBody, isInsideBucket } from "../../../api/address.js";
import type { Problem } from "../../../api/problem.js";
import type { Limits } from "../../../core/config/limits.js";
import { parseDurationMs } from "../../../util/text.js";
import { isDynamoRequest, targetOf } from "../../dynamodb/wire.js";
import { afterNextPoll, REFUSALS, type RequestKind } from "../../edge/admission.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";
import type { HttpEdge } from "./http-edge.js";
import { PUBLISH_PATH } from "./slow-http.js";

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

/** Calls `serve` or `refuse`, now or a little later. It calls neither if the client has left by then. */
export function admit(
  { admission, slowHttp, limits }: HttpEdge,
  request: HttpRequest,
  response: HttpResponse,
  serve: () => void,
  refuse: (problem: Problem) => void,
): void {
  const work = isDynamoRequest(request) ? targetOf(request).kind : requestKindOf(request.method, request.url as string);
  if (work === undefined) {
    if (request.url?.startsWith(PUBLISH_PATH)) slowHttp.watch(request, response);
    return serve();
  }
  if (!admission.enter(work)) {
    slowHttp.watch(request, response);
    return admission.shed(work, holdMsOf(request.url as string, request.headers, limits), refuse);
  }
  // A request for changes mostly waits. If it counted as pending, the node would seem slow, and refuse others.
  if (work === "many" && changesBucket(request.url as string) !== undefined) {
    admission.leave();
    slowHttp.watch(request, response);
    return serve();
  }
  // This does what `slowHttp.watch` does, without a second listener on the hot path.
  const startedMs = performance.now();
  response.once("close", () => {
    admission.onServed();
    slowHttp.onEnded(request, response, startedMs);
  });
  if (!admission.isCrowded) return serve();
  const dismiss = (problem: Problem | undefined) => problem && refuse(problem);
  serveIfAwaited(request.socket, () => response.destroyed, serve, dismiss);
}

/**
 * Serves a request that may have waited in its socket for long, unless the next poll shows that its client has given up.
 * Otherwise `dismiss` is called, with the refusal if the client can still read one.
 */
export function serveIfAwaited(
  socket: Socket,
  isCancelled: () => boolean,
  serve: () => void,
  dismiss: (problem: Problem | undefined) => void,
): void {
  afterNextPoll(() => {
    if (socket.destroyed || socket.writableEnded || isCancelled()) dismiss(undefined);
    // The client has given up, or has only ended its side and still reads: the refusal is right for both.
    else if (socket.readableEnded) dismiss(REFUSALS[0]);
    else serve();
  });
}
