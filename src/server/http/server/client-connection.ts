/**
 * Client connections, where node:http leaves work to do: bytes that are no request, and pipelined requests.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { badRequest, methodNotAllowed, overloaded, Problem } from "../../../api/problem.js";
import { asBuffer } from "../../../util/bytes.js";
import { KEY_PATH, methodsOf } from "../routes/data.js";
import type { HttpEdge } from "./http-edge.js";
import { refuse } from "./responses.js";

type ParseError = Error & { readonly code?: string; readonly rawPacket?: Uint8Array };

/**
 * The server's listener for `clientError`: sends a problem on the socket and closes it, because there is no request.
 */
export function onParseError(edge: HttpEdge, error: ParseError, socket: Socket): void {
  // The bytes behind the refused ones cause more errors.
  if (socket.writableEnded) return;
  const due = dueResponse(socket);
  // The client would take this problem for the response that is due. That is right only while the body of its request
  // arrives.
  const mayRespond = due === undefined || (edge.readingBody.has(due) && !due.headersSent);
  // A client that has sent nothing may speak Redis' protocol, and would take a response in HTTP for its first reply.
  const isSilent = socket.bytesRead === 0;
  if (!socket.writable || error.code === "ECONNRESET" || !mayRespond || isSilent) socket.destroy();
  else refuseRaw(edge, socket, problemOfParse(error, edge.limits.headerBytesMax));
}

/** The response that is due next on a connection. node:http has it under this private name. */
export function dueResponse(socket: Socket): ServerResponse | undefined {
  return (socket as { _httpMessage?: ServerResponse | null })._httpMessage ?? undefined;
}

/** The server's listener for `connect`. This is not a proxy. */
export function onConnectMethod(edge: HttpEdge, socket: Socket): void {
  refuseRaw(edge, socket, methodNotAllowed("CONNECT", methodsOf(KEY_PATH)));
}

function problemOfParse(error: ParseError, headerBytesMax: number): Problem {
  switch (error.code) {
    case "HPE_HEADER_OVERFLOW":
      return isInRequestLine(error.rawPacket, headerBytesMax)
        ? new Problem("uri-too-long", "the request line is too long")
        : new Problem("headers-too-large", "the headers together are larger than headerBytesMax");
    case "HPE_CHUNK_EXTENSIONS_OVERFLOW":
      return new Problem("too-large", "the chunk extensions are too long");
    case "ERR_HTTP_REQUEST_TIMEOUT":
      return new Problem("request-timeout", "the request took too long to arrive");
    case "HPE_INVALID_URL":
      return badRequest("the request line has a character that must be percent-encoded");
    default:
      return badRequest("this is not an HTTP request");
  }
}

/** Whether the request line alone is too long, by the last bytes that were read. */
function isInRequestLine(packet: Uint8Array | undefined, headerBytesMax: number): boolean {
  if (packet === undefined) return false;
  const line = asBuffer(packet).toString("latin1", 0, headerBytesMax);
  return /^[A-Z]{1,32} (\/|https?:)/i.test(line) && !line.includes("\n");
}

function refuseRaw(edge: HttpEdge, socket: Socket, problem: Problem): void {
  edge.meter.count("murmur_requests_refused_total", { code: problem.code });
  endRaw(edge, socket, problem);
}

/** Writes a problem on the socket itself, whatever else the client sends, and ends the connection. */
export function endRaw(edge: HttpEdge, socket: Socket, problem: Problem): void {
  const body = problem.toJson();
  const lines = [
    `HTTP/1.1 ${problem.status} ${problem.code}`,
    "Content-Type: application/problem+json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    "X-Content-Type-Options: nosniff",
    "Connection: close",
  ];
  for (let index = 0; index < problem.headers.length; index += 2) {
    lines.push(`${problem.headers[index]}: ${problem.headers[index + 1]}`);
  }
  // node:http no longer handles the errors of this socket, and there is one if the client has left.
  socket.on("error", () => {});
  socket.end(`${lines.join("\r\n")}\r\n\r\n${body}`);
  // To close at once, with bytes unread, would reset the connection before the client sees the response.
  const timer = setTimeout(() => socket.destroy(), edge.limits.lingerMsMax);
  socket.once("end", () => socket.destroy()).once("close", () => clearTimeout(timer));
}

/** The pipelined requests of a connection: those behind the response that is due. */
interface Pipeline {
  readonly responses: Set<ServerResponse>;
  /** The requests that are not begun yet. */
  readonly waiting: WaitingRequest[];
}

interface WaitingRequest {
  readonly isSafe: boolean;
  readonly begin: () => void;
}

/**
 * Pipelining: requests that a client sends behind others without waiting for their responses (RFC 9112, 9.3.2).
 *
 * Reads run side by side. A request that may change something waits for those before it, and those behind it wait for
 * it: otherwise a read would not see the write that it was sent after.
 *
 * When a connection closes, node:http emits "close" only for the response that is due. The code that releases what a
 * request uses (slow-http.ts, routes/events.ts) waits for that event, so it is emitted here for the other responses.
 */
export class Pipelining {
  private readonly pipelines = new WeakMap<Socket, Pipeline>();
  /**
   * Waiting requests on all connections. They are not counted as requests under way: a client that never reads a
   * response would keep others out.
   */
  private waiting = 0;

  constructor(private readonly edge: HttpEdge) {}

  /**
   * Called first with each request. Calls `serve` now, later or never. Costs nothing for a request that is not
   * pipelined.
   */
  add(request: IncomingMessage, response: ServerResponse, serve: Serve): void {
    if (response.socket !== null) return serve(request, response);
    const { socket } = request;
    // No response follows the last one of a connection, such as a stream of events: the request is dropped.
    if (dueResponse(socket)?.shouldKeepAlive === false) return void request.resume();
    const pipeline = this.pipelines.get(socket) ?? this.open(socket);
    pipeline.responses.add(response);
    response.once("close", () => pipeline.responses.delete(response));
    // A change begins only when its response is due. So it is enough to look at the request whose response is due now.
    const mayBegin = pipeline.waiting.length === 0 && isSafe(request) && isSafe(dueResponse(socket)?.req);
    if (mayBegin) serve(request, response);
    else this.enqueue(pipeline, request, response, serve);
  }

  private enqueue(pipeline: Pipeline, request: IncomingMessage, response: ServerResponse, serve: Serve): void {
    const { requestsPendingMax } = this.edge.limits;
    if (this.waiting >= requestsPendingMax) {
      const detail = `${this.waiting} requests wait for others on their connections (requestsPendingMax)`;
      return refuse(this.edge, request, response, overloaded(detail));
    }
    const waiting = { isSafe: isSafe(request), begin: () => serve(request, response) };
    pipeline.waiting.push(waiting);
    this.waiting++;
    response.once("socket", () => {
      if (pipeline.waiting[0] === waiting) this.beginNext(pipeline);
    });
  }

  /**
   * Begins the first waiting request, whose response is due now. If it is a read, the reads right behind it begin too.
   */
  private beginNext({ waiting }: Pipeline): void {
    const count = waiting[0]?.isSafe ? waiting.findIndex((each) => !each.isSafe) : 1;
    const begun = waiting.splice(0, count < 0 ? waiting.length : count);
    this.waiting -= begun.length;
    for (const { begin } of begun) begin();
  }

  private open(socket: Socket): Pipeline {
    const pipeline: Pipeline = { responses: new Set(), waiting: [] };
    this.pipelines.set(socket, pipeline);
    // A client that ends its side may still read one response. With more of them due it has most likely left.
    socket.once("end", () => {
      if ([...pipeline.responses].some((response) => response.socket === null)) socket.destroy();
    });
    socket.once("close", () => {
      this.waiting -= pipeline.waiting.splice(0).length;
      for (const response of pipeline.responses) if (response.socket === null) close(response);
    });
    return pipeline;
  }
}

type Serve = (request: IncomingMessage, response: ServerResponse) => void;

function isSafe(request: IncomingMessage | undefined): boolean {
  const method = request?.method;
  return method === "GET" || method === "HEAD" || method === "OPTIONS";
}

function close(response: ServerResponse): void {
  response.destroy();
  response.emit("close");
}
