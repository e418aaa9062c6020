/**
 * Refuses the requests of a client whose headers were lost on their way out of the program.
 *
 * Clients before release 0.5.0 give node:http their headers as a list. Some wrappers of node:http copy that into an
 * object, so the names and the values arrive as the values of headers with the names 0, 1, 2. A write has then lost its
 * condition and its idempotency key. Clients do not name their release, so nothing else can refuse them.
 */

import type { IncomingHttpHeaders } from "node:http";
import { badRequest, type Problem } from "../../../api/problem.js";

const REFUSAL = badRequest(
  "this request was refused, and changed nothing: its headers have the names 0, 1, 2, because a wrapper of node:http, " +
    "such as OpenTelemetry's HTTP instrumentation, has garbled those of a client before release 0.5.0; upgrade the client",
);

export function lostHeadersRefusal(headers: IncomingHttpHeaders): Problem | undefined {
  return headers["0"] !== undefined && headers["1"] !== undefined ? REFUSAL : undefined;
}
