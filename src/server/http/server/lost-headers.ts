/**
 * Requests whose headers were lost on their way out of the program.
 *
 * Clients before release 0.5.0 give node:http their headers as a list. Some wrappers of node:http copy that into an
 * object, so the names and the values arrive as the values of headers with the names 0, 1, 2. A write has then lost its
 * condition, its content type and its idempotency key, and would do something else than its caller meant.
 */

import { hasKeysInBody } from "../../../api/address.js";
import { badRequest, type Problem } from "../../../api/problem.js";
import type { Log } from "../../../core/ports.js";
import { isDynamoRequest, targetOf } from "../../dynamodb/wire.js";
import { typeRefusal } from "../operations.js";
import type { HttpRequest } from "./http-call.js";

const CAUSE =
  "its headers have the names 0, 1, 2, because a wrapper of node:http, such as OpenTelemetry's HTTP instrumentation, " +
  "has garbled those of a client before release 0.5.0; upgrade the client, or let the wrapper ignore requests to the nodes";
const REFUSAL = badRequest(`this request was refused, and changed nothing: ${CAUSE}`);
/** Messages and subscriptions are not stored, and need no header but the token. */
const PUBSUB = /^\/v1\/(publish|subscribe)\b/;

export class LostHeaders {
  private hasWarned = false;

  constructor(private readonly log: Log) {}

  /** Refuses a request that has lost its headers, if its head shows that it could change data. */
  refusal(request: HttpRequest): Problem | undefined {
    if (!hasLostHeaders(request)) return undefined;
    if (!this.hasWarned) {
      this.hasWarned = true;
      const sentence = `a request has lost its headers, so the writes of its program are refused: ${CAUSE}`;
      this.log.warn(sentence, { address: request.socket.remoteAddress });
    }
    return mayGoOn(request) ? undefined : REFUSAL;
  }
}

/** Refuses a batch or a transaction that has lost its headers, if its body has writes. */
export function lostHeadersRefusal(request: HttpRequest, writes: readonly unknown[]): Problem | undefined {
  return writes.length > 0 && hasLostHeaders(request) ? REFUSAL : undefined;
}

function hasLostHeaders({ headers }: HttpRequest): boolean {
  return headers["0"] !== undefined && headers["1"] !== undefined;
}

function mayGoOn(request: HttpRequest): boolean {
  const { method, url = "", headers } = request;
  if (method === "GET" || method === "HEAD" || method === "OPTIONS" || PUBSUB.test(url)) return true;
  if (isDynamoRequest(request)) return targetOf(request).changes === undefined;
  // A body without its type is refused even if it only reads, and then its sender should learn the cause.
  return hasKeysInBody(url) && typeRefusal(headers, "it") === undefined;
}
