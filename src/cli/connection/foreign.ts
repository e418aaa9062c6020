/**
 * The responses that a command gets from something else than a node: see client/requests/foreign-responses.ts.
 */
import { isForeignError } from "../../client/requests/foreign-responses.js";
import { tryParseJson } from "../../util/exact-json.js";
import { CommandFailure, EXIT } from "../exit.js";
import type { ClusterRequest, ClusterResponse } from "./cluster.js";

const KEY_PATH = /^\/v1\/buckets\/[^/]+\/keys(64)?\/[^/]+$/;

/** A node's success is JSON with the fields of its route. That about a key has a context or is an envelope. */
export async function isForeign(request: ClusterRequest, { status, body, header }: ClusterResponse): Promise<boolean> {
  const path = request.path.replace(/\?.*/, "");
  const isOfDynamoApi = header("x-amzn-requestid") !== "" && path === "/";
  if (header("murmur-context") !== "" || isOfDynamoApi) return false;
  const json = tryParseJson(body.toString("utf8"));
  const isObject = typeof json === "object" && json !== null;
  const isAboutKey = KEY_PATH.test(path);
  if (isAboutKey && isObject && "found" in json) return false;
  if (status >= 300) return isForeignError({ status, context: undefined, body });
  if (isAboutKey || !isObject) return true;

  // The routes take time to load, so they are consulted only without the headers that nodes send with all their JSON.
  if (header("x-content-type-options") === "nosniff" && header("cache-control") === "no-store") return false;
  const { requiredFields } = await import("./response-fields.js");
  // A node of the previous release may lack some of the fields.
  return requiredFields(request.method, path)?.some((field) => field in json) === false;
}

/** A proxy's refusal of the caller or the request, such as 401 or 413. */
export function proxyRefusal({ url, status }: ClusterResponse, mayHaveApplied: boolean): CommandFailure {
  const outcome = mayHaveApplied ? "; it may have been applied" : "";
  const sentence = `${url} answered ${status}, and not as a node does: see the settings of its proxy${outcome}`;
  return new CommandFailure(EXIT.failure, sentence, { code: `status-${status}`, status, mayHaveApplied });
}
