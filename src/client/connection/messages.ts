/**
 * Requests and their outcomes, the same over HTTP and in frames.
 */

import type { IncomingHttpHeaders } from "node:http";
import type { ReplicaTiming } from "../../util/direct-answers.js";
import type { KeyedTarget } from "../../util/request-frames.js";

export interface HttpRequest {
  readonly method: "GET" | "PUT" | "DELETE" | "POST";
  /** The path with its query. */
  readonly path: string;
  /** The headers, as names and values in turn. `Host` is added. */
  readonly headers: readonly string[];
  readonly body: Uint8Array | undefined;
  /** What its path says, if it is a get, put or delete of a register, which a node may serve on its direct path. */
  readonly keyed?: KeyedTarget | undefined;
  /** Whether it is a page or a batch of so few items that it may share the connection of the requests for single keys. */
  readonly isSmall?: boolean | undefined;
  /** Whether a reader of a feed or a watch sends it. These have connections of their own. */
  readonly isForFeed?: boolean | undefined;
}

export interface HttpAnswer {
  readonly kind: "answer";
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
  /** A direct answer has these in place of the header `Server-Timing`. */
  readonly replicas?: ReplicaTiming[] | undefined;
}

/** No answer came. `wasSent` is false if no byte of the request can have reached the node. */
export interface Broken {
  readonly kind: "broken";
  readonly wasSent: boolean;
  /** The code of the network error, such as ECONNREFUSED, or a sentence. */
  readonly reason: string;
}

export type HttpOutcome = HttpAnswer | Broken;

/** A request under way. */
export interface Sent {
  /** Whether any of the request may have reached the node. */
  readonly wasSent: boolean;
  /** Whether it goes in a frame. To give up a request over HTTP costs its connection. */
  readonly isFramed?: true;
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

export function tooLong(answerBytesMax: number): string {
  return `the answer has more than ${answerBytesMax} bytes (answerBytesMax)`;
}

/** Whether a connection that is idle since this time of the wall clock must not be used. `idleSocketMs` 0: no limit. */
export function isStale(idleSinceMs: number, idleSocketMs: number): boolean {
  return idleSocketMs > 0 && Date.now() - idleSinceMs > idleSocketMs;
}
