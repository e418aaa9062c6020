/**
 * Requests that read or change the cluster log.
 */
import type { Generations } from "../../api/reports/layout-reports.js";
import { type DropTarget, dropParameters } from "../../client/admin/generations.js";
import { problemSubjectOf } from "../../client/requests/earlier-releases.js";
import { parsedProblem } from "../../client/requests/foreign-responses.js";
import {
  type ClusterOptions,
  type ClusterRequest,
  jsonOf,
  openCluster,
  problemFailure,
} from "../connection/cluster.js";
import { CommandFailure, EXIT } from "../exit.js";

/** The timeout is long, because a node waits for a Raft election before it gives up. */
const RESPONSE_TIMEOUT_MS = 20_000;
/** A change of a bucket may wait behind many others, as when a script creates all its buckets at once. */
export const QUEUED_TIMEOUT_MS = 60_000;

export interface AskClusterLog {
  <Report>(method: ClusterRequest["method"], path: string, query?: ClusterRequest["query"]): Promise<Report>;
  /** How long a request waits for its response at least. */
  readonly timeoutMs: number;
}

/** The node that has responded does not have the route. */
class EarlierRelease extends CommandFailure {}

export async function openClusterLog(options: ClusterOptions, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<AskClusterLog> {
  const cluster = await openCluster(options, timeoutMs);
  const ask = async <Report>(method: ClusterRequest["method"], path: string, query: ClusterRequest["query"] = {}) => {
    const response = await cluster.ask({ method, path, query });
    if (response.status === 200) return jsonOf(response) as Report;
    const problem = parsedProblem(response.body);
    const hasRoute = problem.code === "no-such-index" || problemSubjectOf(problem).missing === "bucket";
    if (hasRoute || ![404, 405].includes(response.status)) throw problemFailure(response);
    throw new EarlierRelease(
      EXIT.failure,
      `${response.url} runs a version without this command: upgrade all nodes first`,
    );
  };
  return Object.assign(ask, { timeoutMs });
}

/** Like the client's `dropQuery`, but the query is made when the drop is sent: the user may take long to confirm it. */
export async function dropQueryFor(
  ask: AskClusterLog,
  bucket: string,
  target: DropTarget,
): Promise<() => ClusterRequest["query"]> {
  try {
    const generations = await ask<Generations>("GET", `/v1/generations/${bucket}`);
    const readMs = performance.now();
    return () => dropParameters(generations, target, performance.now() - readMs + ask.timeoutMs);
  } catch (error) {
    if (error instanceof EarlierRelease) return () => ({});
    throw error;
  }
}
