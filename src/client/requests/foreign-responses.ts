/**
 * Tells the responses of nodes from foreign ones: those of a proxy, or of whatever else has come to listen at an address.
 *
 * The status does not tell. For a dead node, proxies return 404, 500, 502 or a page with 200, and they may do so after
 * they have passed the request on. So a foreign response counts as a broken connection.
 */
import { PROBLEMS } from "../../api/problem-codes.js";
import type { ProblemResponse } from "../../api/responses.js";
import { asBuffer } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import type { ReceivedResponse } from "../connection/messages.js";

/**
 * Whether a response is neither a success nor a node's. Nodes of every release send a context, a problem, or a report of
 * their health. Whether a success is a node's, only the call can tell, which knows what it has asked for.
 */
export function isForeignError(response: Pick<ReceivedResponse, "status" | "context" | "body">): boolean {
  if (response.status < 300 || response.context !== undefined) return false;
  const json = jsonIn(response.body);
  return !isProblem(json) && !isHealthReport(json);
}

/** With these statuses, a proxy may refuse the caller or the request although its node is healthy. */
export function mayBeForCaller(status: number | undefined): boolean {
  return status === 401 || status === 403 || status === 413 || status === 429;
}

/** The status of the foreign response that has caused an error; undefined for any other error. */
export function foreignStatusOf({ code }: { readonly code: string }): number | undefined {
  return /^status-\d+$/.test(code) ? Number(code.slice("status-".length)) : undefined;
}

/** The node's problem+json; empty if the body is anything else. */
export function parsedProblem(body: Uint8Array): Partial<ProblemResponse> {
  const json = jsonIn(body);
  return isProblem(json) ? json : {};
}

/** Whether a body with the status 200 is a node's report that it is ready, or that it serves. */
export function saysHealthy(body: Uint8Array | undefined): boolean {
  const { ready, serving } = body === undefined ? {} : jsonIn(body);
  return (ready ?? serving) === true;
}

type Json = Readonly<Record<string, unknown>>;

function jsonIn(body: Uint8Array): Json {
  return Object(tryParseJson(asBuffer(body).toString("utf8")));
}

const PLAIN_MEMBERS: ReadonlySet<string> = new Set(["status", "code", "detail"]);

/** The errors of other servers have a `code` too, and even `unavailable`. But they have other members beside it. */
function isProblem(json: Json): boolean {
  if (typeof json.code !== "string") return false;
  if (typeof json.mayHaveApplied === "boolean") return true;
  return Object.hasOwn(PROBLEMS, json.code) && Object.keys(json).every((name) => PLAIN_MEMBERS.has(name));
}

function isHealthReport({ ready, serving }: Json): boolean {
  return typeof (ready ?? serving) === "boolean";
}
