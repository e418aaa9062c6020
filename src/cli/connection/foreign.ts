/**
 * The responses that a command gets from something else than a node: see client/foreign-responses.ts.
 */
import { isForeignError } from "../../client/foreign-responses.js";
import { tryParseJson } from "../../util/exact-json.js";
import { CommandFailure, EXIT } from "../exit.js";
import type { ClusterRequest, ClusterResponse } from "./cluster.js";

const KEY_PATH = /^\/v1\/buckets\/[^/]+\/keys(64)?\/[^/]+$/;

/** A node's success is JSON, and that about a key has a context or is an envelope. */
export function isForeign({ path }: ClusterRequest, { status, body, header }: ClusterResponse): boolean {
  const isOfDynamoApi = header("x-amzn-requestid") !== "" && path === "/";
  if (header("murmur-context") !== "" || isOfDynamoApi) return false;
  const json = tryParseJson(body.toString("utf8"));
  const isObject = typeof json === "object" && json !== null;
  const isAboutKey = KEY_PATH.test(path.replace(/\?.*/, ""));
  if (isAboutKey && isObject && "found" in json) return false;
  return status < 300 ? isAboutKey || !isObject : isForeignError({ status, context: undefined, body });
}

/** A proxy's refusal of the caller or the request, such as 401 or 413. */
export function proxyRefusal({ url, status }: ClusterResponse, mayHaveApplied: boolean): CommandFailure {
  const outcome = mayHaveApplied ? "; it may have been applied" : "";
  const sentence = `${url} answered ${status}, and not as a node does: see the settings of its proxy${outcome}`;
  return new CommandFailure(EXIT.failure, sentence, { code: `status-${status}`, status, mayHaveApplied });
}
