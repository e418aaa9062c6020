/**
 * The paths of requests for data, with their routes. They bypass Express, which would decode the path and is ten times
 * slower.
 */

import type { Address } from "../../../api/address.js";
import {
  BATCH_PATH,
  bucketAddress,
  changesAddress,
  indexAddress,
  keyAddress,
  partitionAddress,
  splitTarget,
  TRANSACTION_PATH,
} from "../../../api/address.js";
import { methodNotAllowed, Problem } from "../../../api/problem.js";
import type { HttpEdge } from "../server/http-edge.js";
import type { HttpExchange } from "../server/http-exchange.js";
import { RUN_BATCH } from "./batch.js";
import { GET_CHANGES } from "./changes.js";
import type { DataRoute, HttpCall } from "./data-route.js";
import { FIND } from "./find.js";
import { LIST_KEYS } from "./list.js";
import { DELETE_CELLS, GET_CELLS } from "./range.js";
import { GET_VALUE, HEAD_VALUE } from "./read-key.js";
import { TRANSACT } from "./transaction.js";
import { CHANGE_VALUE, DELETE_VALUE, PUT_VALUE } from "./write-key.js";

export interface DataPath<Place = unknown> {
  /** The path as in OpenAPI. One that ends in `{key}` has a second form, with the key in base64url. */
  readonly path: string;
  /** What a path names, or its mistake. It is undefined if the path has another form. */
  locate(path: string, edge: HttpEdge): Place | Problem | undefined;
  readonly routes: readonly DataRoute<Place>[];
}

/** Checks that the routes take what their path names. */
function dataPath<Place>(declared: DataPath<Place>): DataPath {
  return declared;
}

function checked(edge: HttpEdge, address: Address | Problem | undefined): Address | Problem | undefined {
  return address === undefined || address instanceof Problem ? address : (edge.addressRefusal(address) ?? address);
}

export const KEY_PATH: DataPath = dataPath({
  path: "/v1/buckets/{bucket}/keys/{key}",
  locate: (path, edge) => checked(edge, keyAddress(path, edge.limits.keyBytesMax)),
  routes: [GET_VALUE, HEAD_VALUE, PUT_VALUE, DELETE_VALUE, CHANGE_VALUE],
});

/** They are tried in this order, so the most frequent come first. */
export const DATA_PATHS: readonly DataPath[] = [
  KEY_PATH,
  dataPath({ path: BATCH_PATH, locate: (path) => path === BATCH_PATH || undefined, routes: [RUN_BATCH] }),
  dataPath({ path: TRANSACTION_PATH, locate: (path) => path === TRANSACTION_PATH || undefined, routes: [TRANSACT] }),
  dataPath({ path: "/v1/buckets/{bucket}/keys", locate: bucketAddress, routes: [LIST_KEYS] }),
  dataPath({
    path: "/v1/buckets/{bucket}/partitions/{key}",
    locate: (path, edge) => checked(edge, partitionAddress(path, edge.limits.keyBytesMax)),
    routes: [GET_CELLS, DELETE_CELLS],
  }),
  dataPath({ path: "/v1/buckets/{bucket}/indexes/{index}", locate: indexAddress, routes: [FIND] }),
  dataPath({ path: "/v1/buckets/{bucket}/changes", locate: changesAddress, routes: [GET_CHANGES] }),
];

/** Responds to a request for data, now or later. Returns false if the request has another path. */
export function serveData(exchange: HttpExchange): boolean {
  const { edge, request, response } = exchange;
  const { path, queryText } = splitTarget(request.url as string);
  for (const each of DATA_PATHS) {
    const address = each.locate(path, edge);
    if (address === undefined) continue;
    const problem =
      address instanceof Problem ? address : begin(each, { exchange, edge, request, response, address, queryText });
    if (problem !== undefined) exchange.refuse(problem);
    return true;
  }
  return false;
}

function begin(path: DataPath, call: HttpCall<unknown>): Problem | undefined {
  const { method } = call.request;
  const served = method === "HEAD" ? "GET" : method;
  for (const route of path.routes) if (route.method === served && route.begin) return route.begin(call);
  return methodNotAllowed(method, methodsOf(path));
}

/** The value of the header `Allow`. */
export function methodsOf({ routes }: DataPath): string {
  const methods = routes.map(({ method }) => method).filter((method) => method !== "HEAD");
  return methods.join(", ").replace("GET", "GET, HEAD");
}
