/**
 * The administrative routes: the state of the cluster, replicas of keys, hints, repair, health, metrics and the
 * description of the API. Each is one declaration (route.ts), and server/admin-app.ts serves them.
 */

import { DURATION_SCHEMA, NEVER_SCHEMA } from "../../../api/json-schemas.js";
import { timeoutMsOf } from "../../../api/parameters.js";
import { badRequest, overloaded, Problem, quoted } from "../../../api/problem.js";
import { withJsonSchema } from "../../../api/reports/fields.js";
import * as reports from "../../../api/reports/reports.js";
import { SETTINGS } from "../../../api/reports/settings-reports.js";
import { LOG_LEVELS, type Log, type LogLevel } from "../../../core/ports.js";
import { BACKUP_HOLD_ROUTES } from "./backup-hold.js";
import { BUCKET_ROUTES } from "./buckets.js";
import { CLUSTER_LOG_ROUTES } from "./cluster-log.js";
import { DROP_BUCKET_ROUTE } from "./drop-bucket.js";
import { LISTENER } from "./events.js";
import { FEED_ROUTES } from "./feeds.js";
import { GENERATIONS_ROUTE } from "./generations.js";
import { INDEX_ROUTES } from "./indexes.js";
import { JOBS_ROUTE } from "./jobs.js";
import { LAYOUT_ROUTES } from "./layout.js";
import { OWNER_ROUTES } from "./owners.js";
import { PUBSUB_ROUTES } from "./pubsub.js";
import { bucketParameter, flagParameter, LIMIT, RESPONDED, type Route, route } from "./route.js";
import { SHELF_ROUTES } from "./shelf.js";
import { SURVEY_ROUTES } from "./survey.js";
import { TOKEN_ROUTES } from "./tokens.js";

const NOT_STOPPED_HERE = new Problem(
  "forbidden",
  "this node is still starting, or it runs inside another program, which has to stop it",
);
const NOT_LOGGED_HERE = new Problem("forbidden", "this node runs inside another program, which keeps its log");

/** All administrative routes, in the order of the links on the first page. */
export const ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/",
    role: "token",
    name: "getIndex",
    summary: "The name of this node and links to the other paths.",
    response: { schema: reports.INDEX },
    handle({ edge }) {
      const { cluster, version, self } = edge.reports.cluster();
      return {
        name: "MurmurDB",
        version,
        cluster,
        node: self,
        keys: "/v1/buckets/{bucket}/keys/{key}",
        list: "/v1/buckets/{bucket}/keys",
        batch: "/v1/batch",
        owners: "/v1/owners/{bucket}/{key}",
        links: links(),
      };
    },
  }),
  // Any token may ask for the next two, because clients learn from them where to send a request.
  route({
    method: "GET",
    path: "/v1/cluster",
    role: "token",
    name: "getCluster",
    summary: "All members as this node sees them.",
    parameters: {
      known: {
        description:
          "For clients: the `bucketsTag` of an earlier answer. Most buckets that have not changed since are left out, and so are `storedBuckets` and `differences`.",
        schema: { type: "string" },
        parse: ([tag]) => tag,
      },
    },
    ignoresOtherParameters: true,
    response: { schema: reports.CLUSTER },
    handle: ({ edge, query }) => edge.reports.cluster(query.known),
  }),
  route({
    method: "GET",
    path: "/v1/ring",
    role: "token",
    name: "getRing",
    summary: "The replicas of every partition.",
    response: { schema: reports.RING },
    handle: ({ edge }) => edge.reports.ring(),
  }),
  // `murmur status` needs this, and works with any token.
  route({
    method: "GET",
    path: "/v1/settings",
    role: "token",
    name: "getSettings",
    summary: "The settings of the cluster file with which this node has started.",
    response: { schema: SETTINGS },
    handle: ({ edge }) => edge.reports.settings(),
  }),
  ...OWNER_ROUTES,
  ...LAYOUT_ROUTES,
  ...CLUSTER_LOG_ROUTES,
  ...BUCKET_ROUTES,
  GENERATIONS_ROUTE,
  DROP_BUCKET_ROUTE,
  ...FEED_ROUTES,
  ...INDEX_ROUTES,
  JOBS_ROUTE,
  ...SHELF_ROUTES,
  route({
    method: "GET",
    path: "/v1/latency",
    role: "metrics",
    name: "getLatency",
    summary: "How long peers take to respond to this node's reads, and after how long a read is hedged.",
    response: { schema: reports.LATENCY },
    handle: ({ edge }) => edge.reports.latency(),
  }),
  route({
    method: "GET",
    path: "/v1/hints",
    role: "metrics",
    name: "getHints",
    summary: "The hints that this node keeps, by replica: how many, how large, how old, and how their delivery goes.",
    response: { schema: reports.HINTS },
    handle: ({ edge: { node } }) => ({ node: node.self, targets: node.hints() }),
  }),
  route({
    method: "POST",
    path: "/v1/hints/flush",
    role: "admin",
    name: "flushHints",
    summary: "Waits until all hints that this node keeps now are delivered or dropped.",
    subject: "a flush",
    parameters: {
      timeout: {
        description: "How long to wait at most.",
        schema: DURATION_SCHEMA,
        parse: ([text], limits) => (text === undefined ? limits.requestDeadlineMsMax : timeoutMsOf(text, limits)),
      },
    },
    response: {
      schema: reports.FLUSHED,
      description: "How many hints there were, how many are left, and whether that is none.",
    },
    problems: ["bad-request", "forbidden", "overloaded"],
    handle: ({ edge: { node }, query }) =>
      new Promise((resolve) => {
        const hasBegun = node.flushHints(query.timeout, ({ hints, left }) =>
          resolve({ node: node.self, hints, left, complete: left === 0 }),
        );
        if (!hasBegun) resolve(overloaded("too many requests wait for hints already (hintFlushesPendingMax)"));
      }),
  }),
  route({
    method: "GET",
    path: "/v1/repair",
    role: "metrics",
    name: "getRepair",
    summary: "The progress of this node's repair, or the result of its last one.",
    response: { schema: reports.REPAIR },
    handle: ({ edge: { node } }) => ({ node: node.self, ...node.repairStatus() }),
  }),
  route({
    method: "POST",
    path: "/v1/repair",
    role: "admin",
    name: "beginRepair",
    summary: "Begins a repair: checks all data of this node against its checksums, and compares it with every peer.",
    subject: "a repair",
    parameters: {
      check: flagParameter("check", "true: only count differences and damage, and repair nothing."),
      bucket: bucketParameter("Only the records of this bucket."),
    },
    response: {
      schema: reports.REPAIR,
      description: "The status, as from GET. `begun` is false if another repair is under way.",
    },
    problems: ["bad-request", "forbidden"],
    handle({ edge: { node }, query }) {
      const begun = node.repair({ isCheck: query.check, bucket: query.bucket });
      return { node: node.self, ...node.repairStatus(), begun };
    },
  }),
  route({
    method: "GET",
    path: "/v1/log-level",
    role: "metrics",
    name: "getLogLevel",
    summary: "The log level of this node.",
    response: { schema: reports.LOG_LEVEL },
    handle: ({ edge, log }) => ({ node: edge.node.self, level: log.level ?? null }),
  }),
  route({
    method: "POST",
    path: "/v1/log-level",
    role: "admin",
    name: "setLogLevel",
    summary: "Sets the log level of this node, until its process exits.",
    parameters: {
      level: {
        description: "The lowest level that is logged.",
        schema: { enum: LOG_LEVELS },
        required: true,
        parse: ([text = ""]) =>
          LOG_LEVELS.find((level) => level === text) ??
          badRequest(`level takes ${LOG_LEVELS.join(", ")}, not ${quoted(text)}`),
      },
    },
    response: { schema: reports.LOG_LEVEL, description: "The new level." },
    problems: ["bad-request", "forbidden"],
    handle: ({ edge, log, query: { level } }) => setLevel(log, level) ?? { node: edge.node.self, level },
  }),
  // The next two need more than the role metrics, because they show names of keys.
  route({
    method: "GET",
    path: "/v1/top",
    role: "read",
    name: "getTop",
    summary: "The hot keys of this node, with their request rates and the error bounds of those rates.",
    response: { schema: reports.TOP },
    handle: ({ edge }) => edge.reports.top(),
  }),
  route({
    method: "GET",
    path: "/v1/conflicts",
    role: "read",
    name: "getConflicts",
    summary: "The last lost updates through this node: writes that replaced a value which their client had not read.",
    parameters: {
      bucket: bucketParameter("Only conflicts in this bucket."),
      limit: LIMIT,
    },
    response: { schema: reports.CONFLICTS },
    problems: ["bad-request"],
    handle: ({ edge, query }) => edge.reports.conflicts(query.bucket, query.limit),
  }),
  route({
    method: "GET",
    path: "/v1/events",
    role: LISTENER.role,
    name: "getEvents",
    summary: "A live stream of what happens at this node, as Server-Sent Events.",
    description: "The data of each event is JSON: see the schemas HelloEvent, MemberEvent, StatsEvent and ByeEvent.",
    subject: "the stream of events",
    parameters: {
      stats: {
        description: "never: no stats events.",
        schema: NEVER_SCHEMA,
        parse: ([text]) =>
          text === undefined || text === "never" ? text : badRequest(`stats takes only never, not ${quoted(text)}`),
      },
    },
    response: {
      contentType: "text/event-stream",
      description: "The events hello (first, once), member, stats (each second), bye (last, when the node stops).",
    },
    problems: ["bad-request", "overloaded"],
    handle: ({ events, request, response, query }) =>
      events.respond(request, response, query.stats === "never" ? undefined : "stats") ?? RESPONDED,
  }),
  route({
    method: "POST",
    path: "/v1/data-loss/accept",
    role: "admin",
    name: "acceptDataLoss",
    destroys: true,
    summary:
      "Accepts that data are lost because too many disks were replaced or corrupt at once. Reads of lost keys then return 404.",
    response: { schema: reports.ACCEPTED_LOSS, description: "What was accepted." },
    problems: ["bad-request", "forbidden", "unavailable"],
    handle: ({ edge: { node } }) => ({ node: node.self, accepted: node.acceptLoss() }),
  }),
  route({
    method: "POST",
    path: "/v1/drain",
    role: "admin",
    name: "drain",
    summary: "Stops this node gracefully: it finishes its requests, rejects new ones, and its process exits.",
    response: { schema: reports.DRAIN, description: "It stops, after at most `drainMsMax` milliseconds." },
    problems: ["forbidden"],
    handle({ edge, response }) {
      const stop = edge.reports.stopper();
      if (stop === undefined) return NOT_STOPPED_HERE;
      response.once("close", stop);
      return { node: edge.node.self, draining: true, drainMsMax: edge.limits.drainMsMax, pid: process.pid };
    },
  }),
  route({
    method: "GET",
    path: "/health/live",
    role: "anyone",
    name: "getLiveness",
    summary: "Whether the process is alive.",
    response: { schema: reports.LIVENESS },
    handle: () => ({ live: true }),
  }),
  // Restarts and upgrades wait for this check. It stays 200 when peers go down, or one outage would restart all nodes.
  route({
    method: "GET",
    path: "/health/ready",
    role: "anyone",
    name: "getReadiness",
    summary: "Whether this node takes requests, and its replica is ready in all partitions that it owns.",
    response: {
      schema: reports.READINESS,
      description: "It is ready.",
      failure: { description: "Not yet, or no longer. `waitsFor` says what is missing.", when: ({ ready }) => !ready },
    },
    handle: ({ edge }) => edge.readiness(),
  }),
  route({
    method: "GET",
    path: "/health/serving",
    role: "anyone",
    name: "getServing",
    summary:
      "For load balancers: whether this node is ready, reaches a quorum in at least half of the partitions, and has no disk that hangs or fails while its peers take writes.",
    response: {
      schema: reports.SERVING,
      description: "It serves.",
      failure: { description: "Send requests to other nodes. `waitsFor` says why.", when: ({ serving }) => !serving },
    },
    async handle({ edge, survey }) {
      const { draining, disk, ...readiness } = edge.readiness();
      const waitsFor = draining
        ? "it is stopping"
        : (readiness.waitsFor ?? edge.reports.cutOff() ?? (await survey.badDisk()));
      return { serving: waitsFor === undefined, waitsFor, disk };
    },
  }),
  route({
    method: "GET",
    path: "/metrics",
    role: "metrics",
    name: "getMetrics",
    summary: "Metrics for Prometheus.",
    response: { contentType: "text/plain; version=0.0.4; charset=utf-8", description: "Text format." },
    handle: ({ metrics }) => metrics(),
  }),
  route({
    method: "GET",
    path: "/openapi.json",
    role: "token",
    name: "getDescription",
    summary: "This description.",
    response: { schema: withJsonSchema<object>({ type: "object" }) },
    handle: ({ openApi }) => openApi(),
  }),
  ...SURVEY_ROUTES,
  ...PUBSUB_ROUTES,
  ...BACKUP_HOLD_ROUTES,
  ...TOKEN_ROUTES,
];

/** The paths that a browser can open as they are, and that are not for administrators alone. */
function links(): string[] {
  const isLink = ({ method, path, role }: Route) => method === "GET" && role !== "admin" && /^\/[^{]+$/.test(path);
  return ROUTES.filter(isLink).map(({ path }) => path);
}

function setLevel(log: Log, level: LogLevel): Problem | undefined {
  const { level: former } = log;
  if (former === undefined) return NOT_LOGGED_HERE;
  // Logged while the more verbose of both levels is set. So each change is in the log, unless that is silent.
  const sayChange = () => log.info(`the log level is ${level} now, by POST /v1/log-level`, { former });
  if (LOG_LEVELS.indexOf(level) > LOG_LEVELS.indexOf(former)) sayChange();
  log.level = level;
  if (LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(former)) sayChange();
  return undefined;
}
