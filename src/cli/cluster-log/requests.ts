/**
 * Requests that read or change the cluster log.
 */
import type { Generations } from "../../api/reports/layout-reports.js";
import { type DropTarget, dropParameters } from "../../client/admin/generations.js";
import { type ClusterOptions, type ClusterRequest, openCluster, successOf } from "../connection/cluster.js";

/** The timeout is long, because a node waits for a Raft election before it gives up. */
const RESPONSE_TIMEOUT_MS = 20_000;
/** A change of a bucket may wait behind many others, as when a script creates all its buckets at once. */
export const QUEUED_TIMEOUT_MS = 60_000;

export interface AskClusterLog {
  <Report>(method: ClusterRequest["method"], path: string, query?: ClusterRequest["query"]): Promise<Report>;
  /** How long a request waits for its response at least. */
  readonly timeoutMs: number;
}

export async function openClusterLog(options: ClusterOptions, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<AskClusterLog> {
  const cluster = await openCluster(options, timeoutMs);
  const ask = async <Report>(method: ClusterRequest["method"], path: string, query: ClusterRequest["query"] = {}) =>
    successOf<Report>(await cluster.ask({ method, path, query }));
  return Object.assign(ask, { timeoutMs });
}

/** Like the client's `dropQuery`, but the query is made when the drop is sent: the user may take long to confirm it. */
export async function dropQueryFor(
  ask: AskClusterLog,
  bucket: string,
  target: DropTarget,
): Promise<() => ClusterRequest["query"]> {
  const generations = await ask<Generations>("GET", `/v1/generations/${bucket}`);
  const readMs = performance.now();
  return () => dropParameters(generations, target, performance.now() - readMs + ask.timeoutMs);
}
