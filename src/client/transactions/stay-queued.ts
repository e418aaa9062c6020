/**
 * Keeps a refused `transaction` or `update` in the nodes' queue, when that is longer than the timeout of one request.
 */

import { utf8 } from "../../util/bytes.js";
import type { QueuedCall } from "../conditional/call-queue.js";
import { promised } from "../errors.js";
import { BULK_CALL, type ClientCall } from "../requests/client-call.js";
import { begin, type CallBounds } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { withSentTtls } from "../values/expiry.js";
import type { SentItems } from "./items.js";

/** After so many requests the function runs again, even if it is still queued. So `runsMax` bounds the whole call. */
const WAITS_MAX = 30;
/** A node may hold its response back for this long, or for the share of the timeout that any request gets. */
const HELD_MS = 2000;

interface Wait extends SentItems {
  /** The kind of write that was refused. */
  readonly onlyWait: "transaction" | "put";
}

export async function stayQueued(
  shared: ClientDeps,
  wait: Wait,
  bounds: CallBounds,
  queuedCall: QueuedCall,
): Promise<void> {
  try {
    for (let waits = 0; waits < WAITS_MAX && queuedCall.isQueued; waits++)
      await waitOnce(shared, wait, bounds, queuedCall);
  } catch {
    // The next run meets the same trouble, and reports it.
  }
}

/**
 * Any response ends the wait.
 */
function waitOnce(shared: ClientDeps, wait: Wait, bounds: CallBounds, queuedCall: QueuedCall): Promise<void> {
  return promised((resolve, onFailed) => {
    const request: ClientCall["request"] = (timeoutMs) => {
      const body = utf8(JSON.stringify({ ...wait, writes: withSentTtls(wait.writes).writes, timeoutMs }));
      const headers = ["Content-Type", "application/json", "Content-Length", String(body.length)];
      return { method: "POST", path: "/v1/transaction", headers, body };
    };
    const take = () => {
      resolve();
      return true;
    };
    // The queue of a put is at the first replica of its key.
    const single = wait.onlyWait === "put" ? wait.writes[0] : undefined;
    const replicas =
      single === undefined
        ? shared.knownNodes.keepersOf([...wait.writes, ...wait.checks])
        : shared.knownNodes.replicasOf(single.bucket, single.key);
    const what = { ...BULK_CALL, replicas, beginsAtReplica: replicas.length > 0, isWrite: false };
    const waitsUntilMs = shared.world.nowMs() + HELD_MS;
    begin(shared, queuedCall.named({ ...what, waitsUntilMs, request, take, onFailed }), bounds);
  });
}
