/**
 * Responses: all answers of the HTTP server are sent from here.
 *
 * A refusal is often sent before the request's body has arrived. To close a socket with unread bytes would reset it,
 * and the client would never see the answer. So the whole answer is sent first. Then the rest of the body is read and
 * discarded, up to a limit of time and bytes, and only then does the connection end.
 */

import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Problem } from "../../../api/problem.js";
import type { Limits } from "../../../core/config/limits.js";
import type { Meter } from "../../../core/ports.js";
import { BODY_BYTES_MAX, type ErrorAnswer, errorAnswer, isDynamoRequest, wireErrorOf } from "../../dynamodb/wire.js";
import type { Edge } from "../../edge/edge.js";
import { hasKeysInBody } from "../address.js";
import { FramedAnswer, FramedRequest } from "./framed-call.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";

const PROBLEM_TYPE = "application/problem+json";
const FIRST_STEP = 1;

/** Sends an answer. `headers` are names and values in turn, with Content-Length if there is a body. */
export function send(
  edge: Edge,
  response: HttpResponse,
  status: number,
  headers: string[],
  body?: Uint8Array | string,
): void {
  if (!begin(edge, response, status, headers)) return;
  response.end(body);
  edge.backPressure.add(outputOf(response));
}

/** Sends an answer together with others (`AnswerBatch`). The whole request must have been read. */
export function sendTogether(
  edge: Edge,
  response: HttpResponse,
  status: number,
  headers: string[],
  body?: Uint8Array | string,
): void {
  // A connection with frames gathers its answers itself.
  if (response instanceof FramedAnswer) send(edge, response, status, headers, body);
  else if (begin(edge, response, status, headers)) edge.answerBatch.end(response, body);
}

/** Writes the head of an answer. Returns false if the client has left. */
function begin(edge: Edge, response: HttpResponse, status: number, headers: string[]): boolean {
  if (response.destroyed) return false;
  if (edge.draining) response.shouldKeepAlive = false;
  // Clients notice new members by the step. A cluster that has never changed has nothing to tell.
  const step = edge.step?.() ?? FIRST_STEP;
  response.writeHead(status, step === FIRST_STEP ? headers : [...headers, "Murmur-Step", String(step)]);
  return true;
}

export function sendText(
  edge: Edge,
  response: HttpResponse,
  status: number,
  type: string,
  text: string,
  headers: readonly string[] = [],
): void {
  // Converted to bytes here: a long text would be in memory twice until the client has read it.
  const body = Buffer.from(text);
  send(edge, response, status, [...textHeaders(type, body), ...headers], body);
}

export function sendJson(edge: Edge, response: HttpResponse, status: number, value: unknown): void {
  sendText(edge, response, status, "application/json", `${JSON.stringify(value, undefined, 2)}\n`);
}

/** Sends a problem. The whole request must have been read. */
export function sendProblem(edge: Edge, response: HttpResponse, problem: Problem): void {
  const { status, headers, body } = answerOf(problem);
  send(edge, response, status, headers, body);
}

/** Fails a request whose handler has thrown an exception. */
export function fail(edge: Edge, response: HttpResponse, thrown: unknown): void {
  const problem = edge.internalErrors.report("http", thrown);
  if (response instanceof FramedAnswer || !response.headersSent) {
    // A part of the request may be unread.
    if (!(response instanceof FramedAnswer)) response.shouldKeepAlive = false;
    sendProblem(edge, response, problem);
  } else if (!response.writableEnded) response.destroy();
}

/**
 * Wraps a callback that goes on with a request after a wait, so that an exception in it fails only that request. The
 * callback should first give back what the request has taken from the edge.
 */
export function guarded<Outcome>(
  edge: Edge,
  response: HttpResponse,
  callback: (outcome: Outcome) => void,
): (outcome: Outcome) => void {
  return (outcome) => {
    try {
      callback(outcome);
    } catch (thrown) {
      fail(edge, response, thrown);
    }
  };
}

function answerOf(problem: Problem): ErrorAnswer {
  const body = problem.toJson();
  return { status: problem.status, headers: [...textHeaders(PROBLEM_TYPE, body), ...problem.headers], body };
}

/** Refuses a request. `readBytes` of its body were read so far. */
export function refuse(
  edge: Edge,
  request: HttpRequest,
  response: HttpResponse,
  problem: Problem,
  readBytes = 0,
): void {
  edge.meter.count("murmur_requests_refused_total", { code: problem.code });
  edge.failures.add(problem.code);
  const { batchBytesMax, valueBytesMax } = edge.limits;
  const isDynamo = isDynamoRequest(request);
  const answer = isDynamo ? errorAnswer(wireErrorOf(problem)) : answerOf(problem);
  const ownBytesMax = hasKeysInBody(request.url as string) ? batchBytesMax : valueBytesMax;
  const discardBytesMax = 2 * (isDynamo ? BODY_BYTES_MAX : ownBytesMax);
  const isRead = request instanceof FramedRequest || (readBytes === 0 && endsWithin(request, discardBytesMax));
  if (isRead) send(edge, response, answer.status, answer.headers, answer.body);
  else if (!response.destroyed) sendThenClose(edge, request, response, answer, discardBytesMax - readBytes);
}

/** Sends the whole answer at once, and ends the connection when the rest of the body is discarded. */
function sendThenClose(
  edge: Edge,
  request: IncomingMessage,
  response: HttpResponse,
  { status, headers, body }: ErrorAnswer,
  discardBytesMax: number,
): void {
  response.shouldKeepAlive = false;
  response.writeHead(status, headers);
  response.write(body);
  discard(edge, request, discardBytesMax, () => response.end());
}

/** Whether the body is so small that it can be discarded and the connection kept. */
function endsWithin(request: IncomingMessage, bytesMax: number): boolean {
  const { headers } = request;
  if (headers["transfer-encoding"] !== undefined || headers.expect !== undefined) return false;
  return Number(headers["content-length"] ?? 0) <= bytesMax;
}

/** Reads and discards at most `bytesMax` of the body, then calls `done` once. */
function discard(edge: Edge, request: IncomingMessage, bytesMax: number, done: () => void): void {
  let leftBytes = bytesMax;
  const finish = (): void => {
    clearTimeout(timer);
    request.off("data", onData).off("end", finish).off("close", finish);
    done();
  };
  const onData = (chunk: Uint8Array): void => {
    leftBytes -= chunk.length;
    if (leftBytes < 0) finish();
  };
  const timer = setTimeout(finish, edge.limits.lingerMsMax);
  request.on("data", onData).on("end", finish).on("close", finish);
}

/** Headers of a text of this node: a browser must not guess another type, and no cache may keep it. */
function textHeaders(type: string, text: string | Uint8Array): string[] {
  const length = String(Buffer.byteLength(text));
  return [
    "Content-Type",
    type,
    "Content-Length",
    length,
    "X-Content-Type-Options",
    "nosniff",
    "Cache-Control",
    "no-store",
  ];
}

interface PendingAnswer {
  readonly response: HttpResponse;
  readonly body: Uint8Array | string | undefined;
}

/**
 * Batching of answers: those of one turn of the event loop are written together, in its check phase.
 *
 * The loop first polls all sockets, then comes the check phase. To write each answer as soon as it is known would
 * switch between reading and writing for each request. This way the node reads many requests, then writes many answers.
 * A lone answer is not delayed, because the check phase is next.
 */
export class AnswerBatch {
  private answers: PendingAnswer[] = [];

  constructor(private readonly backPressure: BackPressure) {}

  /** Ends the answer within this turn of the loop. */
  end(response: HttpResponse, body: Uint8Array | string | undefined): void {
    if (this.answers.length === 0) setImmediate(() => this.release());
    this.answers.push({ response, body });
  }

  private release(): void {
    const { answers } = this;
    this.answers = [];
    for (const { response, body } of answers) {
      response.end(body);
      this.backPressure.add(outputOf(response));
    }
  }
}

/**
 * What holds the bytes that a client has not read: a response of node:http, or a connection that all its answers share.
 */
interface BufferedOutput {
  readonly req: { readonly socket: Socket };
  readonly writableLength: number;
}

function outputOf(response: HttpResponse): BufferedOutput {
  return response instanceof FramedAnswer ? response.connection : response;
}

/** Answers with fewer unread bytes are ignored: they will fit into the buffers of the sockets soon. */
const LEAST_BYTES = 16 * 1024;

/** A client that has taken no byte for so long has stalled. */
const STALL_MS = 1000;
/** The sums of unread bytes are used for so long before they are counted anew. */
const RECOUNT_MS = 5;

/** How far a client has read, and since when. */
interface Progress {
  sentBytes: number;
  sinceMs: number;
}

/**
 * Back-pressure: limits the memory for answers that clients do not read.
 *
 * Answers that are being read count toward the budget of reads (read-budget.ts), so a node fetches no faster than its
 * clients read. Those of stalled clients do not, or one such client would stop all large reads. Instead, all unread
 * answers together have a limit. Beyond it, connections are closed: the stalled ones first, and among those the one with
 * the oldest answer. That client may connect again.
 */
export class BackPressure {
  /** Unread answers, the oldest first. Those that were read meanwhile are removed at the next count. */
  private readonly answers = new Map<BufferedOutput, Progress>();
  private countedMs = 0;
  private flowing = 0;

  constructor(
    private readonly meter: Meter,
    private readonly limits: Pick<Limits, "answerBytesPendingMax">,
  ) {}

  /** The unread bytes of the clients that have not stalled. */
  get flowingBytes(): number {
    if (this.answers.size > 0 && performance.now() - this.countedMs > RECOUNT_MS) this.count();
    return this.flowing;
  }

  /** Counts an answer that was written to its end. */
  add(answer: BufferedOutput): void {
    if (bytesLeft(answer) < LEAST_BYTES) return;
    if (!this.answers.has(answer)) this.answers.set(answer, { sentBytes: -1, sinceMs: performance.now() });
    let excess = this.count() - this.limits.answerBytesPendingMax;
    if (excess <= 0) return;
    const all = [...this.answers.keys()];
    const stalled = all.filter((each) => each !== answer && this.hasStalled(each));
    for (const slow of new Set([...stalled, ...all.filter((each) => each !== answer)])) {
      if (excess <= 0) return;
      excess -= bytesLeft(slow);
      this.cut(slow);
    }
  }

  hasStalled(answer: BufferedOutput): boolean {
    return this.countedMs - (this.answers.get(answer)?.sinceMs ?? this.countedMs) > STALL_MS;
  }

  cut(answer: BufferedOutput): void {
    this.answers.delete(answer);
    this.meter.count("murmur_answers_cut_total");
    answer.req.socket.destroy();
    if (this.answers.size === 0) this.flowing = 0;
  }

  /** Returns all unread bytes, and notes how many of them are flowing. */
  private count(): number {
    this.countedMs = performance.now();
    this.flowing = 0;
    let bytes = 0;
    for (const [answer, progress] of this.answers) {
      const left = bytesLeft(answer);
      if (left === 0) this.answers.delete(answer);
      const sentBytes = sentBytesOf(answer.req.socket);
      if (sentBytes !== progress.sentBytes) progress.sinceMs = this.countedMs;
      progress.sentBytes = sentBytes;
      if (!this.hasStalled(answer)) this.flowing += left;
      bytes += left;
    }
    return bytes;
  }
}

function bytesLeft(answer: BufferedOutput): number {
  return answer.req.socket.destroyed ? 0 : answer.writableLength;
}

interface SocketHandle {
  readonly bytesWritten?: number;
  readonly writeQueueSize?: number;
  /** The TCP connection below TLS. */
  readonly _parent?: SocketHandle;
}

/** The bytes that the system has taken from a socket. Its public counts stand still until a whole write has ended. */
function sentBytesOf(socket: Socket): number {
  const handle = (socket as { _handle?: SocketHandle | null })._handle;
  const { bytesWritten = 0, writeQueueSize = 0 } = handle?._parent ?? handle ?? {};
  return bytesWritten - writeQueueSize;
}
