/**
 * `GET /v1/cluster/slow`: the slow requests of all nodes, as far as the token may know of them.
 */
import { badRequest, type Problem } from "../../../api/problem.js";
import { SLOW, type SlowReport, type SlowRequest } from "../../../api/reports/slow-reports.js";
import { SLOW_REQUESTS_MAX } from "../../edge/slow-log.js";
import { bucketParameter, LIMIT, type Parameter, type Route, type RouteCall, route } from "./route.js";

interface SlowQuery {
  readonly bucket: string | undefined;
  readonly id: string | undefined;
  readonly limit: number;
}

type HasRole = (role: "read" | "metrics", bucket?: string) => boolean;

const ID: Parameter<string | undefined> = {
  description: "Only requests with this text in their traceparent, X-Request-Id, or name of a Redis connection.",
  schema: { type: "string", minLength: 1 },
  parse: ([id]) => (id === "" ? badRequest("id is empty: give a trace id or a request id, or leave it out") : id),
};

export const SLOW_ROUTE: Route = route({
  method: "GET",
  path: "/v1/cluster/slow",
  role: "token",
  name: "getSlowRequests",
  summary: "The latest slow requests of all nodes.",
  description:
    "The role metrics shows all requests, without their keys. The role read shows the requests for its buckets.",
  parameters: { bucket: bucketParameter("Only requests for this bucket."), id: ID, limit: LIMIT },
  response: { schema: SLOW },
  problems: ["bad-request"],
  handle: slowRequests,
});

async function slowRequests({ edge, survey, request, query }: RouteCall<SlowQuery>): Promise<SlowReport | Problem> {
  const { access } = edge;
  const { bucket, id, limit } = query;
  const hasRole: HasRole = (role, name) => access?.hasRole(request.headers, { role, bucket: name }) ?? true;
  const granted = access?.tokenOf(request.headers)?.grants.flatMap(({ buckets }) => buckets ?? []) ?? [];
  const seesAll = maySee(hasRole, bucket);
  const seesSome = seesAll || (bucket === undefined && granted.some((name) => maySee(hasRole, name)));
  const refusal = seesSome ? undefined : access?.rolesRefusal(request.headers, [{ role: "read", bucket }]);
  if (refusal !== undefined) return refusal;
  // Peers know neither the token nor the id, so they must not apply the limit before those do.
  const report = await survey.slow(bucket, seesAll && id === undefined ? limit : SLOW_REQUESTS_MAX);
  const named = report.requests.filter((each) => id === undefined || hasId(each, id));
  return { ...report, requests: named.flatMap((each) => visiblePart(each, hasRole) ?? []).slice(0, limit) };
}

function maySee(hasRole: HasRole, bucket?: string): boolean {
  return hasRole("metrics", bucket) || hasRole("read", bucket);
}

function hasId({ traceparent, requestId, clientName }: SlowRequest, id: string): boolean {
  return [traceparent, requestId, clientName].some((name) => name?.includes(id));
}

function visiblePart(request: SlowRequest, hasRole: HasRole): SlowRequest | undefined {
  const buckets = request.buckets.filter((bucket) => maySee(hasRole, bucket));
  if (buckets.length === 0 && !maySee(hasRole)) return undefined;
  return { ...request, buckets, key: hasRole("read", request.buckets[0]) ? request.key : undefined };
}
