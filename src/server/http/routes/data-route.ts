/**
 * The declaration of a route for data, which stands beside its handler. Its description in /openapi.json and the
 * response 405 to other methods follow from it. data.ts gives each route its path.
 */

import type { ZodType } from "zod";
import type { Address } from "../../../api/address.js";
import type { Json } from "../../../api/json-schemas.js";
import type { Operation } from "../../../api/parameters.js";
import type { Problem, ProblemCode } from "../../../api/problem.js";
import type { Limits } from "../../../core/config/limits.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import type { HttpExchange } from "../server/http-exchange.js";

/** One request for data, with all that its route needs. */
export interface HttpCall<Place = Address> {
  readonly exchange: HttpExchange;
  readonly edge: HttpEdge;
  readonly request: HttpRequest;
  readonly response: HttpResponse;
  /** What the path names, such as a bucket and a key. */
  readonly address: Place;
  /** The part of the path behind its `?`. */
  readonly queryText: string;
}

/** The schemas of a body, by its content types. */
export type BodyTypes = Readonly<Record<string, ZodType | Json>>;

export interface DataResponse {
  readonly description: string;
  readonly types?: BodyTypes | undefined;
  /** Whether it has the headers of a response about one key, such as its context. */
  readonly hasKeyHeaders?: true;
}

export interface DataRoute<Place = Address> {
  /** A route for GET serves HEAD too. */
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** The name of the operation in generated clients. */
  readonly name: string;
  readonly summary: string;
  /** The operation in api/parameters.ts whose parameters it takes. */
  readonly query?: Operation;
  readonly headers?: readonly Json[];
  body?(limits: Limits): { readonly description: string; readonly types: BodyTypes };
  /** The responses by their status, beside those of `problems`. */
  readonly responses: Readonly<Record<number, DataResponse>>;
  readonly problems: readonly ProblemCode[];
  /** Begins the request, or returns the refusal. `Edge.get` and `Edge.put` serve the routes without this. */
  begin?(call: HttpCall<Place>): Problem | undefined;
}

export function jsonResponse(description: string, schema: ZodType): DataResponse {
  return { description, types: { [JSON_TYPE]: schema } };
}

export function keyResponse(description: string, types?: BodyTypes): DataResponse {
  return { description, types, hasKeyHeaders: true };
}

export const BYTES_SCHEMA: Json = { type: "string", format: "binary" };

/** The failures of all requests for data. */
export const DATA_PROBLEMS: readonly ProblemCode[] = [
  "bad-request",
  "unknown-host",
  "bucket-dropped",
  "unavailable",
  "failed",
  "data-lost",
  "overloaded",
  "draining",
  "clock-skew",
  "timeout",
];

export const CONDITION_PROBLEMS: readonly ProblemCode[] = ["precondition-failed", "fenced"];

export const WRITE_PROBLEMS: readonly ProblemCode[] = [
  ...DATA_PROBLEMS,
  "forbidden",
  "id-reused",
  "too-many-ids",
  "not-built",
  "disk-full",
];
