/**
 * A request of a test cluster to one of its nodes. The process of a node sends it on behalf of the test's process, in
 * which mocks may have replaced `fetch`, node:http, and even the sockets.
 */
import { type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";

export interface JsonRequest {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly timeoutMs: number;
}

export interface JsonResponse {
  readonly status: number;
  readonly body: unknown;
}

export async function jsonRequest({ url, method, headers, body, timeoutMs }: JsonRequest): Promise<JsonResponse> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    // The global agent obeys the variables of a proxy, which cannot reach a loopback address and must not get the token.
    request(url, { method, headers, agent: false, signal: AbortSignal.timeout(timeoutMs) }, resolve)
      .on("error", reject)
      .end(body);
  });
  return { status: response.statusCode as number, body: await json(response) };
}
