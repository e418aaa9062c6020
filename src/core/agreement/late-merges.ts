/**
 * Late merges: how the decided states of agreed cells reach the records of their replicas.
 *
 * Nobody waits for these merges: a majority has accepted each state, so every read of a majority finds it. So they wait
 * for one another, and cost each replica one message and one commit for many cells. Of a cell that changes all the
 * time, only the last state is sent.
 */

import { bytesToMapKey } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { Cancel, Clock, NodeId } from "../ports.js";
import type { Entry, Request } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";

/** How long decided states wait for others at most. Reads below a majority lack them meanwhile. */
const LATE_MS_MAX = 10;

export interface LateMergesDeps {
  readonly call: RpcCall;
  readonly clock: Pick<Clock, "after">;
  readonly limits: Pick<Limits, "peerBatchItemsMax" | "peerBatchBytesMax" | "requestDeadlineMs">;
}

/** The next message to one replica. */
interface Waiting {
  /** The last decided state of each record. */
  readonly entries: Map<string, Entry>;
  bytes: number;
  readonly cancelTimer: Cancel;
}

/** Calls as `parts.call` does, but sends merges a moment later, and never replies to them. */
export function withLateMerges({ call, clock, limits }: LateMergesDeps): RpcCall {
  const byOwner = new Map<NodeId, Waiting>();

  const send = (to: NodeId, { entries, cancelTimer }: Waiting) => {
    cancelTimer();
    byOwner.delete(to);
    call(to, { kind: "merge", cause: "read-repair", entries: [...entries.values()] }, limits.requestDeadlineMs, ignore);
  };

  const begin = (to: NodeId): Waiting => {
    const cancelTimer = clock.after(LATE_MS_MAX, () => send(to, waiting));
    const waiting: Waiting = { entries: new Map(), bytes: 0, cancelTimer };
    byOwner.set(to, waiting);
    return waiting;
  };

  const add = (to: NodeId, entry: Entry) => {
    const bytes = entry.storageKey.length + entry.state.length;
    const former = byOwner.get(to);
    const isFull =
      former !== undefined &&
      (former.entries.size >= limits.peerBatchItemsMax || former.bytes + bytes > limits.peerBatchBytesMax);
    if (isFull) send(to, former);
    const waiting = byOwner.get(to) ?? begin(to);
    waiting.entries.set(bytesToMapKey(entry.storageKey), entry);
    waiting.bytes += bytes;
  };

  return (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    if (asked.kind !== "merge") return call(to, request, timeoutMs, onReply);
    for (const entry of asked.entries) add(to, entry);
    return ignore;
  };
}

function ignore(): void {}
