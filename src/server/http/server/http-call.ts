/**
 * Requests and answers as the routes about data see them: those of node:http, and those of a connection with frames
 * (frame-connection.ts).
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Address } from "../../../api/address.js";
import type { FramedAnswer, FramedRequest } from "./framed-call.js";
import type { HttpEdge } from "./http-edge.js";

export type HttpRequest = IncomingMessage | FramedRequest;
export type HttpResponse = ServerResponse | FramedAnswer;

/** One request about a key or its cells, with all that its route needs. */
export interface HttpCall {
  readonly edge: HttpEdge;
  readonly request: HttpRequest;
  readonly response: HttpResponse;
  readonly address: Address;
  /** The part of the path behind its `?`. */
  readonly queryText: string;
  /** The step of the topology when the head of the request was checked: see `Checked`. */
  readonly checkedAtStep: number;
}
