/**
 * The headers that an operation adds to the request of an attempt.
 */

import { PRIORITY_HEADER, URGENT_HEADER } from "../../util/priority.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { HttpRequest } from "../connection/messages.js";
import type { RequestDeps } from "./deps.js";

export function withHeader(request: HttpRequest, name: string, value: string | number | undefined): HttpRequest {
  return value === undefined ? request : { ...request, headers: [...request.headers, name, String(value)] };
}

/** Comes after all headers. Most calls have no time to spare, and their requests need no copy. */
export function withSpareTime(request: HttpRequest, spareMs: number): HttpRequest {
  return spareMs > 1 ? { ...request, spareMs } : request;
}

/** A background request says when it was sent, so that its wait for a connection counts toward the node's limit. */
export function withPriority(request: HttpRequest, { priority, clock }: RequestDeps, isUrgent: boolean): HttpRequest {
  if (priority !== "background") return request;
  const isDated = request.headers.includes("Murmur-Began") || request.headers.includes("Murmur-Sent");
  const dated = isDated ? request : withHeader(request, "Murmur-Sent", clock.nowUs());
  const marked = withHeader(dated, PRIORITY_HEADER, priority);
  return isUrgent ? { ...withHeader(marked, URGENT_HEADER, "true"), isUrgent: true } : marked;
}

/** Of the late replicas, the one that has been silent for longest. The others may only be waiting for it. */
export function longestSilent(replicas: readonly Endpoint[]): Endpoint | undefined {
  let found: Endpoint | undefined;
  for (const replica of replicas) {
    if (replica.isLate && (found === undefined || replica.respondedAtMs < found.respondedAtMs)) found = replica;
  }
  return found;
}
