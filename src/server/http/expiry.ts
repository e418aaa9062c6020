/**
 * Expiry over HTTP: the time that a `ttl` leads to, and writes with `ttl=keep`.
 *
 * Such a write names the version that it replaces, and the expiry of a version never changes. So the node reads the key,
 * and makes an ordinary put with that expiry. If it has read a later version, the condition of that put fails.
 */

import type { IncomingHttpHeaders } from "node:http";
import { badParameter, badRequest, type Problem } from "../../api/problem.js";
import { lastExpiryMs } from "../../api/value-json.js";
import type { TransactionKey } from "../../core/agreement/transactions/transaction-api.js";
import type { Failed, WriteRequest } from "../../core/coordinator/coordinator.js";
import type { Condition } from "../../core/rpc/agreement-messages.js";
import type { Edge } from "../edge/edge.js";

/** Returns from when the `ttl` of the write with this index counts, by the client's clock, if the client has said it. */
export type TtlFrom = (index: number) => number | undefined;

/** A client's time is trusted if it is off by no more than a share of the ttl, within these bounds. */
const TOLERANCE_SHARE = 0.1;
const TOLERANCE_MS_MIN = 100;
const TOLERANCE_MS_MAX = 1000;

export function ttlFromOf(headers: IncomingHttpHeaders): TtlFrom | Problem | undefined {
  const text = headers["murmur-ttl-from"];
  if (text === undefined) return undefined;
  const [, time, mask] = /^(-?\d{1,16})(?:; ?writes=([\da-f]+))?$/i.exec(String(text)) ?? [];
  if (time === undefined)
    return badRequest("Murmur-Ttl-From takes milliseconds since 1970, as in 1800000000000 or 1800000000000;writes=1f");
  const bits = mask === undefined ? -1n : BigInt(`0x${mask}`);
  return (index) => ((bits >> BigInt(index)) & 1n ? Number(time) : undefined);
}

/** When a value expires. Counted from its arrival, an expiry that is written back would move by each request's delay. */
export function expiryAfter(
  edge: Pick<Edge, "wallMs">,
  ttlMs: number | undefined,
  fromMs: number | undefined,
): number | undefined {
  if (ttlMs === undefined) return undefined;
  const nowMs = edge.wallMs();
  const toleranceMs = Math.min(TOLERANCE_MS_MAX, Math.max(TOLERANCE_MS_MIN, TOLERANCE_SHARE * ttlMs));
  // A client sends a time that has passed as the shortest ttl, which a clock that is ahead must not prolong.
  const isTrusted = fromMs !== undefined && ttlMs > 1 && Math.abs(nowMs - fromMs) <= toleranceMs;
  return (isTrusted ? fromMs : nowMs) + ttlMs;
}

/** Refuses `ttl=keep` unless the condition says which value is replaced, or that there is none. */
export function keepRefusal(condition: Condition | undefined, place = ""): Problem | undefined {
  if (condition?.kind === "versions" || condition?.kind === "absent") return undefined;
  return badParameter(
    `${place}ttl`,
    ": keep needs the version whose expiry it keeps: read the key and give its version, or call update or transaction of the client",
  );
}

/**
 * Calls `onReady` with all writes and the time that is left for them, or else `onFailed`. Those in `keeping` then have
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
  const untilMs = performance.now() + timeoutMs;
  const ready = [...writes];
  let pending = replacing.length;
  let failed: Failed | undefined;
  for (const write of replacing) {
    const { bucket, key, sort } = write;
    const { hedge } = edge.bucket(bucket);
    // A weaker read could find an earlier version than the one that the write names.
    edge.reads.read({ bucket, key, sort, level: "QUORUM", timeoutMs, hedge, readRepair: true }, (outcome) => {
      if (!outcome.ok) failed ??= outcome;
      else
        ready[writes.indexOf(write)] = {
          ...write,
          op: { ...write.op, expiresAtMs: lastExpiryMs(outcome.view.contents) },
        };
      if (--pending > 0) return;
      if (failed !== undefined) onFailed(failed);
      else onReady(ready, Math.max(1, Math.floor(untilMs - performance.now())));
    });
  }
}
