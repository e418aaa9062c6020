/**
 * Requests and responses as the routes about data see them: those of node:http, and those of a connection with frames
 * (frame-connection.ts).
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { FramedRequest, FramedResponse } from "./framed-call.js";

export type HttpRequest = IncomingMessage | FramedRequest;
export type HttpResponse = ServerResponse | FramedResponse;
