/**
 * Makes the request about one key or cell from the options of a command. The types of the options follow from the same
 * list as the query, so no command can forget a parameter.
 */

import { PASSED_OPTIONS, passedNames } from "../../api/passed-options.js";
import { bareVersion } from "../../api/wire/etag.js";
import { keyPath } from "../../util/network.js";
import type { ClusterRequest } from "../connection/cluster.js";
import { usage } from "../exit.js";

type Method = ClusterRequest["method"];

/** The options that become query parameters of the same names. */
const IN_QUERY = {
  GET: ["timeout", "hedge", ...passedNames(PASSED_OPTIONS.read), "sort"],
  PUT: ["timeout", "ttl", "stamp", ...passedNames(PASSED_OPTIONS.put), "sort"],
  DELETE: ["timeout", ...passedNames(PASSED_OPTIONS.delete), "sort"],
  POST: ["timeout", "ttl", "expiresAt", "sort"],
} as const;

export type QueryOptions<Of extends Method = Method> = {
  readonly [Name in "consistency" | (typeof IN_QUERY)[Of][number]]?: string | undefined;
};

/** The options of a write that become headers. */
export interface HeaderOptions {
  readonly context?: string | undefined;
  readonly idempotencyKey?: string;
  readonly ifAbsent?: boolean;
  readonly ifVersion?: string;
}

export function keyRequest(
  method: Method,
  bucket: string,
  key: string,
  options: QueryOptions & HeaderOptions,
  ownHeaders: ClusterRequest["headers"] = {},
): ClusterRequest {
  const headers = method === "GET" ? ownHeaders : { ...ownHeaders, ...writeHeaders(options) };
  return { method, path: keyPath(bucket, key), query: keyQuery(method, options), headers };
}

export function keyQuery(method: Method, options: QueryOptions): Record<string, string | undefined> {
  const query = { [method === "GET" ? "r" : "w"]: options.consistency };
  for (const name of IN_QUERY[method]) query[name] = options[name];
  return query;
}

function writeHeaders({ context, idempotencyKey, ifAbsent, ifVersion }: HeaderOptions): Record<string, string> {
  const headers: Record<string, string> = {};
  if (context !== undefined) headers["Murmur-Context"] = headerValue("--context", context);
  if (idempotencyKey !== undefined) headers["Idempotency-Key"] = headerValue("--idempotency-key", idempotencyKey);
  if (ifAbsent === true) headers["If-None-Match"] = "*";
  if (ifVersion !== undefined) headers["If-Match"] = `"${headerValue("--if-version", bareVersion(ifVersion))}"`;
  return headers;
}

export function headerValue(option: string, value: string): string {
  if (/^[\x20-\x7e]+$/.test(value)) return value;
  throw usage(`${option}: expected printable ASCII, found ${JSON.stringify(value)}`);
}
