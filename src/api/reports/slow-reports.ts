/**
 * The reports about slow requests: see server/edge/slow-log.ts.
 */
import { z } from "zod";
import { count, flag, number, report, type TypeOf, text, texts } from "./fields.js";
import { NODE } from "./reports.js";
import { MISSING } from "./survey-reports.js";

const REPLICA_WAIT = report("ReplicaWait", {
  node: text("Its id."),
  ms: number("For how long the request waited for it."),
  answered: flag("False if the request has ended without its answer."),
});

export type SlowRequest = TypeOf<typeof SLOW_REQUEST>;
const SLOW_REQUEST = report("SlowRequest", {
  at: text("When it ended, in ISO 8601."),
  node: text("The node that coordinated it."),
  ms: number("How long it took at that node."),
  protocol: text("Such as http, frames or redis."),
  operation: text("Such as get, batch or find, or the name of a Redis command."),
  buckets: texts("Its first buckets."),
  key: text("Its first key, if the token may read that.").optional(),
  keys: count("How many keys it names."),
  level: text("The consistency level, if its query has chosen one.").optional(),
  result: text("The HTTP status; OK or the code of a Redis error; or `left` if the client did not wait for it."),
  waitedFor: z.array(REPLICA_WAIT).describe("The replicas that were late, the longest wait first."),
  queuedMs: number("How much of its time it has waited behind large requests, if any.").optional(),
  client: text("The caller's address.").optional(),
  clientName: text("The name of a Redis connection.").optional(),
  traceparent: text("The caller's header of that name.").optional(),
  requestId: text("The caller's X-Request-Id.").optional(),
});

export type OwnSlowReport = TypeOf<typeof OWN_SLOW>;
export const OWN_SLOW = z.object({
  requests: z.array(SLOW_REQUEST).describe("The newest first."),
  skipped: count("The slow requests since the nodes' start that were only counted, because too many came at once."),
});

export type SlowReport = TypeOf<typeof SLOW>;
export const SLOW = report("SlowRequests", {
  node: NODE,
  thresholdMs: count("The limit slowRequestMs of this node."),
  ...OWN_SLOW.shape,
  missing: MISSING,
});
