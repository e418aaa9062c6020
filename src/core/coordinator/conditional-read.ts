/**
 * Conditional reads. A coordinator that has a large collection in its cache sends the digest, and a replica with that
 * state responds "same". The rest of the read sees an ordinary response with the cached state, so all its rules apply.
 */

import { withFields } from "../../util/with-fields.js";
import type { OnReply, RowAnswer } from "../rpc/messages.js";
import type { Call } from "../rpc/rpc.js";
import type { CoordinatorParts } from "./coordinator.js";

/** The dependencies for one read of `row`. They hold the compared state, which the cache may evict meanwhile. */
export function withConditionalReads(parts: CoordinatorParts, row: Uint8Array): CoordinatorParts {
  const expected = parts.collections.expected(row);
  if (expected === undefined) return parts;
  const conditional = { kind: "conditional-read", rows: [{ row, digest: expected.digestIn(row) }] } as const;

  const call: Call = (to, request, timeoutMs, onReply) => {
    if (request.kind !== "read" || !parts.canReadConditionally(to)) return parts.call(to, request, timeoutMs, onReply);
    const onRead = onReply as OnReply<"read">;
    return parts.call(to, conditional, timeoutMs, (reply) => {
      if (reply?.kind !== "conditional-read-reply") return onRead(reply);
      const answers = reply.answers.map(({ status, isReady, state }): RowAnswer => {
        parts.meter.count("murmur_conditional_reads_total", { outcome: status === "same" ? "same" : "changed" });
        return status === "same"
          ? { status: "found", isReady, state: expected.value.bytes }
          : { status, isReady, state };
      });
      onRead({ kind: "read-reply", answers });
    });
  };
  return withFields(parts, { call });
}
