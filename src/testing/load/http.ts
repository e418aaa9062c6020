/**
 * The HTTP client of the load generator. `LoadHttpClient` sends requests over pooled connections, and reports for each
 * whether it succeeded, or the code of its error.
 *
 * It does not use node:http, because a client of node:http needs more CPU than its server. On a machine that both
 * share, the client would limit the result.
 */

import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { parseServerTiming } from "../../client/values/values.js";
import { tryParseJson } from "../../util/exact-json.js";
import { isObject } from "../../util/json-value.js";
import { scanStart } from "./mix.js";
import { keyName, type LoadPlan } from "./plan.js";
import {
  type ErrorCode,
  type LoadRequest,
  NO_HEDGES,
  NO_RESPONSE,
  NO_VALUE,
  type OnEnded,
  type Sender,
} from "./sender.js";

export interface HttpResponse {
  readonly status: number;
  /** Whether the node closes the connection after this response. */
  readonly isLast: boolean;
  /** The beginning of the body, if the response is an error; all of it, if that was asked for. */
  readonly text: string;
  /** The header `Server-Timing`, if it tells of a hedged read. */
  readonly timing?: string;
}

const TEXT_CHARACTERS_MAX = 4096;
const HEAD_BYTES_MAX = 65_536;
const HEAD_END = "\r\n\r\n";
const HEDGED_TIMING = /\r\nserver-timing: *([^\r]*"(?:hedge|late) [^\r]*)/i;

/** The missing part of a body: a number of bytes, chunks, or everything until the connection ends. */
type Rest = number | "chunks" | "all";

/** Reads the responses of HTTP/1.1 from a connection. The next request is sent only after the last response. */
export class ResponseReader {
  /** Whether the body of a success is wanted too. */
  keepsBody = false;
  private head = "";
  private status = 0;
  private isLast = false;
  private rest: Rest = 0;
  private text = "";
  private timing: string | undefined;
  /** The part of a chunked body that is not read yet, and the missing length of the current chunk. */
  private chunks = "";
  private chunkLeft = 0;

  /** The response that is complete with this piece; undefined if more is to come, null if it is not HTTP. */
  read(piece: Buffer): HttpResponse | undefined | null {
    if (this.status !== 0) return this.readBody(piece.toString("latin1"));
    this.head += piece.toString("latin1");
    const end = this.head.indexOf(HEAD_END);
    if (end < 0) return this.head.length > HEAD_BYTES_MAX ? null : undefined;
    const body = this.head.slice(end + HEAD_END.length);
    if (!this.readHead(this.head.slice(0, end + 2))) return null;
    return this.readBody(body);
  }

  /** Called when the connection has ended, which completes a response without a length. */
  end(): HttpResponse | undefined {
    return this.rest === "all" ? this.whole() : undefined;
  }

  private readHead(head: string): boolean {
    if (!head.startsWith("HTTP/1.1 ")) return false;
    this.status = Number(head.slice(9, 12));
    this.isLast = /\r\nconnection: *close\r\n/i.test(head);
    this.timing = HEDGED_TIMING.exec(head)?.[1];
    const length = /\r\ncontent-length: *(\d+)\r\n/i.exec(head)?.[1];
    if (this.status === 204 || this.status === 304) this.rest = 0;
    else if (length !== undefined) this.rest = Number(length);
    else this.rest = /\r\ntransfer-encoding: *chunked\r\n/i.test(head) ? "chunks" : "all";
    return this.status >= 200;
  }

  private readBody(body: string): HttpResponse | undefined {
    if (this.rest === "chunks") return this.readChunks(body);
    this.keep(body);
    if (this.rest === "all") return undefined;
    this.rest -= body.length;
    return this.rest > 0 ? undefined : this.whole();
  }

  private readChunks(body: string): HttpResponse | undefined {
    this.chunks += body;
    for (;;) {
      const taken = Math.min(this.chunkLeft, this.chunks.length);
      this.keep(this.chunks.slice(0, taken));
      this.chunkLeft -= taken;
      this.chunks = this.chunks.slice(taken);
      // A line break before the size belongs to the previous chunk.
      const line = /^(?:\r\n)?([0-9a-f]+)[^\r\n]*\r\n/i.exec(this.chunks);
      if (this.chunkLeft > 0 || line === null) return undefined;
      this.chunkLeft = Number.parseInt(line[1] as string, 16);
      if (this.chunkLeft === 0) return this.chunks.endsWith(HEAD_END) ? this.whole() : undefined;
      this.chunks = this.chunks.slice(line[0].length);
    }
  }

  private keep(part: string): void {
    if (this.keepsBody || (this.status >= 300 && this.text.length < TEXT_CHARACTERS_MAX)) this.text += part;
  }

  private whole(): HttpResponse {
    const { status, isLast, rest, text, timing } = this;
    Object.assign(this, { head: "", status: 0, isLast: false, rest: 0, text: "", chunks: "", chunkLeft: 0 });
    const response = { status, isLast: isLast || rest === "all", text };
    return timing === undefined ? response : { ...response, timing };
  }
}

/** One request of HTTP. */
interface HttpRequest {
  readonly head: string;
  readonly body?: Buffer;
  /** Takes the body of a success, and returns the request that follows. */
  readonly next?: (text: string) => HttpRequest | undefined;
}

interface Waiting {
  onResponse(response: HttpResponse): void;
  /** Called when the connection has ended without a response. `code` is the network error, or "no-http". */
  onLost(code: string, hadResponded: boolean): void;
}

/** A connection to one node, for one request at a time. */
class Connection {
  private readonly socket: Socket;
  private readonly reader = new ResponseReader();
  private waiting: Waiting | undefined;
  private hadResponded = false;
  private code = "ECONNRESET";

  constructor({ host, port, tls }: Target) {
    this.socket = tls === undefined ? connect({ host, port }) : connectTls({ host, port, ...tls });
    this.socket.setNoDelay(true);
    this.socket.on("data", (piece: Buffer) => this.onPiece(piece));
    this.socket.on("error", (error: NodeJS.ErrnoException) => {
      this.code = error.code ?? "network";
    });
    this.socket.on("close", () => this.onClosed());
  }

  get isOpen(): boolean {
    return this.socket.writable;
  }

  ask({ head, body, next }: HttpRequest, waiting: Waiting): void {
    this.reader.keepsBody = next !== undefined;
    this.waiting = waiting;
    this.socket.write(body === undefined ? head : head + body.toString("latin1"), "latin1");
  }

  /** Closes the connection. A request that still waits gets no callback. */
  close(): void {
    this.waiting = undefined;
    this.socket.destroy();
  }

  private onPiece(piece: Buffer): void {
    const response = this.reader.read(piece);
    if (response === null) {
      this.code = "no-http";
      this.socket.destroy();
    } else if (response !== undefined) this.onResponse(response);
  }

  private onClosed(): void {
    const response = this.reader.end();
    if (response !== undefined) return this.onResponse(response);
    const { waiting } = this;
    this.waiting = undefined;
    waiting?.onLost(this.code, this.hadResponded);
  }

  private onResponse(response: HttpResponse): void {
    const { waiting } = this;
    this.waiting = undefined;
    this.hadResponded = true;
    if (response.isLast) this.socket.destroy();
    waiting?.onResponse(response);
  }
}

/** Errors of a connection that the node has closed. */
const CLOSED: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE"]);

/** A node, and its idle connections, the most recently used last. */
interface Target {
  readonly host: string;
  readonly port: number;
  /** The options for TLS, or undefined for plain HTTP. */
  readonly tls: { readonly ca: string | undefined } | undefined;
  /** The header lines of all requests. */
  readonly headers: string;
  readonly idle: Connection[];
}

export class LoadHttpClient implements Sender {
  readonly hedges = NO_HEDGES;
  private readonly targets: readonly Target[];
  private readonly bucket: string;
  private readonly path: string;
  /** The options of reads, as a batch takes them. */
  private readonly reading: object;
  private readonly readQuery: string;
  private readonly writeQuery: string;

  constructor({ urls, ca, token, bucket, readLevel, writeLevel }: LoadPlan, hedge: string | undefined) {
    this.bucket = bucket;
    this.path = `/v1/buckets/${bucket}/keys`;
    this.reading = { r: readLevel, hedge };
    this.readQuery = queryOf({ r: readLevel, hedge });
    this.writeQuery = queryOf({ w: writeLevel });
    const authorization = token === undefined ? "" : `Authorization: Bearer ${token}\r\n`;
    this.targets = urls.map((url) => {
      const { protocol, hostname, port, host } = new URL(url);
      const tls = protocol === "https:" ? { ca } : undefined;
      return {
        host: hostname.replace(/^\[|\]$/g, ""),
        port: Number(port || (tls === undefined ? 80 : 443)),
        tls,
        headers: `Host: ${host}\r\n${authorization}`,
        idle: [],
      };
    });
  }

  ask(request: LoadRequest, remainingMs: number, ended: OnEnded): void {
    const target = this.targets[request.target] as Target;
    let connection: Connection | undefined;
    const timer = setTimeout(() => {
      connection?.close();
      ended(NO_RESPONSE);
    }, remainingMs);
    const end: OnEnded = (errorCode, replicas) => {
      clearTimeout(timer);
      ended(errorCode, replicas);
    };
    const send = (httpRequest: HttpRequest) => {
      connection = idleConnection(target) ?? new Connection(target);
      const used = connection;
      used.ask(httpRequest, {
        onResponse: (response) => {
          if (!response.isLast) target.idle.push(used);
          if (response.status === 200 && httpRequest.next !== undefined) {
            const next = httpRequest.next(response.text);
            return next === undefined ? end("bad-answer") : send(next);
          }
          end(errorCodeOf(response), response.timing === undefined ? undefined : parseServerTiming(response.timing));
        },
        // The node may close a connection while it is idle. That is no error: the request is sent again on another one.
        onLost: (code, hadResponded) => (hadResponded && CLOSED.has(code) ? send(httpRequest) : end(code)),
      });
    };
    send(this.httpRequestOf(request, target));
  }

  close(): void {
    for (const { idle } of this.targets) for (const connection of idle) connection.close();
  }

  private httpRequestOf({ rank, value, scanKeys }: LoadRequest, { headers }: Target): HttpRequest {
    if (scanKeys !== undefined) return this.scanOf(rank, scanKeys, headers);
    const path = `${this.path}/${keyName(rank)}`;
    if (value === undefined) return { head: `GET ${path}${this.readQuery} HTTP/1.1\r\n${headers}\r\n` };
    return withBody(`PUT ${path}${this.writeQuery}`, headers, value);
  }

  /** A listing has no values, so a batch reads them. */
  private scanOf(rank: number, limit: number, headers: string): HttpRequest {
    const { bucket, path, readQuery, reading } = this;
    const query = `${readQuery === "" ? "?" : `${readQuery}&`}limit=${limit}&after=${scanStart(bucket, rank)}`;
    const next = (text: string) => {
      const { keys } = fieldsIn(Buffer.from(text, "latin1").toString());
      if (!Array.isArray(keys)) return undefined;
      const batch = { reads: keys.map((key) => ({ bucket, key })), partial: false, ...reading };
      return withBody(
        "POST /v1/batch",
        `${headers}Content-Type: application/json\r\n`,
        Buffer.from(JSON.stringify(batch)),
      );
    };
    return { head: `GET ${path}${query} HTTP/1.1\r\n${headers}\r\n`, next };
  }
}

function withBody(methodAndPath: string, headers: string, body: Buffer): HttpRequest {
  return { head: `${methodAndPath} HTTP/1.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n`, body };
}

/** Takes the most recently used connection, so that those that are not needed stay idle until the node closes them. */
function idleConnection({ idle }: Target): Connection | undefined {
  for (let last = idle.pop(); last !== undefined; last = idle.pop()) if (last.isOpen) return last;
  return undefined;
}

function queryOf(parameters: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return given.length === 0 ? "" : `?${given.join("&")}`;
}

function errorCodeOf({ status, text }: HttpResponse): ErrorCode {
  if (status === 404) return NO_VALUE;
  if (status >= 200 && status < 300) return undefined;
  const { code } = fieldsIn(text);
  return typeof code === "string" ? code : `status ${status}`;
}

/** The fields of a JSON object. There are none if the text is not JSON. */
function fieldsIn(text: string): Readonly<Record<string, unknown>> {
  const json = tryParseJson(text);
  return isObject(json) ? json : {};
}
