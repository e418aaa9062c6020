/**
 * The header `Murmur-Priority` of a request, and `Murmur-Waited` of its response.
 */

import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { badRequest, type Problem, quoted } from "../../../api/problem.js";
import { BackgroundRequest } from "../../../core/jobs/background-queue.js";
import { PRIORITIES, PRIORITY_HEADER } from "../../../util/priority.js";
import type { Edge } from "../../edge/edge.js";

const US_PER_MS = 1000;

export function priorityRefusal({ "murmur-priority": given }: IncomingHttpHeaders): Problem | undefined {
  if (given === undefined || PRIORITIES.some((priority) => priority === given)) return undefined;
  return badRequest(`${PRIORITY_HEADER} takes ${PRIORITIES.join(" or ")}, not ${quoted(String(given))}`);
}

/**
 * Returns undefined for a normal request. Each connection is a caller. A request may have queued at its client, behind
 * others that were waiting here, so its wait counts from the time that it names.
 */
export function backgroundOf(edge: Edge, headers: IncomingHttpHeaders, socket: Socket): BackgroundRequest | undefined {
  if (headers["murmur-priority"] !== "background") return undefined;
  const ageMs = edge.wallMs() - Number(headers["murmur-sent"] ?? headers["murmur-began"]) / US_PER_MS;
  return new BackgroundRequest(socket, Number.isFinite(ageMs) ? Math.max(0, ageMs) : 0);
}

export function waitedHeader(background: BackgroundRequest | undefined): readonly string[] {
  return background?.waitedMs ? ["Murmur-Waited", String(Math.ceil(background.waitedMs))] : [];
}
