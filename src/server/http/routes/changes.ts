/**
 * `GET /v1/buckets/{bucket}/changes`: one page of a bucket's feed. With `wait`, a response without changes is held back
 * until there is one (long polling).
 *
 * A request that waits does no work. So it does not count as under way, and a node that stops responds to it at once.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { KeyQuery } from "../../../api/parameters.js";
import { badParameter, badRequest, overloaded, Problem } from "../../../api/problem.js";
import { parseQuery } from "../../../api/query.js";
import { CHANGE_PAGE, type ChangePageResponse, type ChangeResponse } from "../../../api/responses.js";
import { wrappedType } from "../../../api/value-json.js";
import type { Failed } from "../../../core/coordinator/requests.js";
import type { ChangesOutcome, ChangesPage, ChangesRefusal, ChangesRequest } from "../../../core/feed/feed-api.js";
import { cursorIn } from "../../../core/feed/feed-cursor.js";
import { levelOfCursor } from "../../../core/feed/feed-majorities.js";
import { mayRoamUntold } from "../../../core/previous-release.js";
import { BLOOM_BYTES_MAX } from "../../../util/bloom-filter.js";
import { JSON_TYPE } from "../../../util/json-value.js";
import type { Complete } from "../../edge/complete.js";
import type { Edge } from "../../edge/edge.js";
import type { Exchange } from "../../edge/exchange.js";
import { problemOf } from "../../edge/failure-problems.js";
import { startAfterWait } from "../../edge/waiting-room.js";
import { changesJson } from "../feed/change-json.js";
import { type Listing, listingCursor, listingIn, readListingPage } from "../feed/listing.js";
import { selectedCursor, selectionRefusal } from "../feed/selection.js";
import { responseText } from "../json-values.js";
import { FramedRequest } from "../server/framed-call.js";
import type { HttpRequest, HttpResponse } from "../server/http-call.js";
import type { HttpEdge } from "../server/http-edge.js";
import { fail, sendProblem, sendText } from "../server/responses.js";
import { DATA_PROBLEMS, type DataRoute, jsonResponse } from "./data-route.js";

interface ChangesCall {
  readonly exchange: Exchange;
  readonly edge: HttpEdge;
  readonly request: HttpRequest;
  readonly response: HttpResponse;
  readonly bucket: string;
  readonly query: KeyQuery;
  readonly wantedKeys: Uint8Array | undefined;
}

const DATACENTER_PREFERENCE = /(?:^|,)\s*(any|own)-datacenter\s*(,|;|$)/i;

export const GET_CHANGES: DataRoute<string> = {
  method: "GET",
  name: "getChanges",
  summary: "The changes of a bucket that has a feed, a page at a time. After 410, begin again with `after=start`.",
  query: "changes",
  responses: { 200: jsonResponse("One page.", CHANGE_PAGE) },
  problems: [...DATA_PROBLEMS, "no-feed", "cursor-expired"],
  begin({ exchange, edge, request, response, address: bucket, queryText }) {
    const query = queryOf(edge, bucket, queryText);
    if (query instanceof Problem) return query;
    const wantedKeys = wantedKeysOf(request);
    if (wantedKeys instanceof Problem) return wantedKeys;
    respond({ exchange, edge, request, response, bucket, query, wantedKeys }).catch((thrown) =>
      fail(edge, response, thrown),
    );
    return undefined;
  },
};

function queryOf(edge: Edge, bucket: string, queryText: string): KeyQuery | Problem {
  const query = parseQuery("changes", queryText, edge.bucket(bucket), edge.limits);
  if (query instanceof Problem) return query;
  if (query.key !== undefined && query.prefix !== undefined)
    return badParameter("prefix", ": give it or key, not both");
  if (query.after === "") return badParameter("after", " is empty: give start, now, or the next of a page");
  return edge.unknownBucket(bucket) ?? query;
}

/** The Bloom filter of the keys that a client watches. */
function wantedKeysOf({ headers }: HttpRequest): Uint8Array | Problem | undefined {
  const text = headers["murmur-wanted-keys"];
  if (text === undefined) return undefined;
  const filter = Buffer.from(String(text), "base64url");
  const isValid = filter.length > 0 && filter.length <= BLOOM_BYTES_MAX && filter.toString("base64url") === text;
  if (isValid) return filter;
  return badRequest(
    `Murmur-Wanted-Keys takes 1 to ${BLOOM_BYTES_MAX} bytes in base64url; leave it out to get all keys`,
  );
}

async function respond(call: ChangesCall): Promise<void> {
  const { edge, request, response, bucket } = call;
  const page = (await missingFeed(call)) ?? (await pageOf(call));
  // The token may have been revoked, or has expired, while the request waited.
  const result = edge.access?.rolesRefusal(request.headers, [{ role: "read", bucket }]) ?? page;
  if (result instanceof Problem) sendProblem(edge, response, result);
  else sendText(edge, response, 200, JSON_TYPE, responseText(result, call.query.values));
}

/** Why the bucket has no feed, or undefined if it has one. It may have been switched on just now, at another node. */
async function missingFeed({ edge, bucket, query }: ChangesCall): Promise<Problem | undefined> {
  const hasFeed = () => edge.node.features().get(bucket)?.feed !== undefined;
  const clusterLog = edge.reports.clusterLog();
  if (!hasFeed() && clusterLog?.state !== undefined) {
    const late = sleep(query.timeoutMs / 2, undefined, { ref: false });
    await Promise.race([new Promise((resolve) => clusterLog.read(resolve)), late]);
  }
  if (hasFeed()) return undefined;
  const { feed } = edge.bucket(bucket);
  if (feed === false) return noFeed(bucket, "change its `feed: false` to true in cluster.yaml, and restart all nodes");
  if (feed === undefined) return noFeed(bucket);
  return new Problem("unavailable", `the feed of ${bucket} is not on yet: ${edge.node.whyNotInEffect()}`);
}

function noFeed(bucket: string, remedy = `run \`murmur bucket set ${bucket} --feed on\``): Problem {
  return new Problem("no-feed", `the bucket ${bucket} has no feed: ${remedy}`);
}

async function pageOf(call: ChangesCall): Promise<ChangePageResponse | Problem> {
  const { edge, request, bucket, query } = call;
  const { after = "now" } = query;
  const listing = listingIn(bucket, after);
  // Such a reader, as that of a client's watches, reads the keys that it adds by itself.
  const mayWiden = request.headers["murmur-selection"] === "growing";
  const refusal = mayWiden ? undefined : selectionRefusal(bucket, listing?.feedCursor ?? after, query);
  if (refusal !== undefined) return refusal;
  if (listing !== undefined)
    return listingPageOf(call, { ...listing, feedCursor: selectedCursor(bucket, listing.feedCursor, query) });

  const outcome = await follow(call, after === "now" || after === "start" ? undefined : after);
  if (!outcome.ok) return problemIn(bucket, outcome);
  const feedCursor = selectedCursor(bucket, outcome.next, query);
  if (after !== "start") {
    const changes = await changesJson(edge, bucket, outcome.changes, query.merge);
    return pageJson(call, changes, { ...outcome, next: feedCursor });
  }
  const next = listingCursor(bucket, { feedCursor, beganMs: outcome.markMs, after: undefined });
  return pageJson(call, [{ kind: "reset" }], { next, markMs: outcome.markMs, hasMore: true });
}

/** Asks the node for a page of the feed. The waiting ends early if the client leaves, or the node stops. */
function follow(call: ChangesCall, after: string | undefined): Promise<ChangesOutcome> {
  const { edge, request, response, bucket, query, wantedKeys } = call;
  const { prefix, key, keysMax: limit, timeoutMs, hedge } = query;
  const waitMs = edge.draining || response.destroyed || request.socket.readableEnded ? 0 : query.waitMs;
  const preferred = DATACENTER_PREFERENCE.exec(String(request.headers.prefer ?? ""))?.[1]?.toLowerCase();
  const isRoaming = preferred === undefined ? mayRoamUntold(request.headers["user-agent"]) : preferred === "any";
  const onLeft = () => edge.waitingReaders.get(response)?.();
  response.once("close", onLeft);
  // A connection stays open when its client has ended its side, so that is all that a client's leaving may show.
  const socket = request instanceof FramedRequest ? undefined : request.socket.once("end", onLeft);
  const outcome = new Promise<ChangesOutcome>((resolve) => {
    const asked = { bucket, after, prefix, key, wantedKeys, isRoaming, limit, waitMs, timeoutMs, hedge };
    const endWait = edge.reads.changes(asked satisfies Complete<ChangesRequest, "allowance">, resolve);
    edge.waitingReaders.set(response, endWait);
  });
  return outcome.finally(() => {
    edge.waitingReaders.delete(response);
    socket?.off("end", onLeft);
  });
}

async function listingPageOf(call: ChangesCall, listing: Listing): Promise<ChangePageResponse | Problem> {
  const { exchange, edge, bucket, query } = call;
  const startedMs = performance.now();
  const listed =
    exchange.reserve() ?? (await readListingPage(exchange, bucket, query, listing).finally(() => exchange.release()));
  if (listed instanceof Problem) return listed;
  edge.time("list", bucket, startAfterWait(startedMs, exchange.background));
  if (!listed.ok) return problemIn(bucket, listed);
  const next = listed.next ? listingCursor(bucket, { ...listing, after: listed.next }) : listing.feedCursor;
  const changes = await changesJson(edge, bucket, listed.changes, query.merge);
  return pageJson(call, changes, { next, markMs: listing.beganMs, hasMore: true });
}

function pageJson(
  { edge, bucket }: ChangesCall,
  changes: ChangeResponse[],
  { next, markMs, hasMore, unreachable }: Pick<ChangesPage, "next" | "markMs" | "hasMore"> & Partial<ChangesPage>,
): ChangePageResponse {
  const lagMs = Math.max(0, Math.round(edge.wallMs() - markMs));
  const type = wrappedType(edge.bucket(bucket));
  const level = levelOfCursor(cursorIn(bucket, listingIn(bucket, next)?.feedCursor ?? next));
  const inDatacenters = {
    level: level === "QUORUM" ? undefined : level,
    unreachable: unreachable?.length ? [...unreachable] : undefined,
  };
  return { changes, next, hasMore, markAt: new Date(markMs).toISOString(), lagMs, type, ...inDatacenters };
}

function problemIn(bucket: string, outcome: ChangesRefusal | Failed): Problem {
  if ("failure" in outcome) return problemOf(outcome.failure, []);
  const { kind, detail } = outcome.refusal;
  if (kind === "no-feed") return noFeed(bucket);
  if (kind === "too-many-readers") return overloaded(detail);
  if (kind === "cursor-expired") return new Problem(kind, `${detail}; after=start does both`);
  return badParameter("after", ` takes start, now or a cursor, but ${detail}`);
}
