/**
 * Request bodies: read as a whole, and refused as soon as they exceed their limit.
 */

import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import { badRequest, Problem } from "../../../api/problem.js";
import { asBuffer, NO_BYTES } from "../../../util/bytes.js";
import type { Items } from "../../edge/access.js";
import type { BodyLimit, BodyParser } from "../../edge/exchange.js";
import { standstillRefusal } from "../../edge/late-refusals.js";
import { FramedRequest } from "./framed-call.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";
import type { HttpEdge } from "./http-edge.js";
import type { HttpExchange } from "./http-exchange.js";
import { refuse } from "./responses.js";

const PIECES_PER_BLOCK = 1024;

/** The largest size that a body may still have: its declared length, or `bytesMax` if that is missing or higher. */
export function expectedBytes(headers: IncomingHttpHeaders, bytesMax: number): number {
  const declared = headers["content-length"];
  if (declared === undefined) return hasBody(headers) ? bytesMax : 0;
  return Math.min(Number(declared), bytesMax);
}

/** The limit of a body that must say nothing: see `saysNothing`. */
export const UNWANTED_BODY: BodyLimit = { what: "a body where none is taken,", bytesMax: 1024 };

export function hasBody({ "content-length": length = "0", "transfer-encoding": coding }: IncomingHttpHeaders): boolean {
  return Number(length) > 0 || coding !== undefined;
}

/** Whether a body is as good as none. Some libraries send one of these with every request. */
export function saysNothing(body: Uint8Array): boolean {
  return body.length === 0 || /^\s*(\{\s*\}|null)?\s*$/.test(asBuffer(body).toString("latin1"));
}

/**
 * Reads the body of a batch or a transaction, checks the token's roles for each item, reserves the room of one request
 * for each item, and calls `run`. Returns the refusal if there is no room for the body.
 */
export function withItems<Parsed>(
  exchange: HttpExchange,
  what: string,
  parse: BodyParser<Parsed>,
  itemsOf: (parsed: Parsed) => Items,
  run: (parsed: Parsed) => void,
): Problem | undefined {
  const { edge, request } = exchange;
  const parseAndCheck: BodyParser<Parsed> = (body) => {
    const parsed = edge.access?.bodyRefusal(request.headers, body, ["read", "write"]) ?? parse(body);
    if (parsed instanceof Problem) return parsed;
    const items = itemsOf(parsed);
    const { reads = [], writes = [] } = items;
    const denied = edge.access?.itemsRefusal(request.headers, items);
    const late = writes.length > 0 ? standstillRefusal(exchange) : undefined;
    return denied ?? late ?? exchange.reserve(0, Math.max(0, reads.length + writes.length - 1)) ?? parsed;
  };

  const limit = { what, bytesMax: edge.limits.batchBytesMax };
  const noRoom = exchange.reserve(exchange.bodyBytes(limit));
  if (noRoom === undefined) exchange.readBody(limit, parseAndCheck, run);
  return noRoom;
}

/**
 * Reads the whole body, then calls `done` once: with the bytes, or with undefined when no response is due any more,
 * because the client has left or was refused for sending too much.
 */
export function readBody(
  edge: HttpEdge,
  request: HttpRequest,
  response: HttpResponse,
  { what, bytesMax }: BodyLimit,
  done: (body: Uint8Array | undefined) => void,
): void {
  const tooLarge = (bytes: string) => new Problem("too-large", `${what} of ${bytes} bytes; the limit is ${bytesMax}`);
  // The body of a request in a frame has arrived with it.
  if (request instanceof FramedRequest) {
    if (request.body.length <= bytesMax) return done(request.body);
    refuse(edge, request, response, tooLarge(String(request.body.length)));
    return done(undefined);
  }
  if (request.method === "DELETE" && !hasBody(request.headers)) return done(NO_BYTES);

  const pieces = new Pieces();
  let length = 0;
  const finish = (body: Uint8Array | undefined): void => {
    request.off("data", onData).off("end", onEnd).off("close", onGone);
    edge.readingBody.delete(response);
    edge.backlogs.noteRead(request.socket);
    done(body);
  };
  const refuseLength = (bytes: string): void => {
    refuse(edge, request, response, tooLarge(bytes), length);
    finish(undefined);
  };
  const onData = (chunk: Uint8Array): void => {
    length += chunk.length;
    if (length > bytesMax) refuseLength(`${length} or more`);
    else pieces.add(chunk);
  };
  // A client that already has a 408 was told that nothing was done, so nothing may be done.
  const onEnd = (): void => finish(request.socket.writableEnded ? undefined : pieces.joined());
  const onGone = (): void => finish(undefined);

  const declared = request.headers["content-length"];
  if (declared !== undefined && Number(declared) > bytesMax) return refuseLength(declared);
  if (request.headers.expect?.toLowerCase().includes("100-continue")) (response as ServerResponse).writeContinue();
  edge.readingBody.add(response);
  request.on("error", ignore).on("data", onData).on("end", onEnd).on("close", onGone);
}

/**
 * The chunks of a body that have arrived.
 *
 * Many are joined into one block, because each chunk costs memory of its own: of a body that comes byte by byte, a
 * hundred times its size.
 */
export class Pieces {
  /** The joined blocks come first in this list, and then the single chunks. */
  private readonly pieces: Uint8Array[] = [];
  private blocks = 0;

  get count(): number {
    return this.pieces.length;
  }

  add(piece: Uint8Array): void {
    this.pieces.push(piece);
    if (this.pieces.length - this.blocks < PIECES_PER_BLOCK) return;
    this.pieces.push(Buffer.concat(this.pieces.splice(this.blocks)));
    this.blocks++;
  }

  joined(): Uint8Array {
    const [first] = this.pieces;
    if (first === undefined) return NO_BYTES;
    return this.pieces.length === 1 ? first : Buffer.concat(this.pieces);
  }
}

/** "close" always follows the error of a broken connection. Without a listener the error would end the process. */
function ignore(): void {}

/** Refuses a body that would not be stored as it was sent. */
export function bodyEncodingRefusal(headers: IncomingHttpHeaders): Problem | undefined {
  const coding = headers["content-encoding"];
  if (coding !== undefined && coding.toLowerCase() !== "identity") {
    return new Problem(
      "unsupported-media-type",
      "Content-Encoding is not stored with a value; send the bytes without it",
    );
  }
  const transfer = headers["transfer-encoding"];
  if (transfer !== undefined && transfer.toLowerCase() !== "chunked") {
    return new Problem("not-built", "the only Transfer-Encoding is chunked");
  }
  if (headers["content-range"] !== undefined)
    return badRequest("a PUT replaces the whole value; it has no Content-Range");
  return undefined;
}
