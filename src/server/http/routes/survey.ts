/**
 * Routes about all nodes at once, for which the node asks its peers. The dashboard uses them.
 */
import { CLUSTER_CONFLICTS, CLUSTER_SIZES, CLUSTER_TOP } from "../../../api/reports/survey-reports.js";
import { bucketParameter, LIMIT, RESPONDED, type Route, route } from "./route.js";
import { SLOW_ROUTE } from "./slow.js";

export const SURVEY_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/cluster/events",
    role: "metrics",
    name: "getClusterEvents",
    summary: "A live stream of the state of all nodes, as Server-Sent Events.",
    description: "As /v1/events, but with OverviewEvent in the place of StatsEvent.",
    response: {
      contentType: "text/event-stream",
      description: "The events hello, member, overview (at once, then each second), and bye.",
    },
    problems: ["overloaded"],
    handle: ({ events, request, response }) => events.respond(request, response, "overview") ?? RESPONDED,
  }),
  route({
    method: "GET",
    path: "/v1/cluster/top",
    role: "read",
    name: "getClusterTop",
    summary: "The hot keys of all nodes together.",
    response: { schema: CLUSTER_TOP },
    handle: ({ survey }) => survey.top(),
  }),
  route({
    method: "GET",
    path: "/v1/cluster/conflicts",
    role: "read",
    name: "getClusterConflicts",
    summary: "The last lost updates through all nodes.",
    parameters: { bucket: bucketParameter("Only conflicts in this bucket."), limit: LIMIT },
    response: { schema: CLUSTER_CONFLICTS },
    problems: ["bad-request"],
    handle: ({ survey, query }) => survey.conflicts(query.bucket, query.limit),
  }),
  route({
    method: "GET",
    path: "/v1/cluster/sizes",
    role: "metrics",
    name: "getClusterSizes",
    summary: "How much all nodes together store of each bucket.",
    description: "The first request makes the nodes count, so repeat it until `counting` is empty.",
    response: { schema: CLUSTER_SIZES },
    handle: ({ survey }) => survey.sizes(),
  }),
  SLOW_ROUTE,
];
