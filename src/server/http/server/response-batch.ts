/**
 * Batching of responses: those of one pass of the event loop are written together, in its check phase.
 *
 * The loop first polls all sockets, then comes the check phase. To write each response as soon as it is known would
 * switch between reading and writing for each request. This way the node reads many requests, then writes many
 * responses. A lone response is not delayed, because the check phase is next.
 */

import type { BackPressure, BufferedOutput } from "../../edge/back-pressure.js";
import { FramedResponse } from "./framed-call.js";
import type { HttpResponse } from "./http-call.js";

interface PendingResponse {
  readonly response: HttpResponse;
  readonly body: Uint8Array | string | undefined;
}

export class ResponseBatch {
  private responses: PendingResponse[] = [];

  constructor(private readonly backPressure: BackPressure) {}

  /** Ends the response within this pass of the loop. */
  end(response: HttpResponse, body: Uint8Array | string | undefined): void {
    if (this.responses.length === 0) setImmediate(() => this.release());
    this.responses.push({ response, body });
  }

  private release(): void {
    const { responses } = this;
    this.responses = [];
    for (const { response, body } of responses) {
      response.end(body);
      this.backPressure.add(outputOf(response));
    }
  }
}

export function outputOf(response: HttpResponse): BufferedOutput {
  return response instanceof FramedResponse ? response.connection : response;
}
