/**
 * `GET /v1/buckets/{bucket}/keys`: the keys of a bucket, page by page, in the order of their tokens.
 */

import { isUtf8 } from "node:buffer";
import { base64urlDecoded, bucketAddress, splitTarget } from "../../../api/address.js";
import { badRequest, methodNotAllowed, Problem } from "../../../api/problem.js";
import { parseQuery } from "../../../api/query.js";
import type { ListPosition } from "../../../core/coordinator/list.js";
import { orderedToken } from "../../../core/replica/rows.js";
import { asBuffer } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import { pageToken, positionIn } from "../../../util/page-token.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { guarded, refuse, sendText } from "../server/responses.js";
import { sendFailure } from "./read-key.js";

/** The position in a page token; undefined if `text` is not one of this bucket. */
export function readPageToken(bucket: string, text: string): ListPosition | undefined {
  const bytes = base64urlDecoded(text);
  const position = bytes && positionIn(bucket, bytes);
  if (position === undefined || position.key.length === 0) return position;
  // The position is checked too, because anybody can compute the checksum.
  return position.token === orderedToken(tokenOf(position.key)) ? position : undefined;
}

/** Answers a listing, now or later. False if the request has another path. */
export function handleList(edge: HttpEdge, request: HttpRequest, response: HttpResponse): boolean {
  const { path, queryText } = splitTarget(request.url as string);
  const bucket = bucketAddress(path);
  if (bucket === undefined) return false;
  const problem = bucket instanceof Problem ? bucket : beginList(edge, request, response, bucket, queryText);
  if (problem !== undefined) refuse(edge, request, response, problem);
  return true;
}

/** Begins the request, or returns why it is refused. */
function beginList(
  edge: HttpEdge,
  request: HttpRequest,
  response: HttpResponse,
  bucket: string,
  queryText: string,
): Problem | undefined {
  const { method } = request;
  if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD");
  const query = edge.unknownBucket(bucket) ?? parseQuery("list", queryText, edge.bucket(bucket), edge.limits);
  if (query instanceof Problem) return query;
  const after = query.after === undefined ? undefined : readPageToken(bucket, query.after);
  if (query.after !== undefined && after === undefined) {
    return badRequest("after takes the next of a page of this bucket, unchanged");
  }
  const refusal = edge.enter(0);
  if (refusal !== undefined) return refusal;
  const startedMs = performance.now();
  const { level, deadlineMs, keysMax, hedge, prefix } = query;
  edge.reads.list(
    { bucket, after, prefix, keysMax, level, deadlineMs, hedge },
    guarded(edge, response, (outcome) => {
      edge.leave(0);
      edge.recordPage("list", bucket, outcome, startedMs);
      if (!outcome.ok) return sendFailure(edge, response, outcome.failure);
      const keys = outcome.keys.filter((key) => isUtf8(key)).map((key) => asBuffer(key).toString());
      const binary = keys.length === outcome.keys.length ? undefined : outcome.keys.filter((key) => !isUtf8(key));
      const keys64 = binary?.map((key) => asBuffer(key).toString("base64url"));
      const next = outcome.next === undefined ? null : pageToken(bucket, outcome.next);
      sendText(edge, response, 200, "application/json", JSON.stringify({ keys, keys64, next }));
    }),
  );
  return undefined;
}
