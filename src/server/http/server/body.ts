/**
 * Request bodies: read as a whole, and refused as soon as they exceed their limit.
 */

import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import { badRequest, Problem } from "../../../api/problem.js";
import { asBuffer, NO_BYTES } from "../../../util/bytes.js";
import { FramedRequest } from "./framed-call.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";
import type { HttpEdge } from "./http-edge.js";
import { fail, refuse, sendProblem } from "./responses.js";

const PIECES_PER_BLOCK = 1024;

export interface BodyLimit {
  /** What the body is, as in "a value of 5 bytes". */
  readonly what: string;
  readonly bytesMax: number;
}

/** The largest size that a body may still have: its declared length, or `bytesMax` if that is missing or higher. */
export function expectedBytes(headers: IncomingHttpHeaders, bytesMax: number): number {
  const declared = headers["content-length"];
  return declared === undefined ? bytesMax : Math.min(Number(declared), bytesMax);
}

/** The limit of a body that must say nothing: see `saysNothing`. */
export const UNWANTED_BODY: BodyLimit = { what: "a body where none is taken,", bytesMax: 1024 };

export function hasBody({ "content-length": length = "0", "transfer-encoding": coding }: IncomingHttpHeaders): boolean {
  return Number(length) > 0 || coding !== undefined;
}

/** Whether a body is as good as none. Some libraries send one of these with every request. */
export function saysNothing(body: Uint8Array): boolean {
  return /^\s*(\{\s*\}|null)?\s*$/.test(asBuffer(body).toString("latin1"));
}

/**
 * Counts a request as under way, reads and parses its body, and calls `run`, which must call `edge.leave(bodyBytes)` at
 * its end. Returns a problem if the node has no room for the request.
 */
export function withBody<Parsed>(
  call: { readonly edge: HttpEdge; readonly request: HttpRequest; readonly response: HttpResponse },
  limit: BodyLimit,
  parse: (body: Uint8Array) => Parsed | Problem,
  run: (parsed: Parsed, bodyBytes: number) => void,
): Problem | undefined {
  const { edge, request, response } = call;
  const bodyBytes = expectedBytes(request.headers, limit.bytesMax);
  const refusal = edge.enter(bodyBytes);
  if (refusal !== undefined) return refusal;
  readBody(edge, request, response, limit, (body) => {
    let isRunning = false;
    try {
      const parsed = body && parse(body);
      if (parsed instanceof Problem) sendProblem(edge, response, parsed);
      else if (parsed !== undefined) {
        isRunning = true;
        run(parsed, bodyBytes);
      }
    } catch (thrown) {
      fail(edge, response, thrown);
    }
    if (!isRunning) edge.leave(bodyBytes);
  });
  return undefined;
}

/**
 * Reads the whole body, then calls `done` once: with the bytes, or with undefined when no answer is due any more,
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
  const pieces = new Pieces();
  let length = 0;
  const finish = (body: Uint8Array | undefined): void => {
    request.off("data", onData).off("end", onEnd).off("close", onGone);
    edge.readingBody.delete(response);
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
