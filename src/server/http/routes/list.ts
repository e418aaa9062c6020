/**
 * `GET /v1/buckets/{bucket}/keys`: the keys of a bucket, page by page, in the order of their tokens. With
 * `entries=true`, a page has their values too.
 */

import { isUtf8 } from "node:buffer";
import { addressJson, base64Decoded } from "../../../api/address.js";
import { ROUND_TRIP_PARAMETER } from "../../../api/headers.js";
import type { KeyQuery } from "../../../api/parameters.js";
import { badParameter, Problem } from "../../../api/problem.js";
import { parseQuery } from "../../../api/query.js";
import { type EntryResponse, KEY_PAGE, type KeyPageResponse } from "../../../api/responses.js";
import { storedJson, wrappedType } from "../../../api/value-json.js";
import { pageToken, positionIn } from "../../../api/wire/page-token.js";
import type { ListOutcome, ListPosition, ListRequest } from "../../../core/coordinator/listing/list.js";
import type { Failed } from "../../../core/coordinator/requests.js";
import type { Requester } from "../../../core/queue/request-queue.js";
import { orderedToken } from "../../../core/replica/storage-keys.js";
import { asBuffer } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import { TOOK_HEADER } from "../../../util/walk-distance.js";
import type { Complete, SetByBudget } from "../../edge/complete.js";
import { type EntryPage, type MergedEntry, mergePage } from "../../edge/sibling-merges.js";
import { responseText } from "../json-values.js";
import { sendText } from "../server/responses.js";
import { detailsOf } from "./batch.js";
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
  summary: "The keys of a bucket, with or without their values, a page at a time.",
  query: "list",
  headers: [ROUND_TRIP_PARAMETER],
  responses: { 200: jsonResponse("One page.", KEY_PAGE) },
  problems: DATA_PROBLEMS,
  begin,
};

function begin(call: HttpCall<string>): Problem | undefined {
  const { exchange, edge, response, address: bucket, queryText } = call;
  const query = edge.unknownBucket(bucket) ?? parseQuery("list", queryText, edge.bucket(bucket), exchange.limits);
  if (query instanceof Problem) return query;
  const after = query.after ? readPageToken(bucket, query.after) : undefined;
  if (query.after && after === undefined) {
    return badParameter("after", " takes the next of a page of this bucket, unchanged");
  }
  const { level, timeoutMs, keysMax, hedge, prefix, isRescue } = query;

  const asked = { bucket, after, prefix, keysMax, level, timeoutMs, hedge, isRescue, wantsValues: query.hasEntries };
  asked satisfies Complete<ListRequest, SetByBudget>;
  if (query.hasEntries) return listEntries(call, query, asked);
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

function listEntries(
  { exchange, edge, response }: HttpCall<string>,
  query: KeyQuery,
  asked: ListRequest,
): Problem | undefined {
  const { bucket, level } = asked;
  const settings = edge.bucket(bucket);
  const arrivedMs = performance.now();
  const listAndMerge = (request: ListRequest, done: (page: EntryPage | Failed) => void, requester?: Requester) => {
    // The merges leave a part of the time for the response.
    const deadlineMs = performance.now() + request.timeoutMs / 2;
    const onListed = exchange.guarded((page: ListOutcome) => {
      if (!page.ok) return done(page);
      for (const { key, view } of page.entries ?? []) edge.siblingWarnings.check(bucket, key, view);
      if (!query.merge || settings.mergeFile === undefined) return done(page);
      mergePage(edge, bucket, page, deadlineMs).then(done, (thrown) => exchange.fail(thrown));
    });
    edge.reads.list(request, onListed, requester);
  };

  return exchange.run(listAndMerge, asked, (page, startedMs) => {
    edge.count("read", bucket, level, page);
    edge.recordPage("list", bucket, page, startedMs);
    if (!page.ok) return sendFailure(edge, response, page.failure);
    const entries = (page.entries ?? []).map((entry) => entryJson(bucket, entry, settings.isAgreed, query.hasDetails));
    const next = page.next === undefined ? null : pageToken(bucket, page.next);
    const body: KeyPageResponse = { keys: [], entries, next, type: wrappedType(settings) };
    const text = responseText(body, query.values);
    const headers = exchange.background && [TOOK_HEADER, String(Math.ceil(performance.now() - arrivedMs))];
    sendText(edge, response, 200, "application/json", text, headers);
  });
}

/** Each field is named, because V8 adds fields to a copy slowly. */
function entryJson(
  bucket: string,
  entry: MergedEntry,
  isAgreed: boolean | undefined,
  hasDetails: boolean,
): EntryResponse {
  const { key, key64, sort } = addressJson(entry);
  const stored = storedJson({ bucket, key: entry.key, sort: entry.sort }, entry.view, isAgreed);
  const details = hasDetails ? detailsOf(entry.view.contents) : undefined;
  const { contentType, value, context, fence } = stored;
  const { expiresAt, siblings } = details ?? stored;
  return {
    key,
    key64,
    sort,
    contentType,
    value,
    expiresAt,
    siblings,
    context,
    fence,
    op: details?.op,
    merged: entry.isMerged,
  };
}
