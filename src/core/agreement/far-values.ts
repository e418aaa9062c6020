/**
 * Keeps the large values of agreed cells from crossing between datacenters in the replies to `prepare`.
 *
 * The question names a value as known-value.ts does, and the reply gets that value back before anybody judges it. A read
 * takes the value from its nearest replica (core/coordinator/far/near-copies.ts), and a proposer from its own record.
 */

import type { CoordinatorDeps } from "../coordinator/deps.js";
import type { Conditional } from "../coordinator/far/near-copies.js";
import type { OwnResponse } from "../coordinator/read.js";
import { type Agreed, agreed } from "../crdt/agreement/agreed.js";
import { decodeRecord } from "../crdt/agreement/converted.js";
import { unlessUnusable } from "../replica/damage.js";
import { valueDigestOf } from "../replica/packed/collection-cache.js";
import type { AgreementResponse, Prepare, PreparedRecord } from "../rpc/agreement-messages.js";
import type { Reply, Request } from "../rpc/messages.js";
import type { RpcCall } from "../rpc/rpc.js";

interface NamedValue {
  readonly value: Uint8Array;
  readonly digest: Uint8Array;
}

/** The conditional form of a read of one cell, after the reply of a near replica. */
export function prepareLike(deps: CoordinatorDeps, question: Prepare, nearReply: Reply): Conditional | undefined {
  if (question.known !== undefined || nearReply.kind !== "agreement-reply") return undefined;
  const named = largeValueIn(deps, storageKeyIn(question), nearReply.responses[0]?.state);
  return named && { question: { ...question, known: named.digest }, restore: (reply) => withValue(reply, named.value) };
}

/** Calls as `deps.call` does. It is for proposers, whose questions are each about one cell. */
export function withOwnValues(deps: CoordinatorDeps, ownResponse: OwnResponse): RpcCall {
  const { self, ring, call, later, storedBytesOf, largeBytesMin } = deps;
  // A proposer asks all its replicas in one go, and its record is read once for them.
  let last: { readonly storageKey: Uint8Array; readonly named: NamedValue | undefined } | undefined;
  const ownValueOf = (storageKey: Uint8Array): NamedValue | undefined => {
    if (last?.storageKey === storageKey) return last.named;
    const isLarge = (storedBytesOf?.(storageKey) ?? 0) >= largeBytesMin;
    const named = isLarge ? largeValueIn(deps, storageKey, ownResponse(storageKey, false)?.state) : undefined;
    last = { storageKey, named };
    later(() => {
      last = undefined;
    });
    return named;
  };

  return (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    const isFarPrepare = asked.kind === "prepare" && ring.datacenterOf(to) !== ring.datacenterOf(self);
    const named = isFarPrepare ? ownValueOf(storageKeyIn(asked)) : undefined;
    if (!isFarPrepare || named === undefined) return call(to, request, timeoutMs, onReply);
    const done = onReply as (reply: Reply | undefined) => void;
    return call(to, { ...asked, known: named.digest }, timeoutMs, (reply) =>
      done(reply && withValue(reply, named.value)),
    );
  };
}

function storageKeyIn({ records }: Prepare): Uint8Array {
  return (records[0] as PreparedRecord).storageKey;
}

function largeValueIn(deps: CoordinatorDeps, storageKey: Uint8Array, state?: Uint8Array): NamedValue | undefined {
  if (state === undefined || state.length < deps.largeBytesMin) return undefined;
  const value = unlessUnusable(() => decodeRecord(state).value, undefined);
  return value?.length ? { value, digest: valueDigestOf(storageKey, value) } : undefined;
}

function withValue(reply: Reply, value: Uint8Array): Reply {
  if (reply.kind !== "agreement-reply") return reply;
  const responses = reply.responses.map((response): AgreementResponse => {
    if (response.status !== "same" || response.state === undefined) return response;
    return { ...response, status: "ok", state: agreed.encode({ ...(agreed.decode(response.state) as Agreed), value }) };
  });
  return { ...reply, responses };
}
