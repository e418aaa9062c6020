/**
 * Requests and their outcomes, the same over HTTP and in frames.
 */

import type { IncomingHttpHeaders } from "node:http";
import type { KeyResult } from "../../api/wire/direct-responses.js";
import type { KeyedTarget } from "../../api/wire/request-frames.js";
import { WAITED_HEADER } from "../../util/priority.js";

export interface HttpRequest {
  readonly method: "GET" | "PUT" | "DELETE" | "POST";
  /** The path with its query. */
  readonly path: string;
  /** The headers, as alternating names and values. `Host` is added. */
  readonly headers: readonly string[];
  readonly body: Uint8Array | undefined;
  /** The fields of the path, for a get, put or delete of a register, which may go in a keyed frame. */
  readonly keyed?: KeyedTarget | undefined;
  /** Whether a page or a batch has so few items that it may go in a frame. */
  readonly isSmall?: boolean | undefined;
  /** Whether a reader of a feed or a watch sends it. These have connections of their own. */
  readonly isForFeed?: boolean | undefined;
  /** Whether it is a background request that must not wait. These have connections of their own too. */
  readonly isUrgent?: boolean | undefined;
  /** How much more time its call has than the timeout in the request, which nodes limit. */
  readonly spareMs?: number | undefined;
}

export interface ReceivedResponse extends KeyResult {
  readonly kind: "response";
  /** A direct response has no headers. */
  readonly headers: IncomingHttpHeaders;
}

/** The status with which a node refuses a request that names another cluster. */
export const OTHER_CLUSTER = 417;

/** Decodes a response that has headers, from HTTP or from a frame. */
export function ordinaryResponse(status: number, headers: IncomingHttpHeaders, body: Uint8Array): ReceivedResponse {
  const step = headers["murmur-step"] === undefined ? undefined : Number(headers["murmur-step"]);
  const context = headers["murmur-context"] as string | undefined;
  const contentType = headers["content-type"];
  const expiresAt = headers["murmur-expires"] as string | undefined;
  return { kind: "response", status, step, context, contentType, expiresAt, body, replicas: undefined, headers };
}

const NO_HEADERS: IncomingHttpHeaders = {};

export function directResponse({
  status,
  step,
  context,
  contentType,
  expiresAt,
  body,
  replicas,
}: KeyResult): ReceivedResponse {
  return { kind: "response", status, step, context, contentType, expiresAt, body, replicas, headers: NO_HEADERS };
}

/** No response came. `wasSent` is false if no byte of the request can have reached the node. */
export interface Broken {
  readonly kind: "broken";
  readonly wasSent: boolean;
  /** The code of the network error, such as ECONNREFUSED, or a sentence. */
  readonly reason: string;
}

export type HttpOutcome = ReceivedResponse | Broken;

/** The progress of a response that has begun to arrive. */
export interface Download {
  /** `behind-frame`: the connection is busy with the response to another request, and the numbers are of that one. */
  readonly way: "http" | "frame" | "behind-frame";
  /** A count that rises with each byte that arrives. */
  readonly receivedBytes: number;
  readonly missingBytes: number;
}

/** A request under way. */
export interface Sent {
  /** Whether any of the request may have reached the node. */
  readonly wasSent: boolean;
  /** Whether the request goes in a frame. Giving up a request over HTTP costs a connection. */
  readonly isFramed?: true;
  readonly download?: Download | undefined;
  /** Gives the request up; no outcome follows. Returns whether any of it may have reached the node. */
  destroy(): boolean;
  /** From now on the request does not keep the process alive, because no caller waits for it. */
  unref(): void;
}

/**
 * Joins lists of names and values into the headers for node:http. That takes such a list too, but wrappers of it, such
 * as OpenTelemetry's, copy the list into an object, where the headers get the names 0, 1, 2.
 */
export function headersByName(...lists: (readonly string[])[]): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const list of lists) {
    for (let index = 0; index < list.length; index += 2) headers[list[index] as string] = list[index + 1] as string;
  }
  return headers;
}

/**
 * The header of a request that has waited behind the client's other requests, while its timeout was running. The wait
 * uses up the spare time of its call first.
 */
export function waitedSince(sinceMs: number, { spareMs = 0 }: HttpRequest): readonly string[] {
  return [WAITED_HEADER, String(Math.max(0, Math.floor(performance.now() - sinceMs - spareMs)))];
}

export function tooLong(answerBytesMax: number): string {
  return `the answer has more than ${answerBytesMax} bytes (answerBytesMax)`;
}

/** Whether a connection that is idle since this time of the wall clock must not be used. `idleSocketMs` 0: no limit. */
export function isStale(idleSinceMs: number, idleSocketMs: number): boolean {
  return idleSocketMs > 0 && Date.now() - idleSinceMs > idleSocketMs;
}
