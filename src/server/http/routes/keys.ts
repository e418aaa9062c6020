/**
 * Requests about one key: `/v1/buckets/{bucket}/keys/{key}` and its `keys64` form.
 *
 * They bypass Express, which would decode the path and is ten times slower.
 */

import { keyAddress, splitTarget } from "../../../api/address.js";
import { methodNotAllowed, Problem } from "../../../api/problem.js";
import type { HttpCall, HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { refuse } from "../server/responses.js";
import { read } from "./read-key.js";
import { post, put, remove } from "./write-key.js";

export const KEY_METHODS = "GET, HEAD, PUT, DELETE, POST";

/** Answers a request about a key, now or later. False if the request has another path. */
export function handleKey(edge: HttpEdge, request: HttpRequest, response: HttpResponse): boolean {
  const { path, queryText } = splitTarget(request.url as string);
  const address = keyAddress(path, edge.limits.keyBytesMax);
  if (address === undefined) return false;
  const problem =
    address instanceof Problem
      ? address
      : (edge.addressRefusal(address) ??
        dispatch({ edge, request, response, address, queryText, checkedAtStep: edge.node.step }));
  if (problem !== undefined) refuse(edge, request, response, problem);
  return true;
}

function dispatch(call: HttpCall): Problem | undefined {
  const { method } = call.request;
  switch (method) {
    case "GET":
    case "HEAD":
      return read(call);
    case "PUT":
      return put(call);
    case "DELETE":
      return remove(call);
    case "POST":
      return post(call);
    default:
      return methodNotAllowed(method, KEY_METHODS);
  }
}
