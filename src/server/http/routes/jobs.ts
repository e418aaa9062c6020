/**
 * The route that shows a node's background jobs (core/jobs/).
 */
import { JOBS } from "../../../api/reports/job-reports.js";
import { type Route, route } from "./route.js";

export const JOBS_ROUTE: Route = route({
  method: "GET",
  path: "/v1/jobs",
  role: "metrics",
  name: "getJobs",
  summary: "The background jobs of this node: the progress of each, and its last complete pass.",
  response: { schema: JOBS },
  handle: ({ edge: { node } }) => ({ node: node.self, jobs: node.jobs() }),
});
