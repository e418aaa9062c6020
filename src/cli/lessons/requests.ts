/**
 * Plain HTTP requests to one node each. Lessons and playground do without the client library: it would go to another
 * node and try again, and so hide the faults that they want to show.
 */

import type { Agent } from "node:http";
import { text } from "node:stream/consumers";
import type { ProblemResponse } from "../../api/responses.js";
import { requestFor } from "../../client/connection/runtime.js";
import { tryParseJson } from "../../util/exact-json.js";
import { needOf } from "../../util/trace.js";
import type { Level, TracePicture } from "./shown.js";

export interface Request {
  readonly method: "GET" | "PUT" | "POST";
  readonly path: string;
  /** The body, which is sent as JSON. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface NodeResponse<Body = unknown> {
  /** The HTTP status; 0 if the node did not respond. */
  readonly status: number;
  /** The parsed body; undefined unless it is JSON. */
  readonly body: Body;
  readonly context: string;
  /** What a session has now seen of the key. */
  readonly seen: string;
  readonly timing: string;
  readonly elapsedMs: number;
}

/** Sends a request to the node with this address. Never rejects. */
export type Send = <Body>(url: string, request: Request, timeoutMs?: number) => Promise<NodeResponse<Body>>;

const TIMEOUT_MS = 15_000;

export function senderWith(agent: Agent): Send {
  return <Body>(url: string, { method, path, body, headers }: Request, timeoutMs = TIMEOUT_MS) =>
    new Promise<NodeResponse<Body>>((resolve) => {
      const startedMs = performance.now();
      const end = (status: number, json: unknown, context = "", seen = "", timing = "") =>
        resolve({ status, body: json as Body, context, seen, timing, elapsedMs: performance.now() - startedMs });
      const fail = () => end(0, undefined);
      const type = body === undefined ? {} : { "Content-Type": "application/json" };
      const options = {
        method,
        agent,
        timeout: timeoutMs,
        headers: { Accept: "application/json", ...type, ...headers },
      };
      const sent = requestFor(url)(`${url}${path}`, options, (response) => {
        const told = ["murmur-context", "murmur-seen", "server-timing"].map((name) =>
          response.headers[name]?.toString(),
        );
        text(response).then((got) => end(response.statusCode ?? 0, tryParseJson(got), ...told), fail);
      });
      sent.on("timeout", () => sent.destroy()).on("error", fail);
      sent.end(body === undefined ? undefined : JSON.stringify(body));
    });
}

/** The path of a key such as `users/ada`, with parameters such as `r=ONE`. */
export function pathOf(key: string, query = ""): string {
  return `/v1/buckets/${key.replace("/", "/keys/")}${query && `?${query}`}`;
}

export function isDone({ status }: NodeResponse): boolean {
  return status >= 200 && status <= 300;
}

/** The code and the sentence of an error. */
export function problemOf({ status, body }: NodeResponse): { readonly code: string; readonly detail: string } {
  if (status === 0) return { code: "no answer", detail: "the node did not answer" };
  const { code = "", detail = "" } = (body ?? {}) as Partial<ProblemResponse>;
  return { code, detail };
}

export function tracePictureOf(
  { timing, elapsedMs }: NodeResponse,
  {
    asked,
    verb,
    owners,
    down = [],
  }: Pick<TracePicture, "asked" | "verb" | "owners"> & Partial<Pick<TracePicture, "down">>,
  level: Level,
): TracePicture {
  const need = needOf(level, owners.length);
  return { kind: "way", asked, verb, level, need, owners, timing, elapsedMs, down };
}
