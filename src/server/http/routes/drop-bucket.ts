/**
 * `DELETE /v1/buckets/{bucket}`: drops a bucket with all its keys. core/cluster-log/drop.ts has the steps.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { badRequest, Problem } from "../../../api/problem.js";
import { DROPPED_BUCKET, type DroppedBucket } from "../../../api/reports/layout-reports.js";
import { type ClusterState, isLater, type Position, positionOf } from "../../../core/cluster-log/state.js";
import { awaitsFence, needsDefinition } from "../../../core/ring/generations.js";
import { protectionRefusal } from "../../edge/protected-tables.js";
import { mayExist } from "../../layout/bucket-keys.js";
import { generationOf } from "../../layout/cluster-view.js";
import { type Decider, decide, localViewOf } from "../../layout/deciding.js";
import { checkGeneration, DROP_PARAMETERS, type DropQuery, NONE } from "./generations.js";
import { type Route, type RouteCall, route } from "./route.js";

/** The drop holds in any case, so the response waits no longer for slow nodes. */
const SPREAD_MS_MAX = 5000;
const SPREAD_RETRY_MS = 20;

export const DROP_BUCKET_ROUTE: Route = route({
  method: "DELETE",
  path: "/v1/buckets/{bucket}",
  role: "admin",
  name: "dropBucket",
  summary:
    "Drops a bucket with its keys, its feed and its indexes. A bucket that cluster.yaml declares remains, but is empty.",
  subject: "the drop of a whole bucket",
  parameters: DROP_PARAMETERS,
  destroys: true,
  response: { schema: DROPPED_BUCKET },
  problems: ["bad-request", "forbidden", "not-found", "conflict", "unavailable"],
  handle: (call) => dropBucket(call, call.path.slice("/v1/buckets/".length)),
});

async function dropBucket(call: RouteCall<DropQuery>, bucket: string): Promise<DroppedBucket | Problem> {
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const { node } = call.edge;
  // A creation goes on with the generation that the last drop has begun, so a request that came between them means none.
  const generationIn = (state: ClusterState) =>
    call.query.generation === undefined && isVacantIn(state, bucket) ? NONE : generationOf(state, bucket);
  let dropped = false;
  const view = await decide({ ...call, bucket }, async (before) => {
    dropped = false;
    if (mayExist(before, bucket)) {
      const meant = checkGeneration(call, before, `the bucket ${bucket}`, generationIn);
      if (meant instanceof Problem) return meant;
      dropped = meant;
      if (!meant) return undefined;
      return (await protectionRefusal(call.edge, before.state, bucket)) ?? node.dropCommand(bucket);
    }
    if (needsDefinition(before.state.topology.drops, bucket)) return undefined;
    return new Problem("not-found", `there is no bucket ${bucket}: \`murmur bucket list\` shows the buckets`).about({
      missing: "bucket",
    });
  });
  if (view instanceof Problem) return view;
  if (dropped) call.log.info("a bucket was dropped", { bucket });
  await spread(call, bucket);
  return { node: view.self, bucket, dropped, declared: !node.isDropped(bucket) };
}

/** The drop with which a test cluster is reset: see `onlyEmpties`. Returns why it was not made. */
export async function emptyBucket(edge: Decider["edge"], bucket: string): Promise<string | undefined> {
  const call = { edge, by: "murmurdb/testing" };
  const view = await decide(call, () =>
    edge.node.isDropped(bucket) ? undefined : { ...edge.node.dropCommand(bucket), onlyEmpties: true },
  );
  if (view instanceof Problem) return view.detail;
  await spread(call, bucket);
  return undefined;
}

function isVacantIn({ topology, buckets }: ClusterState, bucket: string): boolean {
  return needsDefinition(topology.drops, bucket) && !buckets.has(bucket);
}

/** Waits until no reachable node serves the old keys any more, and each of them can serve new ones. */
async function spread(call: Decider, bucket: string): Promise<void> {
  let awaited: Position | undefined;
  for (const untilMs = performance.now() + SPREAD_MS_MAX; performance.now() < untilMs; await sleep(SPREAD_RETRY_MS)) {
    const state = call.edge.reports.clusterLog()?.state;
    if (awaitsFence(state?.topology.drops, bucket)) continue;
    const least = awaited ?? positionOf(state);
    awaited = least;
    const view = await localViewOf(call);
    if (view instanceof Problem || !view.reports.values().some(({ position }) => isLater(least, position))) return;
  }
}
