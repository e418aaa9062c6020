/**
 * A write with `ttl=keep` names the version that it replaces, and the proposer gives it that value's expiry.
 *
 * A proposer of the previous release cannot. But beside one there is no touch, so the expiry of a version never changes:
 * the node reads the key, and makes an ordinary put with that expiry. If it has read a later version, the put's
 * condition fails.
 */

import { lastExpiryMs } from "../../api/value-json.js";
import type { TransactionKey } from "../../core/agreement/transactions/transaction-api.js";
import type { Failed, ReadOutcome, WriteRequest } from "../../core/coordinator/requests.js";
import { WITHOUT_WAITING } from "../../core/queue/background-queue.js";
import type { Edge } from "./edge.js";

/**
 * Calls `onReady` with all writes and the time that is left for them, or else `onFailed`. Those in `keeping` then get
 * the expiry of their key's value. A write that creates its key stays as it is, with the ttl of its bucket.
 */
export function keepExpiries<Write extends TransactionKey & Pick<WriteRequest, "op" | "condition">>(
  edge: Edge,
  {
    writes,
    keeping,
    timeoutMs,
  }: { readonly writes: readonly Write[]; readonly keeping: readonly Write[]; readonly timeoutMs: number },
  onFailed: (failed: Failed) => void,
  onReady: (writes: readonly Write[], leftMs: number) => void,
): void {
  const replacing = keeping.filter(({ condition }) => condition?.kind === "versions");
  if (replacing.length === 0) return onReady(writes, timeoutMs);
  if (edge.node.clusterVersion.isCurrent) {
    const asKeeping = (write: Write) => ({ ...write, condition: { ...write.condition, kind: "keeping" } });
    return onReady(
      writes.map((write) => (replacing.includes(write) ? asKeeping(write) : write)),
      timeoutMs,
    );
  }

  const untilMs = performance.now() + timeoutMs;
  const ready = [...writes];
  let pending = replacing.length;
  let failed: Failed | undefined;
  for (const write of replacing) {
    const { bucket, key, sort } = write;
    const { hedge } = edge.bucket(bucket);
    // A weaker read could find an earlier version than the one that the write names.
    const read = { bucket, key, sort, level: "QUORUM", timeoutMs, hedge, readRepair: true } as const;
    const onRead = (outcome: ReadOutcome) => {
      if (!outcome.ok) failed ??= outcome;
      else
        ready[writes.indexOf(write)] = {
          ...write,
          op: { ...write.op, expiresAtMs: lastExpiryMs(outcome.view.contents) },
        };
      if (--pending > 0) return;
      if (failed !== undefined) onFailed(failed);
      else onReady(ready, Math.max(1, Math.floor(untilMs - performance.now())));
    };
    // The write that follows decides whether this request makes the node busy.
    edge.reads.read(read, onRead, WITHOUT_WAITING);
  }
}
