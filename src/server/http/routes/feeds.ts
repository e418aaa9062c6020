/**
 * The routes that switch the feed of a bucket on and off. changes.ts reads a feed.
 */

import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { badRequest, Problem } from "../../../api/problem.js";
import { SWITCHED_FEED, type SwitchedFeed } from "../../../api/reports/layout-reports.js";
import type { ClusterState } from "../../../core/cluster-log/state.js";
import { alterBucket, ensureFeatures, featuresIn } from "../../layout/altering.js";
import { checkGeneration, DROP_PARAMETERS, type DropQuery, NONE } from "./generations.js";
import { type Route, type RouteCall, route } from "./route.js";

const SWITCH = {
  path: "/v1/feeds/{bucket}",
  role: "admin",
  response: { schema: SWITCHED_FEED },
  problems: ["bad-request", "forbidden", "conflict", "bucket-dropped", "unavailable"],
} as const;

export const FEED_ROUTES: readonly Route[] = [
  route({
    ...SWITCH,
    method: "PUT",
    name: "startFeed",
    summary: "Enables the change feed of a bucket. The bucket may have data.",
    handle: (call) => startFeed(call, bucketIn(call.path)),
  }),
  route({
    ...SWITCH,
    method: "DELETE",
    name: "stopFeed",
    summary: "Disables the change feed of a bucket. Its journals are deleted, and its cursors expire.",
    subject: "the end of a feed",
    parameters: DROP_PARAMETERS,
    destroys: true,
    handle: (call) => stopFeed(call, bucketIn(call.path)),
  }),
];

function bucketIn(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

export async function startFeed(call: RouteCall, bucket: string): Promise<SwitchedFeed | Problem> {
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  let changed = false;
  const view = await ensureFeatures(call, (before) => {
    changed = featuresIn(before, bucket).feed === undefined;
    return [{ kind: "feed-on", bucket }];
  });
  return view instanceof Problem ? view : { node: view.self, bucket, feed: true, changed };
}

async function stopFeed(call: RouteCall<DropQuery>, bucket: string): Promise<SwitchedFeed | Problem> {
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  const generationIn = (state: ClusterState) => featuresIn({ state }, bucket).feed?.number ?? NONE;
  let changed = false;
  const view = await alterBucket(call, (before) => {
    const isOn = generationIn(before.state) !== NONE;
    const meant = !isOn || checkGeneration(call, before, `the feed of ${bucket}`, generationIn);
    if (meant instanceof Problem) return meant;
    changed = isOn && meant;
    return meant ? [{ kind: "feed-off", bucket }] : [];
  });
  return view instanceof Problem ? view : { node: view.self, bucket, feed: generationIn(view.state) !== NONE, changed };
}
