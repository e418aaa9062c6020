/**
 * The edge, with what only the requests over HTTP and in frames share.
 */

import type { Problem } from "../../../api/problem.js";
import type { Epoch } from "../../../core/node/late-writes.js";
import { Edge, type EdgeDeps } from "../../edge/edge.js";
import type { HttpRequest, HttpResponse } from "./http-call.js";
import type { HttpExchange } from "./http-exchange.js";
import { ResponseBatch } from "./response-batch.js";
import { SlowHttp } from "./slow-http.js";

export class HttpEdge extends Edge {
  /** Responses whose request's body is still arriving. The node knows nothing of them yet. */
  readonly readingBody = new WeakSet<HttpResponse>();
  /** The requests that wait for changes of a feed, each with the function that ends its waiting. */
  readonly waitingReaders = new Map<HttpResponse, () => void>();
  readonly responseBatch: ResponseBatch = new ResponseBatch(this.backPressure);
  readonly slowHttp: SlowHttp = new SlowHttp(this);

  constructor(
    deps: EdgeDeps,
    /** The checks of the HTTP server itself, such as the browser guard. They precede the decoding of a request. */
    readonly serverRefusal: (exchange: HttpExchange) => Problem | undefined,
  ) {
    super(deps);
  }

  /** The epoch in which a request has reached this machine. */
  epochOf(request: HttpRequest): Epoch {
    return request.epoch ?? this.lateWrites.epoch;
  }
}
