/**
 * The direct path: plain gets, puts and deletes of registers, which come as keyed requests (util/request-frames.ts).
 *
 * They pass the steps of the edge (edge/edge.ts) and the checks of their routes, but without the objects that imitate
 * HTTP (framed-call.ts), and get a direct answer (util/direct-answers.ts). This path knows only success:
 *
 * - A request that any check would refuse is not taken, and leaves no trace here. The general path then refuses it.
 * - Any other outcome is spelled by its route. The request is not made again, so a write never gets a second stamp.
 */

import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { isBucketName, keyMistake } from "../../../api/address.js";
import type { KeyQuery } from "../../../api/parameters.js";
import { Problem } from "../../../api/problem.js";
import { contentTypeToSend, expiryText } from "../../../api/value-json.js";
import type { ReadOutcome, ReplicaCall, WriteOutcome, WriteRequest } from "../../../core/coordinator/coordinator.js";
import { type Context, encodeContextToken } from "../../../core/crdt/causal-context.js";
import { asBuffer, textOf } from "../../../util/bytes.js";
import { type DirectValue, encodeDirectAnswer, type ReplicaTiming } from "../../../util/direct-answers.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import { keyPath } from "../../../util/network.js";
import type { KeyedRequest, RequestMessage } from "../../../util/request-frames.js";
import type { Credentials } from "../../edge/access.js";
import { clockHeader } from "../clock-header.js";
import { startMs, tookMs } from "../headers.js";
import type { HttpCall } from "../routes/data-route.js";
import { answerRead, parseReadQuery, readRequestOf } from "../routes/read-key.js";
import { answerWrite, type CheckedWrite, checkedDelete, checkedPut, writeRequestOf } from "../routes/write-key.js";
import { type AnswerConnection, FramedAnswer, FramedRequest } from "./framed-call.js";
import { serveIfAwaited } from "./http-admission.js";
import type { HttpEdge } from "./http-edge.js";
import { FIRST_STEP, fail, refuse } from "./responses.js";

/** A request with any other header is not plain. So a header that a route learns later is never ignored here. */
const PLAIN_HEADERS: ReadonlySet<string> = new Set([
  "content-type",
  "murmur-context",
  "murmur-began",
  "murmur-sent",
  "murmur-ttl-from",
  "murmur-delete",
  "murmur-late",
  "authorization",
  "traceparent",
  "x-request-id",
]);

/** The answer with a larger value costs what its bytes cost, and the general path copies those less often. */
const VALUE_BYTES_MAX = 16 * 1024;
/** The path of a keyed request has no more characters than these beside its bucket, its key and its query. */
const PATH_BYTES = "/v1/buckets//keys64/?".length;
const NO_REPLICAS: readonly ReplicaCall[] = [];

export interface DirectConnection extends AnswerConnection {
  readonly socket: Socket;
  /** The headers of the request that has opened the connection. */
  readonly shared: IncomingHttpHeaders;
  /** Whether the server would let a plain request with this token through to its route. */
  mayServe(credentials: Credentials): boolean;
}

/** Admits a request to the direct path, or returns undefined if it is for the general one. The caller must `begin` it. */
export function admitDirect(
  edge: HttpEdge,
  connection: DirectConnection,
  message: KeyedRequest,
): DirectCall | undefined {
  const { limits, access, admission } = edge;
  const { method, bucket, key, queryText, headers, body } = message;
  const targetBytesMost = PATH_BYTES + bucket.length + 2 * key.length + queryText.length;
  if (targetBytesMost > limits.targetBytesMax || !arePlain(headers)) return undefined;
  if (!isBucketName(bucket) || keyMistake(key, limits.keyBytesMax) !== undefined) return undefined;
  const checked = edge.addressRefusal(message) ?? checkedPlain(edge, message);
  if (checked === undefined || checked instanceof Problem) return undefined;
  const kind = method === "GET" ? "read" : "write";
  const credentials = headers.authorization === undefined ? connection.shared : headers;
  if (!connection.mayServe(credentials) || !admission.hasRoom(kind)) return undefined;
  if (edge.enter(body.length) !== undefined) return undefined;
  // This check comes last, because it counts the requests that it lets in without a token.
  if (access?.admits(credentials, { role: kind, bucket }) === false) {
    edge.leave(body.length);
    return undefined;
  }
  admission.enter(kind);
  return new DirectCall(edge, connection, message, checked);
}

/** The ordinary request that says the same as a keyed one. */
export function withPath({ id, method, bucket, key, queryText, headers, body }: KeyedRequest): RequestMessage {
  const name = isBucketName(bucket) ? bucket : encodeURIComponent(bucket);
  const text = textOf(key);
  const path =
    text === undefined ? `/v1/buckets/${name}/keys64/${asBuffer(key).toString("base64url")}` : keyPath(name, text);
  return { id, method, path: `${path}?${queryText}`, headers: { accept: JSON_TYPE, ...headers }, body };
}

function arePlain(headers: RequestMessage["headers"]): boolean {
  for (const name in headers) if (!PLAIN_HEADERS.has(name)) return false;
  return true;
}

/** The checks of the request's route; undefined unless it is a get, put or delete of a register that is not agreed. */
function checkedPlain(edge: HttpEdge, message: KeyedRequest): KeyQuery | CheckedWrite | Problem | undefined {
  const { method, queryText, headers, body } = message;
  const bucket = edge.bucket(message.bucket);
  if (bucket.type !== "register" || bucket.isAgreed) return undefined;
  if (method === "PUT" && body.length <= edge.limits.valueBytesMax)
    return checkedPut(edge, message, queryText, headers);
  if (body.length > 0) return undefined;
  if (method === "DELETE") return checkedDelete(edge, message, queryText, headers);
  return method === "GET" ? parseReadQuery(queryText, bucket, edge.limits) : undefined;
}

/** One request on the direct path, from its admission to its answer. */
export class DirectCall {
  /** Whether the request still waits for its answer. */
  isOpen = true;
  private readonly startedMs = performance.now();
  private readonly checkedAtStep: number;
  /** The request as the general path has it, once that is needed. */
  private general: HttpCall | undefined;

  constructor(
    private readonly edge: HttpEdge,
    private readonly connection: DirectConnection,
    private readonly message: KeyedRequest,
    private readonly checked: KeyQuery | CheckedWrite,
  ) {
    this.checkedAtStep = edge.node.step;
  }

  begin(): void {
    const { edge, connection } = this;
    if (!edge.admission.isCrowded) return this.serve();
    serveIfAwaited(
      connection.socket,
      () => !this.isOpen,
      () => this.serve(),
      (problem) => this.dismiss(problem),
    );
  }

  /** Drops the answer, because the client does not wait for it any more. */
  destroy(): void {
    this.asGeneral().response.destroy();
  }

  private serve(): void {
    const { edge, checked, message } = this;
    try {
      if ("opOf" in checked) {
        const request = writeRequestOf(message, checked, checked.opOf(message.body), this.checkedAtStep);
        edge.node.write(request, (outcome) => this.onWritten(request, outcome));
      } else {
        const request = readRequestOf(message, checked, message.headers, this.checkedAtStep);
        edge.reads.read(request, (outcome) => this.onRead(checked, outcome));
      }
    } catch (thrown) {
      fail(edge, this.asGeneral().response, thrown);
    }
  }

  /** Ends a request that was not begun, because its client has left, or has ended its side of the connection. */
  private dismiss(problem: Problem | undefined): void {
    this.edge.leave(this.message.body.length);
    const { request, response } = this.asGeneral();
    if (problem !== undefined) refuse(this.edge, request, response, problem);
  }

  private onRead(query: KeyQuery, outcome: ReadOutcome): void {
    const { edge } = this;
    try {
      edge.leave(0);
      const durationMs = edge.record("read", this.message.bucket, query.level, outcome, this.startedMs);
      const content = outcome.ok ? outcome.view.contents[0] : undefined;
      if (
        !outcome.ok ||
        outcome.isReset === true ||
        !this.isUsual(outcome.view.context, durationMs) ||
        (content?.value.length ?? 0) > VALUE_BYTES_MAX
      ) {
        return answerRead(this.asGeneral(), query, outcome);
      }
      const { context, contents } = outcome.view;
      if (content === undefined) return this.answer(404, context, outcome.replicas, undefined);
      const contentType = contentTypeToSend(content.contentType);
      this.answer(200, context, outcome.replicas, {
        expiresAt: expiryText(contents),
        contentType,
        bytes: content.value,
      });
    } catch (thrown) {
      fail(edge, this.asGeneral().response, thrown);
    }
  }

  private onWritten(request: WriteRequest, outcome: WriteOutcome): void {
    const { edge } = this;
    try {
      edge.leave(this.message.body.length);
      const durationMs = edge.record("write", request.bucket, request.level, outcome, this.startedMs);
      if (
        outcome.ok &&
        outcome.isReset !== true &&
        (outcome.seen ?? outcome.context) === outcome.context &&
        this.isUsual(outcome.context, durationMs) &&
        clockHeader(edge, request.attempt, false).length === 0
      ) {
        this.answer(204, outcome.context, NO_REPLICAS, undefined);
      } else answerWrite(edge, this.asGeneral().response, request, outcome);
    } catch (thrown) {
      fail(edge, this.asGeneral().response, thrown);
    }
  }

  /** Whether the context is that of one write, the client still waits, and neither the slow log nor a stop has anything to add. */
  private isUsual({ vector, dots }: Context, durationMs: number): boolean {
    const { draining, limits } = this.edge;
    if (vector.length + dots.length > 1) return false;
    return this.general === undefined && !draining && durationMs < limits.slowRequestMs;
  }

  private answer(
    status: number,
    context: Context,
    calls: readonly ReplicaCall[],
    value: DirectValue | undefined,
  ): void {
    const { edge, connection } = this;
    const { id } = this.message;
    const step = edge.step?.() ?? FIRST_STEP;
    const contextToken = encodeContextToken(this.message, context);
    const payload = encodeDirectAnswer({ id, status, step, contextToken, replicas: calls.map(timingOf), value });
    this.isOpen = false;
    connection.onAnswered(id, payload);
    edge.admission.onServed();
    edge.backPressure.add(connection);
    edge.meter.count("murmur_requests_direct_total");
  }

  private asGeneral(): HttpCall {
    if (this.general !== undefined) return this.general;
    const { edge, connection, message, checkedAtStep } = this;
    const request = new FramedRequest(connection.socket, withPath(message), connection.shared);
    const response = new FramedAnswer(connection, message.id, true);
    response.once("close", () => {
      this.isOpen = false;
      edge.admission.onServed();
      edge.slowHttp.onEnded(request, response, this.startedMs);
    });
    this.general = { edge, request, response, address: message, queryText: message.queryText, checkedAtStep };
    return this.general;
  }
}

function timingOf(call: ReplicaCall): ReplicaTiming {
  return { node: call.node, askedMs: startMs(call), ms: tookMs(call), role: call.role, state: call.state };
}
