/**
 * `DELETE /v1/buckets/{bucket}`: drops a bucket with all its keys. core/cluster-log/drop.ts has the steps.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { isLater, type Position, positionOf } from "../../../core/cluster-log/state.js";
import { awaitsFence } from "../../../core/ring/generations.js";
import { BUCKET_NAME_EXPECTED, isBucketName } from "../address.js";
import { type ClusterView, factsOf } from "../layout/cluster-view.js";
import { type Decider, decide, localViewOf } from "../layout/deciding.js";
import { badRequest, Problem } from "../problem.js";
import { DROPPED_BUCKET, type DroppedBucket } from "../reports/layout-reports.js";
import { type Route, route } from "./route.js";

/** The drop holds in any case, so the answer waits no longer for slow nodes. */
const SPREAD_MS_MAX = 5000;
const SPREAD_RETRY_MS = 20;

export const DROP_BUCKET_ROUTE: Route = route({
  method: "DELETE",
  path: "/v1/buckets/{bucket}",
  role: "admin",
  name: "dropBucket",
  summary: "Drops a bucket with its keys, its feed and its indexes. One that cluster.yaml declares goes on, empty.",
  answer: { schema: DROPPED_BUCKET },
  problems: ["bad-request", "forbidden", "not-found", "conflict", "unavailable"],
  handle: (call) => dropBucket(call, call.path.slice("/v1/buckets/".length)),
});

export async function dropBucket(call: Decider, bucket: string): Promise<DroppedBucket | Problem> {
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const { node } = call.edge;
  let dropped = false;
  const view = await decide(call, (before) => {
    dropped = mayExist(before, bucket);
    if (dropped) return node.dropCommand(bucket);
    if (before.state.topology.drops?.generations.has(bucket)) return undefined;
    return new Problem("not-found", `there is no bucket ${bucket}: \`murmur bucket list\` shows the buckets`);
  });
  if (view instanceof Problem) return view;
  await spread(call, bucket);
  return { node: view.self, bucket, dropped, declared: !node.isDropped(bucket) };
}

export function mayExist(view: ClusterView, bucket: string): boolean {
  const { state, config, reports } = view;
  if (config.buckets.has(bucket) || state.buckets.has(bucket) || state.topology.features?.has(bucket)) return true;
  // A node with very many buckets does not name them.
  return [...reports.keys()].some((node) => factsOf(view, node).buckets?.includes(bucket) !== false);
}

/** Waits until no node that answers serves the old keys any more, and each of them can serve new ones. */
async function spread(call: Decider, bucket: string): Promise<void> {
  let awaited: Position | undefined;
  for (const untilMs = performance.now() + SPREAD_MS_MAX; performance.now() < untilMs; await sleep(SPREAD_RETRY_MS)) {
    const state = call.edge.reports.clusterLog()?.state;
    if (awaitsFence(state?.topology.drops, bucket)) continue;
    const least = awaited ?? positionOf(state);
    awaited = least;
    const view = await localViewOf(call);
    if (view instanceof Problem || ![...view.reports.values()].some(({ position }) => isLater(least, position))) return;
  }
}
