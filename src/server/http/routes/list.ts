/**
 * `GET /v1/buckets/{bucket}/keys`: the keys of a bucket, page by page, in the order of their tokens.
 */

import { isUtf8 } from "node:buffer";
import { base64Decoded } from "../../../api/address.js";
import { badParameter, Problem } from "../../../api/problem.js";
import { parseQuery } from "../../../api/query.js";
import { KEY_PAGE, type KeyPageResponse } from "../../../api/responses.js";
import type { ListPosition, ListRequest } from "../../../core/coordinator/list.js";
import { orderedToken } from "../../../core/replica/storage-keys.js";
import { asBuffer } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import { pageToken, positionIn } from "../../../util/page-token.js";
import type { Complete, SetByBudget } from "../../edge/complete.js";
import { sendText } from "../server/responses.js";
import { DATA_PROBLEMS, type DataRoute, type HttpCall, jsonResponse } from "./data-route.js";
import { sendFailure } from "./read-key.js";

/** The position in a page token; undefined if `text` is not one of this bucket. */
export function readPageToken(bucket: string, text: string): ListPosition | undefined {
  const bytes = base64Decoded(text, "base64url");
  const position = bytes && positionIn(bucket, bytes);
  if (position === undefined || position.key.length === 0) return position;
  // The position is checked too, because anybody can compute the checksum.
  return position.token === orderedToken(tokenOf(position.key)) ? position : undefined;
}

export const LIST_KEYS: DataRoute<string> = {
  method: "GET",
  name: "listKeys",
  summary: "The keys of a bucket, a page at a time.",
  query: "list",
  responses: { 200: jsonResponse("One page.", KEY_PAGE) },
  problems: DATA_PROBLEMS,
  begin,
};

function begin({ exchange, edge, response, address: bucket, queryText }: HttpCall<string>): Problem | undefined {
  const query = edge.unknownBucket(bucket) ?? parseQuery("list", queryText, edge.bucket(bucket), exchange.limits);
  if (query instanceof Problem) return query;
  const after = query.after === undefined ? undefined : readPageToken(bucket, query.after);
  if (query.after !== undefined && after === undefined) {
    return badParameter("after", " takes the next of a page of this bucket, unchanged");
  }
  const { level, timeoutMs, keysMax, hedge, prefix } = query;

  const asked = { bucket, after, prefix, keysMax, level, timeoutMs, hedge };
  asked satisfies Complete<ListRequest, SetByBudget | "isOfCells">;
  return exchange.run(edge.reads.list, asked, (outcome, startedMs) => {
    edge.recordPage("list", bucket, outcome, startedMs);
    if (!outcome.ok) return sendFailure(edge, response, outcome.failure);
    const keys = outcome.keys.filter((key) => isUtf8(key)).map((key) => asBuffer(key).toString());
    const binary = keys.length === outcome.keys.length ? undefined : outcome.keys.filter((key) => !isUtf8(key));
    const keys64 = binary?.map((key) => asBuffer(key).toString("base64url"));
    const next = outcome.next === undefined ? null : pageToken(bucket, outcome.next);
    sendText(edge, response, 200, "application/json", JSON.stringify({ keys, keys64, next } satisfies KeyPageResponse));
  });
}
