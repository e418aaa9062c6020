/**
 * Describes slow commands for the node's log of slow requests. Of their arguments, only keys are kept.
 */
import type { RequestScope } from "../../core/node/request-scope.js";
import { type CommandCall, LISTINGS } from "./command.js";
import { codeOf, Refusal, type Reply } from "./reply.js";
import type { Session } from "./session.js";

export function logIfSlow(session: Session, call: CommandCall, reply: Reply, startedMs: number, nowMs: number): void {
  const { slowLog } = session.node.edge;
  // The refusal of a wrong password is delayed on purpose, and strangers must not be able to fill the log.
  if (call.name === "AUTH" || call.name === "HELLO" || !slowLog.takes(nowMs - startedMs)) return;
  slowLog.add(startedMs, scopeOf(session, call), {
    protocol: "redis",
    operation: call.name,
    result: reply instanceof Refusal ? codeOf(reply) : "OK",
    queuedMs: call.targets?.reduce((most, { queuedMs }) => Math.max(most, queuedMs), 0),
    client: session.client.socket.remoteAddress,
    clientName: session.name,
  });
}

function scopeOf({ watch, node }: Session, { name, db, targets = [] }: CommandCall): RequestScope {
  if (name === "PUBLISH") return { work: "publish" };
  if (name === "WATCH" && typeof watch === "object") return { keys: watch.map(({ target }) => target) };
  if (!LISTINGS.has(name)) return { keys: targets };
  const buckets = name === "FLUSHALL" ? [] : node.keyspace.bucketsWith(db, "");
  return { work: "list", bucket: buckets.length === 1 ? buckets[0] : undefined };
}
