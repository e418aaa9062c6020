/**
 * Conditional reads. A coordinator that has a large collection in its cache sends the digest, and a replica with that
 * state responds "same". The rest of the read sees an ordinary response with the cached state, so all its rules apply.
 * Far replicas are asked in the same way about any large state that a near one has (far/near-copies.ts).
 */

import { lastingCopy } from "../../../util/bytes.js";
import { recordDigest } from "../../replica/storage-keys.js";
import type { OnReply, ReadReply, RecordResponse, Reply, ReplyTo } from "../../rpc/messages.js";
import type { RpcCall } from "../../rpc/rpc.js";
import type { CoordinatorDeps } from "../deps.js";
import type { Conditional } from "../far/near-copies.js";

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
    return deps.call(to, conditional, timeoutMs, (reply) =>
      onRead(reply?.kind === "conditional-read-reply" ? restored(deps, reply, expected.value.bytes) : reply),
    );
  };
  return { ...deps, call };
}

/** The conditional form of a read of `storageKey`, after the reply of a near replica. */
export function readLike(deps: CoordinatorDeps, storageKey: Uint8Array, nearReply: Reply): Conditional | undefined {
  const state = nearReply.kind === "read-reply" ? nearReply.responses[0]?.state : undefined;
  if (state === undefined || state.length < deps.largeBytesMin || !deps.clusterVersion.has(13)) return undefined;
  const records = [{ storageKey, digest: lastingCopy(recordDigest(storageKey, state)) }];
  return {
    question: { kind: "conditional-read", records, readsDisk: true },
    restore: (reply) => (reply.kind === "conditional-read-reply" ? restored(deps, reply, state) : reply),
  };
}

function restored({ meter }: CoordinatorDeps, reply: ReplyTo["conditional-read"], compared: Uint8Array): ReadReply {
  const responses = reply.responses.map(({ status, isReady, state }): RecordResponse => {
    meter.count("murmur_conditional_reads_total", { outcome: status === "same" ? "same" : "changed" });
    return status === "same" ? { status: "found", isReady, state: compared } : { status, isReady, state };
  });
  return { kind: "read-reply", responses };
}
