/**
 * Requests and responses as the routes about data see them: those of node:http, and those of a connection with frames
 * (frame-connection.ts).
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Epoch } from "../../../core/node/late-writes.js";
import type { FramedRequest, FramedResponse } from "./framed-call.js";

/** The server notes the epoch when it reads the head of a request, which may then wait behind others. */
export type HttpRequest = (IncomingMessage & { epoch?: Epoch }) | FramedRequest;
export type HttpResponse = ServerResponse | FramedResponse;
