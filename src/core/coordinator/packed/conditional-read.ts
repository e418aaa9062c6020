/**
 * Conditional reads. A coordinator that has a large collection in its cache sends the digest, and a replica with that
 * state responds "same". The rest of the read sees an ordinary response with the cached state, so all its rules apply.
 */

import type { OnReply, RecordResponse } from "../../rpc/messages.js";
import type { RpcCall } from "../../rpc/rpc.js";
import type { CoordinatorDeps } from "../deps.js";

/** The dependencies for one read of `storageKey`. They hold the compared state, which the cache may evict meanwhile. */
export function withConditionalReads(deps: CoordinatorDeps, storageKey: Uint8Array): CoordinatorDeps {
  const expected = deps.collections.expected(storageKey);
  if (expected === undefined) return deps;
  const conditional = {
    kind: "conditional-read",
    records: [{ storageKey, digest: expected.digestIn(storageKey) }],
  } as const;

  const call: RpcCall = (to, request, timeoutMs, onReply) => {
    if (request.kind !== "read") return deps.call(to, request, timeoutMs, onReply);
    const onRead = onReply as OnReply<"read">;
    return deps.call(to, conditional, timeoutMs, (reply) => {
      if (reply?.kind !== "conditional-read-reply") return onRead(reply);
      const responses = reply.responses.map(({ status, isReady, state }): RecordResponse => {
        deps.meter.count("murmur_conditional_reads_total", { outcome: status === "same" ? "same" : "changed" });
        return status === "same"
          ? { status: "found", isReady, state: expected.value.bytes }
          : { status, isReady, state };
      });
      onRead({ kind: "read-reply", responses });
    });
  };
  return { ...deps, call };
}
