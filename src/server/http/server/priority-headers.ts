/**
 * The header `Murmur-Priority` of a request with those that qualify it, and `Murmur-Waited` in both directions.
 */

import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { badRequest, type Problem, quoted } from "../../../api/problem.js";
import { BackgroundRequest } from "../../../core/queue/background-queue.js";
import { PRIORITIES, PRIORITY_HEADER, URGENT_HEADER, WAITED_HEADER } from "../../../util/priority.js";
import { ROUND_TRIP_HEADER } from "../../../util/walk-distance.js";
import type { Edge } from "../../edge/edge.js";

const US_PER_MS = 1000;
const WHOLE_MS = /^\d{1,10}$/;

export function priorityRefusal(headers: IncomingHttpHeaders): Problem | undefined {
  const { "murmur-priority": given, "murmur-waited": waited } = headers;
  if (waited !== undefined && !WHOLE_MS.test(String(waited))) {
    return badRequest(`${WAITED_HEADER} takes whole milliseconds, such as 80, not ${quoted(String(waited))}`);
  }
  if (given === "background") return backgroundRefusal(headers);
  if (given === undefined || PRIORITIES.some((priority) => priority === given)) return undefined;
  return badRequest(`${PRIORITY_HEADER} takes ${PRIORITIES.join(" or ")}, not ${quoted(String(given))}`);
}

function backgroundRefusal(headers: IncomingHttpHeaders): Problem | undefined {
  const { "murmur-urgent": urgent = "true", "murmur-round-trip": roundTrip = "0" } = headers;
  if (urgent !== "true") return badRequest(`${URGENT_HEADER} takes true, not ${quoted(String(urgent))}`);
  if (WHOLE_MS.test(String(roundTrip))) return undefined;
  return badRequest(`${ROUND_TRIP_HEADER} takes whole milliseconds, such as 80, not ${quoted(String(roundTrip))}`);
}

/**
 * Returns undefined for a normal request. Each connection is a caller. A request may have queued at its client, behind
 * others that were waiting here, so its wait counts from the time that it names.
 */
export function backgroundOf(edge: Edge, headers: IncomingHttpHeaders, socket: Socket): BackgroundRequest | undefined {
  if (headers["murmur-priority"] !== "background") return undefined;
  const sentUs = earliestSentUsOf(headers);
  const ageMs = sentUs === undefined ? 0 : Math.max(0, edge.wallMs() - sentUs / US_PER_MS);
  const mayWait = headers["murmur-urgent"] === undefined;
  const roundTripMs = Number(headers["murmur-round-trip"] ?? 0);
  return new BackgroundRequest(socket, ageMs, mayWait, roundTripMs);
}

/** When a request was sent at the earliest, by its own word. A malformed time is refused by the route. */
export function earliestSentUsOf(headers: IncomingHttpHeaders): number | undefined {
  const sentUs = Number(headers["murmur-sent"] ?? headers["murmur-began"]);
  return Number.isFinite(sentUs) ? sentUs : undefined;
}

/** How much of its timeout a request has used at its client. */
export function ageMsOf(headers: IncomingHttpHeaders): number {
  const waited = headers["murmur-waited"];
  return waited !== undefined && WHOLE_MS.test(String(waited)) ? Number(waited) : 0;
}

export function waitedHeader(background: BackgroundRequest | undefined): readonly string[] {
  return background?.waitedMs ? [WAITED_HEADER, String(Math.ceil(background.waitedMs))] : [];
}
