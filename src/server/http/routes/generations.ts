/**
 * How a drop says what it means. Its caller reads the present generations first, and names one with a deadline. A drop
 * that names none means the generation that the node knew when it read the request.
 */

import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { badRequest, Problem, quoted } from "../../../api/problem.js";
import { GENERATIONS } from "../../../api/reports/layout-reports.js";
import type { ClusterState } from "../../../core/cluster-log/state.js";
import { mayBeLate } from "../../edge/caller-watch.js";
import { featuresIn } from "../../layout/altering.js";
import { mayExist } from "../../layout/bucket-keys.js";
import { type ClusterView, generationOf } from "../../layout/cluster-view.js";
import { freshViewOf } from "../../layout/deciding.js";
import { type Parameter, type Route, type RouteCall, route } from "./route.js";

export interface DropQuery {
  readonly generation: number | undefined;
  readonly deadline: number | undefined;
}

function wholeNumber(name: string, description: string): Parameter<number | undefined> {
  return {
    description,
    schema: { type: "integer", format: "int64", minimum: 0 },
    parse([text]) {
      if (text === undefined) return undefined;
      return /^\d{1,15}$/.test(text) ? Number(text) : badRequest(`${name} takes a whole number, not ${quoted(text)}`);
    },
  };
}

export const DROP_PARAMETERS = {
  generation: wholeNumber("generation", "Drops only this generation, from `GET /v1/generations/{bucket}`."),
  deadline: wholeNumber(
    "deadline",
    "Does nothing after this time, in milliseconds since 1970. Add your timeout to the `clockMs` of that answer.",
  ),
};

export const GENERATIONS_ROUTE: Route = route({
  method: "GET",
  path: "/v1/generations/{bucket}",
  role: "admin",
  name: "getGenerations",
  summary: "The present generations of a bucket, its feed and its indexes, which a drop can name.",
  response: { schema: GENERATIONS },
  problems: ["bad-request", "forbidden", "unavailable"],
  async handle(call) {
    const bucket = call.path.slice(call.path.lastIndexOf("/") + 1);
    const view = isBucketName(bucket) ? await freshViewOf({ ...call, bucket }) : badRequest(BUCKET_NAME_EXPECTED);
    if (view instanceof Problem) return view;
    const { feed, indexes } = featuresIn(view, bucket);
    return {
      node: view.self,
      bucket,
      generation: mayExist(view, bucket) ? generationOf(view.state, bucket) : NONE,
      feed: feed?.number ?? NONE,
      indexes: indexes.map(({ name, number }) => ({ name, generation: number })),
      clockMs: Math.floor(view.nowMs),
    };
  },
});

/** The generation of what does not exist. A drop that names it drops nothing. */
export const NONE = 0;

/**
 * Whether the present generation of `what` is the one that a drop means. A caller that has named none gets a refusal in
 * place of false: it may only have asked a node that was behind.
 */
export function checkGeneration(
  { query, stateWhenRead }: RouteCall<DropQuery>,
  { state }: ClusterView,
  what: string,
  generationIn: (state: ClusterState) => number,
): boolean | Problem {
  if (query.generation !== undefined) return generationIn(state) === query.generation;
  const isSame = stateWhenRead === undefined || generationIn(stateWhenRead) === generationIn(state);
  return isSame || mayBeLate(`${what} has been made anew since this request came`);
}
