/**
 * `GET /v1/buckets/{bucket}/indexes/{index}`: the keys whose values match a query of a secondary index, page by page.
 */

import {
  addressJson,
  BUCKET_NAME_EXPECTED,
  base64urlDecoded,
  isBucketName,
  splitTarget,
} from "../../../api/address.js";
import { badRequest, methodNotAllowed, Problem, quoted } from "../../../api/problem.js";
import { parseQuery } from "../../../api/query.js";
import { siblingOf } from "../../../api/value-json.js";
import { declaredFields, type Index } from "../../../core/config/bucket-features.js";
import { indexRefusal, parseFields } from "../../../core/config/index-definition.js";
import { highestTimeUs } from "../../../core/crdt/causal-context.js";
import type { FoundItem } from "../../../core/indexes/find.js";
import { queryFault } from "../../../core/indexes/terms.js";
import { equalBytes, utf8 } from "../../../util/bytes.js";
import { hash128 } from "../../../util/hash.js";
import { nearestName } from "../../../util/text.js";
import { contextText } from "../headers.js";
import { answerText } from "../json-values.js";
import { JSON_TYPE } from "../operations.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { guarded, refuse, sendText } from "../server/responses.js";
import { sendFailure } from "./read-key.js";

const PATH = /^\/v1\/buckets\/([^/]*)\/indexes\/([^/]*)$/;
const CHECKSUM_SEED = 0x66696e64;
const CHECKSUM_BYTES = 8;

interface FindTarget {
  readonly bucket: string;
  readonly name: string;
  readonly queryText: string;
}

/** Answers a query, now or later. False if the request has another path. */
export function handleFind(edge: HttpEdge, request: HttpRequest, response: HttpResponse): boolean {
  const { path, queryText } = splitTarget(request.url as string);
  const [, bucket, name] = PATH.exec(path) ?? [];
  if (bucket === undefined || name === undefined) return false;
  const problem = beginFind(edge, request, response, { bucket, name, queryText });
  if (problem !== undefined) refuse(edge, request, response, problem);
  return true;
}

/** Begins the request, or returns why it is refused. */
function beginFind(
  edge: HttpEdge,
  { method }: HttpRequest,
  response: HttpResponse,
  { bucket, name, queryText }: FindTarget,
): Problem | undefined {
  if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD");
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const settings = edge.bucket(bucket);
  const parameters = parseQuery("find", queryText, settings, edge.limits);
  if (parameters instanceof Problem) return parameters;
  const index = edge.unknownBucket(bucket) ?? indexNamed(edge, bucket, name);
  if (index instanceof Problem) return index;
  // The type of a bucket that has held no key can be changed in cluster.yaml, after the index was created.
  const typeFault = indexRefusal(settings);
  if (typeFault !== undefined)
    return badRequest(`${typeFault}, or remove the index with \`murmur index drop ${bucket} ${name}\``);
  const { indexQuery: query = {}, isReverse, keysMax: itemsMax, level, deadlineMs, hedge } = parameters;
  const fault = queryFault(parseFields(index.fields), query);
  if (fault !== undefined) return badRequest(fault);
  // A place means something else in another query, where it would silently skip keys.
  const scope = JSON.stringify([bucket, name, index.fields, isReverse, query.equal]);
  const after = parameters.after === undefined ? undefined : placeIn(scope, parameters.after);
  if (after instanceof Problem) return after;
  const refusal = edge.enter(0);
  if (refusal !== undefined) return refusal;
  const startedMs = performance.now();
  edge.reads.find(
    { bucket, index: name, query, isReverse, after, itemsMax, level, deadlineMs, hedge },
    guarded(edge, response, (outcome) => {
      edge.leave(0);
      edge.count("read", bucket, level, outcome);
      edge.recordPage("find", bucket, outcome, startedMs);
      if (!outcome.ok) return sendFailure(edge, response, outcome.failure);
      const items = outcome.items.map((item) => itemOf(bucket, item, settings.isAgreed === true));
      const next = outcome.next === undefined ? null : pageTokenOf(scope, outcome.next);
      sendText(edge, response, 200, JSON_TYPE, answerText({ items, next }, parameters.values));
    }),
  );
  return undefined;
}

/** The index that is in effect under this name, or why there is none. */
function indexNamed({ node, config }: HttpEdge, bucket: string, name: string): Index | Problem {
  const indexes = node.features().get(bucket)?.indexes ?? [];
  const index = indexes.find((each) => each.name === name);
  if (index !== undefined) return index;
  const typeFault = indexRefusal(config.buckets.get(bucket) ?? config.defaults);
  if (typeFault !== undefined) return new Problem("no-such-index", typeFault);
  if (declaredFields(config.buckets, bucket, name) === undefined) return noSuchIndex(bucket, name, indexes);
  return new Problem("index-building", `the index ${name} of ${bucket} is not in effect yet: ${node.whyNotInEffect()}`);
}

/** The refusal of a name that none of the bucket's `indexes` has. */
export function noSuchIndex(bucket: string, name: string, indexes: readonly Index[]): Problem {
  const names = indexes.map((index) => index.name);
  const nearest = nearestName(name, names);
  const others = names.length === 0 ? "`murmur index create` makes one" : `it has ${names.join(", ")}`;
  const remedy = nearest === undefined ? others : `did you mean ${nearest}?`;
  return new Problem("no-such-index", `the bucket ${bucket} has no index ${quoted(name)}; ${remedy}`);
}

/** The `next` of a page: its last place, behind a checksum of that place and of the query. */
function pageTokenOf(scope: string, place: Uint8Array): string {
  return Buffer.concat([checksumOf(scope, place), place]).toString("base64url");
}

function placeIn(scope: string, token: string): Uint8Array | Problem {
  const bytes = base64urlDecoded(token) ?? new Uint8Array();
  const place = bytes.subarray(CHECKSUM_BYTES);
  if (equalBytes(bytes.subarray(0, CHECKSUM_BYTES), checksumOf(scope, place))) return place;
  return badRequest("after takes the next of a page of this index, unchanged, with the same equal and reverse");
}

function checksumOf(scope: string, place: Uint8Array): Uint8Array {
  return hash128(CHECKSUM_SEED, Buffer.concat([utf8(scope), place])).subarray(0, CHECKSUM_BYTES);
}

/** An item as JSON, with all its siblings if it has several. */
function itemOf(bucket: string, item: FoundItem, isAgreed: boolean): object {
  const { view } = item;
  const { key, key64, sort } = addressJson(item);
  const contents = view.contents.map(siblingOf);
  const single = contents.length === 1 ? contents[0] : undefined;
  return {
    key,
    key64,
    sort,
    contentType: single?.contentType,
    value: single?.value,
    expiresAt: single?.expiresAt,
    siblings: single === undefined ? contents : undefined,
    context: contextText({ bucket, key: item.key, sort: sort === undefined ? undefined : item.sort }, view.context),
    fence: isAgreed ? highestTimeUs(view.context) : undefined,
  };
}
